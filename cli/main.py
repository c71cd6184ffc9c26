"""The command line: `heliograph …`.

Commands are listed here and imported only when they run, so that `heliograph --help` and shell completion are
quick and no command loads what another needs.
"""

from importlib import import_module
from typing import Any, Final

import click

COMMANDS: Final[dict[str, tuple[str, str]]] = {  # name → (module:attribute, its line in --help)
    # for operators
    "node": ("cli.operator.node:node", "Run, check and repair a node."),
    "cluster": ("cli.operator.cluster:cluster", "Create and manage a cluster."),
    "doctor": ("cli.operator.doctor:doctor", "Find what is wrong with an installation."),
    "config": ("cli.operator.config:config", "Show and check settings."),
    "keys": ("cli.operator.signing_keys:keys", "Manage API keys, signing keys and the cluster's secret."),
    "backup": ("cli.operator.backup:backup", "Create, verify and restore backups."),
    "account": (
        "cli.admin.account_import:account",
        "Create, list, show, export, suspend and delete accounts.",
    ),
    "mail": ("cli.admin.mail:mail", "Test the mail server, and show mails that were not delivered."),
    "invite": ("cli.admin.invitations:invite", "Create links for signing up."),
    "site": ("cli.admin.site:site", "Show or change the site's name, rules and sign-up mode."),
    "moderation": ("cli.admin.moderation:moderation", "Work through reported accounts, posts and comments."),
    "log": ("cli.admin.site:log", "Show the audit log."),
    "media": ("cli.admin.dead_letters:media", "Retry or drop photos that could not be processed."),
    "dead-letters": (
        "cli.admin.dead_letters:dead_letters",
        "Retry or drop refused messages between partitions.",
    ),
    # for people
    "simulate": ("cli.operator.simulate:simulate", "Test a simulated cluster with faults."),
    "demo": ("cli.demos.single_node:demo", "Try a temporary node with sample users and photos."),
    "login": ("cli.user.login:login", "Sign in or sign up."),
    "logout": ("cli.user.login:logout", "Sign out."),
    "post": ("cli.user.posts:post", "Post a photo, or several as an album."),
    "story": ("cli.user.stories:story", "Post a story, which others see for 24 hours."),
    "feed": ("cli.user.feed:feed", "Show the newest posts of the accounts you follow."),
    "follow": ("cli.user.follows:follow", "Follow a user."),
    "unfollow": ("cli.user.follows:unfollow", "Unfollow a user."),
    "like": ("cli.user.posts:like", "Like a post."),
    "unlike": ("cli.user.posts:unlike", "Remove a like."),
    "comment": ("cli.user.posts:comment", "Comment on a post."),
    "message": ("cli.user.messages:message", "Send a message to a user, or read yours."),
    "booking": ("cli.user.booking:booking", "Let others book seats at your events."),
    "edit": ("cli.user.posts:edit", "Edit one of your posts, or publish a draft."),
    "drafts": ("cli.user.post_options:drafts", "List your drafts and scheduled posts."),
    "preferences": ("cli.user.post_options:preferences", "Show or change what applies to your new posts."),
    "delete": ("cli.user.posts:delete", "Delete one of your posts or comments."),
    "share": ("cli.user.sharing:share", "Share a post or your profile with people who have no account."),
    "download": ("cli.user.sharing:download_all", "Download all photos of a post or a profile."),
    "export": ("cli.user.export:export", "Download an archive of your account."),
    "import": (
        "cli.user.import_archive:import_files",
        "Import posts from an archive of this or another network.",
    ),
    "block": ("cli.user.follows:block", "Block a user."),
    "unblock": ("cli.user.follows:unblock", "Unblock a user."),
    "mute": ("cli.user.close_friends:mute", "See nothing of a user in your feed and notifications."),
    "unmute": ("cli.user.close_friends:unmute", "Unmute a user."),
    "close-friends": (
        "cli.user.close_friends:close_friends",
        "Choose who sees your posts for close friends.",
    ),
    "webhook": ("cli.user.webhooks:webhook", "Send what happens to an address of yours."),
    "report": ("cli.user.reports:report", "Report a post, a comment or a user to the moderators."),
    "topic": ("cli.user.topics:topic", "Write and read topics: ordered records for programs."),
    "private": ("cli.user.follows:private", "Make your account private or public."),
}


class LazyGroup(click.Group):
    """A group that imports a command only when it runs or shows its help."""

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
        with formatter.section("Commands"):
            formatter.write_dl([(name, line) for name, (_, line) in COMMANDS.items()])


@click.group(cls=LazyGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="heliograph", prog_name="heliograph")
def main() -> None:
    """Heliograph is a self-hosted photo-sharing server. It runs as a single process or as a replicated
    cluster.

    Start with `heliograph node run`. Exit codes: 0 success, 1 failure, 2 wrong usage, 3 not found, 4 denied,
    5 unreachable.
    """
