"""The command line: `heliograph …`.

Commands are listed here and imported only when they run, so that `heliograph --help` and shell completion are
quick and no command loads what another needs.
"""

from collections.abc import Sequence
from importlib import import_module
from typing import Any, Final

import click
from click.shell_completion import CompletionItem

from cli.client.streams import restart_with_utf8, tolerant_streams

# Heading in --help → name of a command → (module:attribute, its line in --help).
SECTIONS: Final[dict[str, dict[str, tuple[str, str]]]] = {
    "Start here": {
        "demo": ("cli.demos.single_node:demo", "Try a temporary node with sample users and photos."),
        "setup": ("cli.operator.setup.command:setup", "Set up a public site on this server."),
        "login": ("cli.user.login:login", "Sign in or sign up."),
    },
    "For people": {
        "post": ("cli.user.posts:post", "Post photos or videos."),
        "story": ("cli.user.stories:story", "Post a story, which others see for 24 hours."),
        "album": ("cli.user.albums.command:album", "Import folders as albums, list or download albums."),
        "feed": ("cli.user.feed:feed", "Show the newest posts of the accounts you follow."),
        "edit": ("cli.user.posts:edit", "Edit one of your posts, or publish a draft."),
        "drafts": ("cli.user.post_options:drafts", "List your drafts and scheduled posts."),
        "delete": ("cli.user.posts:delete", "Delete one of your posts or comments for good."),
        "trash": ("cli.user.trash:trash", "Move posts and albums into the trash, or restore them."),
        "like": ("cli.user.posts:like", "Like a post."),
        "unlike": ("cli.user.posts:unlike", "Remove a like."),
        "comment": ("cli.user.posts:comment", "Comment on a post."),
        "message": ("cli.user.messages:message", "Send a message to a user, or read yours."),
        "follow": ("cli.user.follows:follow", "Follow a user."),
        "unfollow": ("cli.user.follows:unfollow", "Unfollow a user."),
        "close-friends": (
            "cli.user.close_friends:close_friends",
            "Choose who sees your posts for close friends.",
        ),
        "mute": ("cli.user.close_friends:mute", "See nothing of a user in your feed and notifications."),
        "unmute": ("cli.user.close_friends:unmute", "Unmute a user."),
        "block": ("cli.user.follows:block", "Block a user."),
        "unblock": ("cli.user.follows:unblock", "Unblock a user."),
        "report": ("cli.user.reports:report", "Report content or a user to the moderators."),
        "private": ("cli.user.follows:private", "Make your account private or public."),
        "preferences": (
            "cli.user.post_options:preferences",
            "Show or change what applies to your new posts.",
        ),
        "share": ("cli.user.sharing:share", "Share a post, an album or your profile with guests."),
        "download": ("cli.user.sharing:download_all", "Download all photos of a post or a profile."),
        "export": ("cli.user.export:export", "Download an archive of your account."),
        "import": (
            "cli.user.import_archive:import_files",
            "Import posts from an archive of this or another network.",
        ),
        "booking": ("cli.user.booking:booking", "Let others book seats at your events."),
        "topic": ("cli.user.topics:topic", "Write and read topics: ordered records for programs."),
        "webhook": ("cli.user.webhooks:webhook", "Send the records of a topic to a URL."),
        "logout": ("cli.user.login:logout", "Sign out."),
    },
    "For admins": {
        "site": ("cli.admin.site:site", "Show or change the site's name, rules and sign-up mode."),
        "account": (
            "cli.admin.account_import:account",
            "Create, import, list, export, suspend, retire and delete accounts.",
        ),
        "oidc": ("cli.admin.oidc:oidc", "Check the identity provider, and manage linked accounts."),
        "group": ("cli.admin.member_groups:group", "Make groups, such as classes, and change their members."),
        "invite": ("cli.admin.invitations:invite", "Create links for signing up."),
        "moderation": (
            "cli.admin.moderation:moderation",
            "Work through reported accounts, posts and comments.",
        ),
        "federation": ("cli.admin.federation:federation", "Check, allow and block other servers."),
        "log": ("cli.admin.site:log", "Show the audit log."),
        "mail": ("cli.admin.mail:mail", "Test the mail server, and show mails that were not delivered."),
    },
    "For operators": {
        "node": ("cli.operator.node:node", "Run, check and repair a node."),
        "doctor": ("cli.operator.doctor:doctor", "Find what is wrong with an installation."),
        "config": ("cli.operator.config:config", "Show and check settings."),
        "language": ("cli.operator.language:language", "Translate the web app, or change its texts."),
        "backup": ("cli.operator.backup:backup", "Create, verify and restore backups."),
        "storage": ("cli.operator.storage:storage", "Check the buckets for photos and backups."),
        "cluster": ("cli.operator.cluster:cluster", "Create and manage a cluster."),
        "keys": ("cli.operator.signing_keys:keys", "Manage API keys, signing keys and the cluster's secret."),
        "media": ("cli.admin.dead_letters:media", "Retry failed photos and videos, or remake old ones."),
        "picture-search": (
            "cli.operator.picture_search:picture_search",
            "Manage the model that recognises what pictures show.",
        ),
        "dead-letters": (
            "cli.admin.dead_letters:dead_letters",
            "Retry or drop refused messages between partitions.",
        ),
        "simulate": ("cli.operator.simulate:simulate", "Test a simulated cluster with faults."),
    },
}
COMMANDS: Final = {name: entry for section in SECTIONS.values() for name, entry in section.items()}


class LazyGroup(click.Group):
    """A group that imports a command only when it runs or shows its help."""

    def main(self, args: Sequence[str] | None = None, *options: Any, **named_options: Any) -> Any:
        """Prepare the process for its locale before anything is parsed or printed."""
        if args is None:
            restart_with_utf8()
        with tolerant_streams():
            return super().main(args, *options, **named_options)

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in COMMANDS:
            return None
        module, _, attribute = COMMANDS[cmd_name][0].partition(":")
        command: click.Command = getattr(import_module(module), attribute)
        return command

    def invoke(self, ctx: click.Context) -> Any:
        """Run a command, and escape click's usage errors, which quote arguments and file names."""
        try:
            return super().invoke(ctx)
        except click.UsageError as error:
            from cli.client.output import message

            error.message = message(error.message)  # type: ignore[misc]
            raise

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        width = max(map(len, COMMANDS))
        for heading, section in SECTIONS.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), line) for name, (_, line) in section.items()])

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Complete names from the table, because click would import each command for its description."""
        names = [name for name in COMMANDS if name.startswith(incomplete)]
        options = click.Command.shell_complete(self, ctx, incomplete)
        return [*(CompletionItem(name, help=COMMANDS[name][1]) for name in names), *options]


@click.group(cls=LazyGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="heliograph", prog_name="heliograph")
def main() -> None:
    """Heliograph is a self-hosted photo-sharing server. It runs as a single process or as a replicated
    cluster.

    Exit codes: 0 success, 1 failure, 2 wrong usage, 3 not found, 4 denied, 5 unreachable.
    """
