"""`heliograph share`: links for people without an account. `heliograph download`: all photos of a post or a
profile."""

import re
from pathlib import Path
from typing import Final

import click
import msgspec

from cli.client.admin_client import failure
from cli.client.api_client import ApiClient, album_id, api_command, post_id
from cli.client.output import json_option, note, print_json, print_result, print_table, printable, progress
from cli.client.output import size as size_of
from cli.client.secret_input import ask_password
from cli.user.export import download

PATH: Final = "/v1/guest-links"


class Link(msgspec.Struct, frozen=True):
    id: str
    url: str
    post_id: str | None
    created_at: str
    expires_at: str | None
    has_password: bool
    may_add: bool
    may_download: bool
    review: bool
    works: bool
    album_id: str | None = None


class Links(msgspec.Struct, frozen=True):
    links: tuple[Link, ...]


class ShareGroup(click.Group):
    """Runs `share create` if no subcommand is given."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        if args and args[0] not in self.commands and args[0] not in ctx.help_option_names:
            args = ["create", *args]
        return super().parse_args(ctx, args)


@click.group(cls=ShareGroup)
def share() -> None:
    """Share a post, an album or your profile with people who have no account.

    `heliograph share POST` makes a link; POST is its link or id.
    """


@share.command("create")
@click.argument("post", required=False)
@click.option("--album", help="Share this album; give its link or id.")
@click.option("--albums-below", is_flag=True, help="Guests also see the albums that are in the album now.")
@click.option("--profile", is_flag=True, help="Share your whole profile.")
@click.option(
    "--days",
    type=click.FloatRange(0, 3660, min_open=True),
    help="Days until the link expires. Default: never.",
)
@click.option("--password", is_flag=True, help="Ask for a password that guests need.")
@click.option("--password-stdin", is_flag=True, help="Read that password from standard input.")
@click.option("--add", is_flag=True, help="Guests may add photos to the post or album.")
@click.option("--review", is_flag=True, help="Others see added photos only after you have accepted them.")
@click.option("--download", "may_download", is_flag=True, help="Guests may download everything.")
@click.option(
    "--shared-with-guests", is_flag=True,
    help="Also declare the album as shared with guests, so that contributors agree only once.",
)  # fmt: skip
@api_command
@json_option
def create(
    api: ApiClient,
    post: str | None,
    album: str | None,
    albums_below: bool,
    profile: bool,
    days: float | None,
    password: bool,
    password_stdin: bool,
    add: bool,
    review: bool,
    may_download: bool,
    shared_with_guests: bool,
    as_json: bool,
) -> None:
    """Make a link, and print it."""
    if [bool(post), bool(album), profile].count(True) != 1:
        raise click.UsageError("name a post, or use --profile or --album")
    if shared_with_guests and not album:
        raise click.UsageError("--shared-with-guests needs --album")
    if albums_below and not album:
        raise click.UsageError("--albums-below needs --album")
    body = {
        **({"album_id": album_id(album)} if album else {"post_id": post_id(post) if post else None}),
        "days": days,
        "password": ask_password(password_stdin) if password or password_stdin else None,
        "may_add": add,
        "may_download": may_download,
        "review": review,
        **({"albums_below": True} if albums_below else {}),  # Older nodes reject the field.
    }
    if shared_with_guests:
        api.call("PATCH", f"/v1/albums/{body['album_id']}", dict, json={"shared_with_guests": True})
    link = api.call("POST", PATH, Link, json=body)
    if as_json:
        print_json(msgspec.to_builtins(link))
    else:
        click.echo(printable(link.url))


@share.command("list")
@api_command
@json_option
def list_links(api: ApiClient, as_json: bool) -> None:
    """List your links."""
    links = api.call("GET", PATH, Links).links
    if as_json:
        print_json(msgspec.to_builtins(links))
        return
    table = [
        (
            link.id,
            link.post_id or (f"album {link.album_id}" if link.album_id else "profile"),
            link.created_at[:10],
            (link.expires_at or "-")[:10] if link.works else "ended",
            link.url,
        )
        for link in links
    ]
    print_table(("id", "post", "made", "until", "link"), table)


@share.command("revoke")
@click.argument("link")
@api_command
def revoke(api: ApiClient, link: str) -> None:
    """Revoke a link; LINK is its id, or the link itself."""
    for own in api.call("GET", PATH, Links).links:
        if link in (own.id, own.url):
            api.call("DELETE", f"{PATH}/{own.id}", type(None))
            note("Nobody can use this link any more.")
            return
    raise click.UsageError("you have no such link; `heliograph share list` shows all")


@click.command("download")
@click.argument("what")
@click.option("--output", type=click.Path(path_type=Path), help="The file to write.")
@click.option("--year", type=click.IntRange(1, 9999), help="Only this year of a profile.")
@click.option("--part", type=click.IntRange(1), help="One file of a year that needs several.")
@api_command
@json_option
def download_all(
    api: ApiClient, what: str, output: Path | None, year: int | None, part: int | None, as_json: bool
) -> None:
    """Download all photos of a post or a profile as a ZIP file.

    WHAT is a post's link or id, or @NAME. If the download is interrupted, run the same command again.
    """
    if (part and not year) or (year and not what.startswith("@")):
        raise click.UsageError("--year needs a profile, and --part needs --year")
    if what.startswith("@"):
        path = f"/v1/users/{api.user_named(what).id}/download"
        path += (f"?year={year}" if year else "") + (f"&part={part}" if part else "")
    else:
        path = f"/v1/posts/{post_id(what)}/download"
    with api.stream(path, {"Range": "bytes=0-0"}) as answer:
        if answer.status_code >= 300:
            answer.read()
            raise failure(answer.status_code, answer.content)
        size = int(answer.headers["Content-Range"].rpartition("/")[2])
        named = re.search(r'filename="([\w.]+)"', answer.headers["Content-Disposition"], re.ASCII)
    target = output or Path(named[1] if named else "photos.zip")
    with progress() as bar:
        download(api.stream, path, size, target, bar)
    print_result({"file": str(target), "size": size}, f"{target}: {size_of(size)}", as_json)
