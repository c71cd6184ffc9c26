"""`heliograph demo`: a temporary node with twelve users who post, follow, like and comment.

All content is created through the HTTP API, like that of any client, with raised limits. The node's data is
in a temporary folder, which is removed when the demo ends.
"""

import os
import signal
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import click
import httpx
import trio
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from cli.client.admin_client import Target, admin
from cli.client.output import Failure, called, note, print_json, print_table
from cli.demos import cluster as demo_cluster
from cli.demos import live as live_demo
from cli.demos.activity import PASSWORD, PEOPLE, DemoActivity, DemoPhoto, DemoUser
from cli.demos.club import DemoClub
from cli.drawings import landscape

if TYPE_CHECKING:
    from node.runtime.settings import Settings

DRAWN_PER_PERSON: Final = 3
PHOTOS_MAX: Final = 120  # used from the folder
# Of files that differ only in their ending, such as a camera's JPEG and raw file, the first here is posted.
ENDINGS: Final = (
    ".jpg", ".jpeg", ".heic", ".heif", ".hif", ".avif", ".webp", ".png", ".gif", ".jxl", ".tif", ".tiff",
    ".dng", ".cr2", ".cr3", ".nef", ".arw", ".raf", ".orf", ".rw2", ".pef",
)  # fmt: skip
HIDDEN: Final = (".", "@eaDir", "#recycle", "$RECYCLE.BIN")  # prefixes; these hold thumbnails, deleted files
FLAGS: Final = (
    "admin.port=0",
    # All users have the same public password, so a cheap hash is enough.
    "accounts.argon2_memory_kib=64", "accounts.argon2_passes=1", "accounts.argon2_lanes=1",
    "limits.sign_up_count=1000", "limits.sign_in_count=1000", "limits.uploads_count=10000",
    "limits.writes_count=100000", "limits.reads_count=100000", "moderation.flood_accounts=0",
)  # fmt: skip
WELCOME_TITLE: Final = "Welcome to the demo"
WELCOME_TEXT: Final = "Everything here is deleted when the demo stops."
LIVE_NODES: Final = 3  # at least, so that one can be killed
REQUEST_TIMEOUT_S: Final = 60.0


class Demo(NamedTuple):
    """The result of filling the demo."""

    url: str
    people: tuple[DemoUser, ...]
    posts: int
    left_out: tuple[str, ...]  # refused pictures, with reasons
    judge_path: str  # of the link with which a judge marks a contest


@click.command("demo")
@click.option(
    "--photos",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="A folder of photos to post, with its subfolders. Default: generated pictures.",
)
@click.option(
    "--languages",
    type=click.Path(exists=True, file_okay=False, resolve_path=True),
    help="A folder with languages to try, from `heliograph language import`.",
)
@click.option(
    "--http", "address", default="127.0.0.1:8000", show_default=True, help="HOST:PORT of the public listener."
)
@click.option(
    "--nodes",
    "count",
    default=1,
    show_default=True,
    type=click.IntRange(1, 7),
    help="Number of nodes. They use this port and the following ones.",
)
@click.option("--live", is_flag=True, help="Follow a tournament with 64 matches instead, on three nodes.")
@click.option(
    "--once", is_flag=True, help="Exit when everything is posted, or after half a minute with --live."
)
@click.option("--json", "as_json", is_flag=True, help="Print addresses and passwords as JSON.")
def demo(
    photos: Path | None,
    languages: str | None,
    address: str,
    count: int,
    live: bool,
    once: bool,
    as_json: bool,
) -> None:
    """Start a temporary node, or a cluster, with twelve sample users and their photos."""
    from node.runtime.logs import set_up
    from node.runtime.settings import SettingsError
    from node.runtime.settings_sources import load

    host, _, port = address.rpartition(":")
    flags = (*FLAGS, f"web.languages_folder={languages}") if languages else FLAGS
    try:
        # Ignores the environment: settings for a real node do not belong in a demo.
        settings = load(flags=[f"http.host={host}", f"http.port={port}", *flags], environment={})
    except SettingsError as error:
        raise click.UsageError(f"--http {address}: {error}") from None
    if live and photos is not None:
        raise click.UsageError("--live has no photos; leave --photos out")
    pictures = drawn() if photos is None else found_in(photos)
    if not pictures:
        raise click.UsageError(
            f"there are no photos in {photos} or its subfolders; the demo posts files that are not hidden "
            f"and end in {', '.join(ENDINGS)}"
        )
    set_up(form="console", level="error")
    with tempfile.TemporaryDirectory(prefix="heliograph-demo-") as folder, _short_errors():
        if count == 1 and not live:
            trio.run(_run, Path(folder), settings, pictures, once, as_json)
            return
        cluster = demo_cluster.DemoCluster(Path(folder), settings.http.host, settings.http.port, flags)
        if live:
            trio.run(live_demo.run, cluster, max(count, LIVE_NODES), PASSWORD, once, as_json)
        else:
            trio.run(_run_cluster, cluster, count, pictures, once, as_json)


async def _run(
    folder: Path, settings: Settings, pictures: list[DemoPhoto], once: bool, as_json: bool
) -> None:
    from node.app import run_node

    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        async with trio.open_nursery() as nursery:

            async def end_on_signal() -> None:
                await anext(signals)
                nursery.cancel_scope.cancel()

            nursery.start_soon(end_on_signal)
            addresses = await nursery.start(run_node, folder, settings, trio.Event())
            demo = await fill(addresses.http.url, Target(folder, addresses.admin.url, None), pictures)
            if demo_cluster.is_local(settings.http.host):  # the password is public
                await _make_admin(addresses.admin.url, folder, demo)
            demo_cluster.show_accounts(folder, settings.http.host, PEOPLE, PASSWORD)
            _print_result(demo, as_json)
            if once:
                nursery.cancel_scope.cancel()
            else:
                note("Press Ctrl-C to stop the node and delete its data.")


async def _make_admin(url: str, folder: Path, demo: Demo) -> None:
    person, judge_url = demo.people[0], demo.url + demo.judge_path
    welcome = {"title": WELCOME_TITLE, "text": f"{WELCOME_TEXT} Judge a contest: {judge_url}"}
    headers = {"Authorization": f"Bearer {(folder / 'keys' / 'admin.token').read_text().strip()}"}
    async with httpx.AsyncClient(base_url=url, headers=headers, trust_env=False) as client:
        answer = await client.post(f"/v1/admin/accounts/{person.user.id}/role", json={"role": "admin"})
        answer.raise_for_status()
        (await client.post("/v1/admin/announcements", json=welcome)).raise_for_status()


async def _run_cluster(
    cluster: demo_cluster.DemoCluster, count: int, pictures: list[DemoPhoto], once: bool, as_json: bool
) -> None:
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        try:
            async with trio.open_nursery() as nursery:

                async def end_on_signal() -> None:
                    await anext(signals)
                    nursery.cancel_scope.cancel()

                nursery.start_soon(end_on_signal)
                await trio.to_thread.run_sync(cluster.grow, count, abandon_on_cancel=True)
                demo = await fill(cluster.nodes[0].url, cluster.nodes[0].target, pictures)
                operator = demo.people[0].user.username
                await trio.to_thread.run_sync(cluster.make_admin, operator)
                cluster.show_accounts(PEOPLE, PASSWORD)
                _print_result(demo, as_json, cluster.facts())
                if not as_json:
                    cluster.print_commands(operator)
                if once:
                    nursery.cancel_scope.cancel()
                else:
                    note("Press Ctrl-C to stop the nodes and delete their data.")
        finally:
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(cluster.close)


@contextmanager
def _short_errors() -> Iterator[None]:
    """Report operational errors in one line; other exceptions keep their traceback."""
    from node.runtime.listeners import CannotListen

    try:
        yield
    except BaseExceptionGroup as group:
        causes = list(_flat(group))
        if len(causes) == 1 and isinstance(causes[0], CannotListen):
            raise Failure(
                f"{causes[0]}; is another node running there? Choose another port with --http"
            ) from None
        if len(causes) == 1 and isinstance(causes[0], OSError):
            raise Failure(str(causes[0])) from None
        if len(causes) == 1 and isinstance(causes[0], click.ClickException):
            raise causes[0] from None
        raise


def _flat(error: BaseException) -> Iterator[BaseException]:
    if isinstance(error, BaseExceptionGroup):
        for inner in error.exceptions:
            yield from _flat(inner)
    else:
        yield error


# --- pictures ------------------------------------------------------------------------------------------
def drawn() -> list[DemoPhoto]:
    """Drawn landscapes, the same ones each time."""
    seeds = range(len(PEOPLE) * DRAWN_PER_PERSON)
    return [DemoPhoto(f"hills under a sky, drawing {seed + 1}", partial(landscape, seed)) for seed in seeds]


def found_in(folder: Path) -> list[DemoPhoto]:
    """Return the first PHOTOS_MAX photos of a folder and its subfolders."""
    files = list(islice(_photo_files(folder), PHOTOS_MAX + 1))
    if len(files) > PHOTOS_MAX:
        note(f"{folder} has more than {PHOTOS_MAX} photos; the demo posts the first {PHOTOS_MAX} by name")
    names = {path: click.format_filename(path.relative_to(folder)) for path in files[:PHOTOS_MAX]}
    return [
        DemoPhoto(Path(name).stem.replace("_", " "), path.read_bytes, source=name)
        for path, name in names.items()
    ]


def _photo_files(folder: Path) -> Iterator[Path]:
    """Yield a folder's photos in order of their names, and then those of its subfolders."""

    def report(error: OSError) -> None:
        note(f"cannot read {error.filename}: {error.strerror}")

    for parent, subfolders, names in os.walk(folder, onerror=report):
        subfolders[:] = sorted(name for name in subfolders if not name.startswith(HIDDEN))
        by_stem: dict[str, list[Path]] = {}
        for path in (Path(parent, name) for name in sorted(names) if not name.startswith(HIDDEN)):
            if path.suffix.lower() in ENDINGS and os.path.isfile(path):
                by_stem.setdefault(path.stem, []).append(path)
        for versions in by_stem.values():
            yield min(versions, key=lambda path: ENDINGS.index(path.suffix.lower()))


# --- what they do --------------------------------------------------------------------------------------
def _let_members_make_groups(target: Target) -> None:
    with admin(target) as client:
        client.call("PUT", "/v1/admin/group-settings", dict, {"makers": "members"})


async def fill(url: str, target: Target, pictures: list[DemoPhoto]) -> Demo:
    """Sign all users up, and let them follow, post, like and comment. Raises Failure."""
    await trio.to_thread.run_sync(_let_members_make_groups, target)
    columns = (TextColumn("{task.description:22}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
    with Progress(*columns, console=Console(stderr=True), disable=not sys.stderr.isatty()) as bar:
        async with httpx.AsyncClient(base_url=url, timeout=REQUEST_TIMEOUT_S, trust_env=False) as client:
            steps = len(PEOPLE) * 2 + len(pictures) * 2
            activity = DemoActivity(client, bar, bar.add_task("signing up", total=steps))
            people = await activity.sign_up()
            await activity.follow(people)
            # The last picture is posted after the videos and reposts, so that the feed begins with it.
            left_out: list[str] = []
            shown, lead = await _post(activity, people, pictures[:-1], left_out), pictures[-1:]
            if len(shown) < 2:  # With so few, the club needs it at once.
                shown += await _post(activity, people[1:], lead, left_out)
                lead = []
            if not shown:
                raise Failure("\n  ".join(["none of the photos could be posted:", *left_out]))
            judge_path = await DemoClub(activity, people, shown).fill()
            shown += await _post(activity, people[1:], lead, left_out)
            await activity.like_and_comment(people, [post["id"] for post in shown])
    return Demo(url, people, len(shown), tuple(left_out), judge_path)


async def _post(
    activity: DemoActivity, authors: tuple[DemoUser, ...], pictures: list[DemoPhoto], left_out: list[str]
) -> list[dict[str, Any]]:
    """Return the complete posts, and add the reasons for the others to `left_out`."""
    posts, refused = await activity.post(authors, pictures)
    left_out += refused
    return await activity.complete(posts, left_out)


def _print_result(demo: Demo, as_json: bool, nodes: Sequence[dict[str, Any]] = ()) -> None:
    for reason in demo.left_out:
        note(f"not posted: {reason}")
    if as_json:
        users = [
            {"username": person.user.username, "password": PASSWORD, "id": person.user.id}
            for person in demo.people
        ]
        result: dict[str, Any] = {"url": demo.url, "posts": demo.posts, "people": users}
        result["judge_url"] = demo.url + demo.judge_path
        print_json({**result, "nodes": nodes} if nodes else result)
        sys.stdout.flush()
        return
    rows = [(person.user.username, PASSWORD, person.user.id) for person in demo.people]
    print_table(("username", "password", "id"), rows)
    sys.stdout.flush()
    name = PEOPLE[0]
    note(
        f"""
  {demo.posts} post{"" if demo.posts == 1 else "s"} at {demo.url}    the API: {demo.url}/docs

  Judge a contest, without an account:
    {demo.url}{demo.judge_path}

  In another terminal, sign in and read a feed:
    {called()} login {name} --url {demo.url}
    {called()} feed
"""
    )
