"""`heliograph site` and `heliograph log`: the site's name, rules and sign-up mode, and its audit log."""

import sys
from pathlib import Path
from typing import Any, Final

import click

from cli.client.admin_client import Target, admin, target_options
from cli.client.api_client import post_id
from cli.client.output import (
    Failure,
    json_option,
    note,
    print_fields,
    print_json,
    print_result,
    print_table,
    printable,
)
from node.features.sign_up.lists.decoding import OTHER_FILES
from node.runtime.text_input import NotText, decode

PATH: Final = "/v1/admin/site"
PAGE_MAX: Final = 100  # entries per page of the API
READERS: Final = ("everyone", "members")
SEARCH_ENGINES: Final = ("allowed", "refused")
EMBEDDING: Final = ("allowed", "refused")
NEW_ACCOUNTS: Final = ("public", "members-only")
FEDERATION_MODES: Final = ("off", "allow-list", "open")
MODES: Final = ("open", "invitation", "approval", "closed")
COLOURS: Final = ("sun", "sea", "wood")
TEXTS: Final = ("rules", "terms", "privacy", "legal-notice", "minimum-age")
DAYS: Final = click.IntRange(0, 3650)
KINDS: Final = {"sign-ups": "sign_ups", "failed-sign-ins": "failures", "admin": "admin", "reports": "reports"}


@click.group()
def site() -> None:
    """Show and change the site's name, look and texts, and who may sign up."""


@site.command("show")
@target_options
@json_option
def show(target: Target, as_json: bool) -> None:
    """Show the site's settings."""
    with admin(target) as client:
        _print_site(client.get(PATH, dict), as_json)


@site.command("set")
@click.option("--name", help="The site's name. An empty text removes it.")
@click.option("--rules", help="The site's rules. An empty text removes them.")
@click.option(
    "--rules-file", type=click.Path(path_type=Path), help="A text file with the rules (- for standard input)."
)
@click.option(
    "--sign-up",
    type=click.Choice(MODES),
    help="Who may sign up: everybody, invited people, people whom moderators approve, or nobody.",
)
@click.option("--readers", type=click.Choice(READERS), help="Who can see public accounts and posts.")
@click.option(
    "--search-engines",
    type=click.Choice(SEARCH_ENGINES),
    help="Whether search engines may list public pages.",
)
@click.option(
    "--embedding",
    type=click.Choice(EMBEDDING),
    help="Whether other websites may show public posts and albums in frames.",
)
@click.option(
    "--new-accounts",
    type=click.Choice(NEW_ACCOUNTS),
    help="Whether visitors and other servers see new accounts. Their owners can change it.",
)
@click.option("--question", help="What people are asked if moderators approve new accounts.")
@click.option(
    "--invitations-each", type=click.IntRange(0, 100), help="How many people each member may invite; 0: none."
)
@click.option("--colours", type=click.Choice(COLOURS), help="The colours of links and buttons.")
@click.option(
    "--accent",
    metavar="#RRGGBB",
    help="Any colour in place of --colours; each theme adjusts its contrast. An empty text removes it.",
)
@click.option(
    "--logo-only/--logo-and-name", default=None, help="Whether the header shows the logo without the name."
)
@click.option("--welcome", help="The text on the front page for visitors.")
@click.option(
    "--front-posts",
    metavar="ID,ID",
    help="The posts on the front page. `newest` shows the newest ones, an empty text none.",
)
@click.option(
    "--federation",
    type=click.Choice(FEDERATION_MODES),
    help="Exchange posts with no other servers, with allowed ones, or with all that are not blocked.",
)
@click.option(
    "--addresses-days",
    type=DAYS,
    help="Delete client addresses from the log after so many days; 7 on a new site.",
)
@click.option(
    "--log-days",
    type=DAYS,
    help="Delete log entries after so many days; 0: keep the newest 10,000 of each kind.",
)
@click.option(
    "--decisions-days",
    type=DAYS,
    help="Delete decisions of moderators after so many days; 0: keep the newest 10,000.",
)
@click.option(
    "--trash-days",
    type=click.IntRange(0, 365),
    help="Keep posts and albums in the trash for so many days, also those that are in it now; 30 on a new "
    "site. 0 empties everybody's trash and switches it off.",
)
@target_options
@json_option
def change(
    target: Target,
    name: str | None,
    rules: str | None,
    rules_file: Path | None,
    sign_up: str | None,
    readers: str | None,
    search_engines: str | None,
    embedding: str | None,
    new_accounts: str | None,
    federation: str | None,
    question: str | None,
    invitations_each: int | None,
    colours: str | None,
    accent: str | None,
    logo_only: bool | None,
    welcome: str | None,
    front_posts: str | None,
    addresses_days: int | None,
    log_days: int | None,
    decisions_days: int | None,
    trash_days: int | None,
    as_json: bool,
) -> None:
    """Change the site's settings. Options that are left out change nothing."""
    if rules is not None and rules_file is not None:
        raise click.UsageError("give --rules or --rules-file, not both")
    if rules_file is not None:
        rules = read_text(rules_file)
    changes: dict[str, Any] = {
        "name": name,
        "rules": rules,
        "sign_up": sign_up,
        "readers": readers,
        "search_engines": search_engines,
        "embedding": embedding,
        "new_accounts": new_accounts,
        "federation": federation,
        "question": question,
        "invitations_each": invitations_each,
        "colours": colours,
        "accent": accent,
        "logo_only": logo_only,
        "welcome": welcome,
        "addresses_days": addresses_days,
        "log_days": log_days,
        "decisions_days": decisions_days,
        "trash_days": trash_days,
    }
    if front_posts == "newest":
        changes["front_page"] = front_posts
    elif front_posts is not None:
        changes["front_page"] = "chosen"
        changes["posts"] = [post_id(post.strip()) for post in front_posts.split(",") if post.strip()]
    body = {key: value for key, value in changes.items() if value is not None}
    if not body:
        raise click.UsageError("give --name, --rules, --sign-up or another option: `site set --help`")
    with admin(target) as client:
        _print_site(client.post(PATH, dict, body), as_json)


def read_text(path: Path) -> str:
    """Return the text of a file, or of standard input for `-`, with plain line ends."""
    try:
        data = sys.stdin.buffer.read() if str(path) == "-" else path.read_bytes()
        if any(data.startswith(start) for start, _ in OTHER_FILES):
            raise Failure(f"{path} is a document; save it as plain text")
        return "\n".join(decode(data).splitlines())
    except OSError as error:
        raise Failure(f"{path} cannot be read: {error.strerror}") from None
    except NotText as error:
        raise Failure(f"{path}: {error}") from None


def _kept(days: int) -> str:
    return f"{days} days" if days else "the newest 10,000"


def _print_site(site: dict[str, Any], as_json: bool) -> None:
    if as_json:
        print_json(site)
    else:
        setup = {"first admin": site["setup_url"]} if site.get("setup_url") else {}
        print_fields(
            {
                "name": site["name"] or "(none)",
                "sign-up": site["sign_up"],
                "readers": site.get("readers", "everyone"),
                "search engines": site.get("search_engines", SEARCH_ENGINES[0]),
                "embedding": site.get("embedding", "refused"),
                "new accounts": site.get("new_accounts", NEW_ACCOUNTS[0]),
                "federation": site.get("federation", FEDERATION_MODES[0]),
                **({"question": site["question"]} if site.get("question") else {}),
                "invitations each": site.get("invitations_each", 0),
                "minimum age": site.get("minimum_age") or "(none)",
                "rules": site["rules"] or "(none)",
                "texts": ", ".join(site.get("texts", ())) or "(none)",
                "colours": site.get("accent") or site.get("colours", COLOURS[0]),
                "logo": "yes" if site.get("logo") else "(none)",
                "dark logo": "yes" if site.get("dark_logo") else "(none)",
                "logo only": "yes" if site.get("logo_only") else "no",
                "welcome": site.get("welcome") or "(none)",
                "front page": _front_page(site),
                "addresses kept": f"{site.get('addresses_days', 7)} days",
                "log kept": _kept(site.get("log_days", 0)),
                "decisions kept": _kept(site.get("decisions_days", 0)),
                "trash kept": f"{site['trash_days']} days" if site.get("trash_days") else "(no trash)",
                **setup,
            }
        )


def _front_page(site: dict[str, Any]) -> str:
    """Return the posts that visitors see on the front page."""
    if site.get("front_page") != "chosen":
        return (
            "no posts, because only members see photos"
            if site.get("readers") == "members"
            else "newest posts"
        )
    hidden = site.get("hidden_posts", ())
    shown = ", ".join(post for post in site["posts"] if post not in hidden) or "no posts"
    return f"{shown} (visitors cannot see {', '.join(hidden)})" if hidden else shown


@site.command("text")
@click.argument("name", type=click.Choice(TEXTS))
@click.option(
    "--file",
    type=click.Path(path_type=Path),
    help="Publish this text file (- for standard input). An empty one removes the text.",
)
@click.option("--important", is_flag=True, help="With --file: everybody must accept the texts again.")
@target_options
@json_option
def text(target: Target, name: str, file: Path | None, important: bool, as_json: bool) -> None:
    """Show one of the site's texts, or publish a new version."""
    if important and file is None:
        raise click.UsageError("--important requires --file")
    with admin(target) as client:
        if file is None:
            site_text: dict[str, Any] = client.get(f"/v1/admin/site/texts/{name}", dict)
        else:
            body = {"text": read_text(file), "important": important}
            site_text = client.post(f"/v1/admin/site/texts/{name}", dict, body)
    if as_json:
        print_json(site_text)
    elif file is None:
        click.echo("\n".join(printable(line) for line in site_text["text"].split("\n")))
    else:
        note(f"version {site_text['version']} is published")


@site.command("logo")
@click.argument("file", type=click.Path(path_type=Path), required=False)
@click.option("--remove", is_flag=True, help="Remove the logo.")
@click.option("--dark", is_flag=True, help="Change or remove the logo for the dark theme instead.")
@target_options
@json_option
def logo(target: Target, file: Path | None, remove: bool, dark: bool, as_json: bool) -> None:
    """Change the site's logo, which is also the icon of the app."""
    if (file is None) != remove:
        raise click.UsageError("give a FILE or --remove")
    field, route = ("dark_logo", "dark-logo") if dark else ("logo", "logo")
    with admin(target) as client:
        if file is None:
            version = client.post(PATH, dict, {field: ""})[field]
        else:
            try:
                data = file.read_bytes()
            except OSError as error:
                raise Failure(f"{file} cannot be read: {error.strerror}") from None
            version = client.send("PUT", f"{PATH}/{route}", dict, data, "application/octet-stream")["logo"]
    print_result({field: version}, f"the logo is {'removed' if remove else 'changed'}", as_json)


@site.command("admin-second-factor")
@click.argument("state", type=click.Choice(("on", "off")))
@target_options
def admin_second_factor(target: Target, state: str) -> None:
    """Choose whether admins and moderators need a second factor."""
    with admin(target) as client:
        client.post("/v1/admin/sign-in", dict, {"admin_second_factor": state == "on"})
        needed = "now need" if state == "on" else "no longer need"
        note(f"admins and moderators {needed} a second factor")


@click.command("log")
@click.option("--kind", type=click.Choice(tuple(KINDS)), help="Only these events.")
@click.option(
    "--limit", type=click.IntRange(1, 30_000), default=50, show_default=True, help="Maximum number."
)
@target_options
@json_option
def log(target: Target, kind: str | None, limit: int, as_json: bool) -> None:
    """Show sign-ups, failed sign-ins and admin actions, newest first."""
    entries: list[dict[str, Any]] = []
    after: str | None = None
    with admin(target) as client:
        while len(entries) < limit:
            page: dict[str, Any] = client.get(
                "/v1/admin/log",
                dict,
                stream=KINDS[kind] if kind else None,
                after=after,
                limit=min(PAGE_MAX, limit - len(entries)),
            )
            entries += page["entries"]
            after = page["next"]
            if after is None:
                break
    if as_json:
        print_json(entries)
        return
    rows = [
        (
            entry["at"],
            entry["event"] + (f" ×{entry['count']}" if entry["count"] > 1 else ""),
            entry["actor"],
            entry["subject"],
            entry["detail"],
            entry["address"],
        )
        for entry in entries
    ]
    print_table(("at", "event", "by", "what", "detail", "address"), rows, empty="there are no entries")
    if after is not None:
        note("there are older entries; --limit shows more")
