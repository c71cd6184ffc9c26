"""`heliograph post|edit|delete|like|unlike|comment`: posts, and what users do with them.

`post` sends one photo in one request, and several through signed upload URLs. It continues after
interruptions: large files and videos where they stopped (`cli/client/resumable.py`), everything else from its
start.
"""

import os
import re
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO, Final
from uuid import uuid4

import click
import msgspec
from blake3 import blake3

from cli.client.admin_client import failure
from cli.client.api_client import COMMENT_MARK, ApiClient, Medium, PostView, api_command, comment_id, post_id
from cli.client.output import UNREACHABLE, Failure, json_option, note, print_json, print_result, printable
from cli.client.resumable import RESUMABLE_BYTES, Patience, UnfinishedUploads, upload
from cli.client.retries import steady, steady_call
from cli.user.captions import CaptionOption, Captions, captions_option, read_captions, send_captions
from cli.user.post_options import Options, as_form, post_options
from node.images.probe import (
    BY_MIME,
    RAW_TYPES,
    SNIFF_BYTES,
    SUPPORTED_TYPES,
    VIDEO,
    name_of,
    sniff,
    sniff_video,
)
from storage import presence

FILES_MAX: Final = 20  # media per post in the API
BLOCK_BYTES: Final = 64 << 10  # read and counted by the progress bar at once
POLL_INTERVAL_S: Final = 0.2
# Three tries with backoff end within this time; afterwards the command stops waiting.
PUBLISH_TIMEOUT_S: Final = 300.0

Move = Callable[[int], None]


class LocalPhoto(msgspec.Struct, frozen=True):
    """A photo or video on this machine, checked before anything is sent."""

    path: Path
    size: int  # bytes
    content_type: str
    alt: str

    @property
    def is_video(self) -> bool:
        return self.content_type.startswith(VIDEO)

    @property
    def is_resumable(self) -> bool:
        """Return whether its upload continues after an interruption. A small photo is sent again."""
        return self.size > RESUMABLE_BYTES or self.is_video


class PromisedUpload(msgspec.Struct, frozen=True):
    media_id: str
    upload_url: str


class CreatedPhoto(msgspec.Struct, frozen=True):
    photo_id: str


class ProgressFile:
    """A file that reports how far it has been read. It may be read again from its start."""

    def __init__(self, file: BinaryIO, move: Move) -> None:
        self.file = file
        self.move = move
        self.fileno = file.fileno  # lets the HTTP client find the length

    def read(self, size: int = -1) -> bytes:
        data = self.file.read(size)
        self.move(self.file.tell())
        return data

    def seek(self, offset: int) -> int:
        return self.file.seek(offset)


class FileBody:
    """The bytes of a `ProgressFile`, as a body that can be sent again."""

    def __init__(self, sent: ProgressFile) -> None:
        self._sent = sent

    def __iter__(self) -> Iterator[bytes]:
        self._sent.seek(0)
        while block := self._sent.read(BLOCK_BYTES):
            yield block


class PostCommand(click.Command):
    """`heliograph post FILE…`, and `heliograph post trace ID`, which was added later. A photo may have any
    name, so a file named `trace` is posted."""

    def make_context(
        self, info_name: str | None, args: list[str], parent: click.Context | None = None, **extra: Any
    ) -> click.Context:
        if args[:1] == ["trace"] and not presence.exists(Path("trace")):
            from cli.user.post_trace import trace

            return trace.make_context(f"{info_name} trace", args[1:], parent, **extra)
        return super().make_context(info_name, args, parent, **extra)


@click.command("post", cls=PostCommand)
@click.argument("photos", metavar="FILE...", nargs=-1, required=True, type=click.Path(path_type=Path))
@click.option("--caption", default="", help="The caption. Words with # become hashtags.")
@click.option("--location", default="", help="The place.")
@click.option(
    "--alt",
    "alts",
    multiple=True,
    help="A description for people who cannot see the photo or video. Repeat for each file.",
)
@captions_option(
    "Captions of the video: a WebVTT or SRT file and its language. For the post's second file: 2:de=FILE."
)
@post_options
@api_command
@json_option
def post(
    api: ApiClient,
    photos: tuple[Path, ...],
    caption: str,
    location: str,
    alts: tuple[str, ...],
    captions: tuple[CaptionOption, ...],
    options: Options,
    as_json: bool,
) -> None:
    """Create a post with up to 20 photos or videos.

    If an upload is interrupted, it continues by itself, or when you run the same command again.

    Prints the post's link when it is published. For admins, `post trace ID` shows which nodes have a post.
    """
    if len(photos) > FILES_MAX:
        raise click.UsageError(f"a post has at most {FILES_MAX} photos or videos, not {len(photos)}")
    if len(alts) > len(photos):
        raise click.UsageError(f"there are {len(alts)} descriptions (--alt) for {len(photos)} photos")
    described = [*alts, *[""] * (len(photos) - len(alts))]
    chosen = check_photos(photos, described)
    subtitles = read_captions(captions, [photo.is_video for photo in chosen])
    words = {"caption": caption, "location": location}
    if len(chosen) == 1 and not chosen[0].is_resumable and BY_MIME[chosen[0].content_type] not in RAW_TYPES:
        number = _post_photo(api, chosen[0], {**words, **as_form(options)})
    else:
        number = _post_uploads(api, chosen, {**words, **options}, subtitles)
    published = _wait_until_published(api, number, chosen)
    if as_json:
        print_json(published)
    else:
        click.echo(printable(api.link(number)))


@click.command("edit")
@click.argument("post")
@click.option("--caption", help="The new caption. An empty text removes it.")
@click.option("--location", help="The new place. An empty text removes it.")
@click.option("--alt", "alts", multiple=True, help="A new description. Repeat for each photo, in order.")
@captions_option("New captions of a video, as for `post`. Without a file, as in de=, they are removed.")
@click.option(
    "--photo",
    "photos",
    multiple=True,
    metavar="NUMBER|FILE",
    help="All photos of the post, in their new order: a number for one that it has, a file for a new one.",
)
@post_options
@api_command
@json_option
def edit(
    api: ApiClient,
    post: str,
    caption: str | None,
    location: str | None,
    alts: tuple[str, ...],
    captions: tuple[CaptionOption, ...],
    photos: tuple[str, ...],
    options: Options,
    as_json: bool,
) -> None:
    """Edit one of your posts, given by its id or link. Only what is given is changed.

    `--photo 2 --photo new.jpg` keeps the second photo, adds a new one, and removes all others. Unless you use
    them elsewhere, they go into the trash; a site without one deletes them for good. `--publish` publishes a
    draft.
    """
    if caption is None and location is None and not (alts or captions or photos or options):
        raise click.UsageError("say what to change: --caption, --photo, --date … (see --help)")
    number = post_id(post)
    body: dict[str, Any] = {"caption": caption, "location": location, **options}
    media: list[str] = []
    if alts or captions or photos:
        shown: list[Medium | LocalPhoto] = [*api.call("GET", f"/v1/posts/{number}", PostView).media]
        if photos:
            shown = _arranged(shown, photos)
        if len(alts) > len(shown):
            raise click.UsageError(f"there are {len(alts)} descriptions (--alt) for {len(shown)} photos")
        subtitles = read_captions(captions, [medium.is_video for medium in shown])
        media = _uploaded(api, shown)
        if photos:
            body["media_ids"] = media
        if alts:
            body["alts"] = dict(zip(media, alts, strict=False))
        for subtitle in subtitles:
            send_captions(api, media[subtitle.place], subtitle)
    changed = {name: value for name, value in body.items() if value is not None}
    request: dict[str, Any] = {"method": "PATCH", "json": changed} if changed else {"method": "GET"}
    answer: dict[str, Any] = api.call(path=f"/v1/posts/{number}", kind=dict, **request)
    UnfinishedUploads(api.home).forget(media)
    if as_json:
        print_json(answer)
    else:
        note(f"changed {api.link(number)}")


@click.command("delete")
@click.argument("what", metavar="POST|COMMENT")
@click.option("--comment", "is_comment", is_flag=True, help="The argument is the id of a comment.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@api_command
@json_option
def delete(api: ApiClient, what: str, is_comment: bool, yes: bool, as_json: bool) -> None:
    """Delete one of your posts or comments for good.

    Give a post's id or link, a comment's link, or --comment and its id. You may also delete other users'
    comments on your posts. To keep a post restorable, use `trash add` instead.
    """
    comment = comment_id(what, bare=is_comment)
    kind, number = ("comment", comment) if comment else ("post", post_id(what))
    if not yes:
        if not sys.stdin.isatty():
            raise click.UsageError("there is no terminal for the confirmation; use --yes")
        warning = " Its photos, likes and comments are deleted, too." if kind == "post" else ""
        click.confirm(f"Delete {kind} {number}?{warning}", abort=True, err=True)
    api.call("DELETE", f"/v1/{kind}s/{number}", type(None))
    if as_json:
        print_json({"deleted": kind, "id": number})
    else:
        note(f"{kind} {number} is deleted")


@click.command("like")
@click.argument("post")
@api_command
@json_option
def like(api: ApiClient, post: str, as_json: bool) -> None:
    """Like a post, given by its id or link."""
    answer: dict[str, Any] = api.call("POST", f"/v1/posts/{post_id(post)}/like", dict)
    print_result(answer, f"liked ({answer['like_count']} in total)", as_json)


@click.command("unlike")
@click.argument("post")
@api_command
@json_option
def unlike(api: ApiClient, post: str, as_json: bool) -> None:
    """Remove your like from a post."""
    answer: dict[str, Any] = api.call("DELETE", f"/v1/posts/{post_id(post)}/like", dict)
    print_result(answer, f"like removed ({answer['like_count']} in total)", as_json)


@click.command("comment")
@click.argument("post")
@click.argument("text")
@click.option("--reply-to", metavar="COMMENT", help="The id or link of the comment that you answer.")
@api_command
@json_option
def comment(api: ApiClient, post: str, text: str, reply_to: str | None, as_json: bool) -> None:
    """Comment on a post, given by its id or link."""
    body = {"text": text}
    if reply_to is not None:
        body["reply_to"] = comment_id(reply_to, bare=True) or reply_to
    answer: dict[str, Any] = api.call("POST", f"/v1/posts/{post_id(post)}/comments", dict, json=body)
    link = f"{api.link(answer['post_id'])}{COMMENT_MARK}{answer['id']}"
    print_result(answer, f"commented on {link}", as_json)


def _is_number(photo: str) -> bool:
    return photo.isascii() and photo.isdigit()


def _arranged(shown: list[Medium | LocalPhoto], photos: tuple[str, ...]) -> list[Medium | LocalPhoto]:
    """Return the chosen photos of a post, and the new files, in their new order."""
    new = iter(check_photos(tuple(Path(photo) for photo in photos if not _is_number(photo)), None))
    known = {str(number) for number in range(1, len(shown) + 1)}
    if wrong := [photo for photo in photos if _is_number(photo) and photo not in known]:
        raise click.UsageError(f"there is no photo {wrong[0]}: the post has {len(shown)}")
    return [shown[int(photo) - 1] if _is_number(photo) else next(new) for photo in photos]


def _uploaded(api: ApiClient, shown: list[Medium | LocalPhoto]) -> list[str]:
    """Upload the new photos, and return the ids of all."""
    new = [photo for photo in shown if isinstance(photo, LocalPhoto)]
    uploaded = upload_all(api, new)
    _check_processed(api, uploaded, new, "the post was not changed")
    rest = iter(uploaded)
    return [photo.id if isinstance(photo, Medium) else next(rest) for photo in shown]


def _check_processed(api: ApiClient, media: list[str], photos: list[LocalPhoto], result: str) -> None:
    """Wait until published posts can show the media. Raises Failure with the `result` for the user if some
    cannot be used. The others stay uploaded for the next try; a post that fails is deleted with all."""
    until = time.monotonic() + PUBLISH_TIMEOUT_S
    reasons = {}
    for medium, photo in zip(media, photos, strict=True):
        while (uploaded := steady_call(api, "GET", f"/v1/media/{medium}", dict[str, Any]))[
            "state"
        ] != "ready":
            if uploaded["state"] == "failed":
                reasons[medium] = f"{photo.path}: {uploaded['failure']}"
                break
            if time.monotonic() > until:
                words = "is uploaded, but still being processed. Run the same command again later"
                raise Failure(f"{photo.path} {words}")
            time.sleep(POLL_INTERVAL_S)
        if (preview := uploaded.get("raw_preview")) and preview["small"]:
            note(
                f"{photo.path} is a raw file with a small preview: others get only "
                f"{preview['width']} × {preview['height']} pixels. For more, export it as JPEG or TIFF"
            )
    if reasons:
        UnfinishedUploads(api.home).forget(reasons)
        raise Failure("\n".join([*reasons.values(), result + _without(len(reasons), photos)]))


def _without(unusable: int, photos: list[LocalPhoto]) -> str:
    return "; post the others without it" if unusable < len(photos) else ""


# --- sending photos ------------------------------------------------------------------------------------
def check_photos(paths: tuple[Path, ...], alts: list[str] | None) -> list[LocalPhoto]:
    """Check all photos before anything is sent. Raises a Failure that names every file that cannot be
    posted."""
    photos, wrong = [], []
    for path, alt in zip(paths, alts or [""] * len(paths), strict=True):
        try:
            photos.append(check_photo(path, alt))
        except Failure as failure:
            wrong.append(failure.message)
    if wrong:
        raise Failure("\n".join(wrong))
    return photos


def check_photo(path: Path, alt: str) -> LocalPhoto:
    """Check the photo at `path`. Raises Failure if the node would not accept it."""
    try:
        with path.open("rb") as file:
            head = file.read(SNIFF_BYTES)
            size = path.stat().st_size
    except OSError as error:
        raise Failure(f"{path}: {error.strerror}") from None
    if not size:
        raise Failure(f"{path} is empty")
    if (kind := sniff(head) or sniff_video(head)) is None:
        raise Failure(f"{path} is {name_of(head)}; supported are {SUPPORTED_TYPES}, and videos")
    return LocalPhoto(path, size, kind.mime, alt)


def _post_photo(api: ApiClient, photo: LocalPhoto, words: dict[str, str]) -> str:
    with _open_with_progress([photo]) as bodies:
        files = {"photo": (photo.path.name, bodies[0], photo.content_type)}
        form = {**words, "alt": photo.alt}
        api.learn_others()
        return steady_call(api, "POST", "/v1/photos", CreatedPhoto, files=files, data=form).photo_id


def _post_uploads(
    api: ApiClient, photos: list[LocalPhoto], words: dict[str, Any], captions: list[Captions]
) -> str:
    media = upload_processed(api, photos, "nothing was posted")
    for caption in captions:
        send_captions(api, media[caption.place], caption)
    created = _create(api, {**words, "media_ids": media})
    # An upload that was continued has the description of its first try.
    pairs = [pair for pair in zip(created.media, photos, strict=False) if pair[1].is_resumable]
    if alts := {shown.id: photo.alt for shown, photo in pairs if shown.alt != photo.alt}:
        steady_call(api, "PATCH", f"/v1/posts/{created.id}", dict, json={"alts": alts})
    return created.id


def _create(api: ApiClient, body: dict[str, Any]) -> PostView:
    """Create a post, and forget its uploads. The key of the request is stored until there is a response, so
    that the same command creates no second post when it is started again."""
    uploads = UnfinishedUploads(api.home)
    mark = f"{api.user_id} post {blake3(msgspec.json.encode(body, order='deterministic')).hexdigest()}"
    key = uploads.load().get(mark) or str(uuid4())
    uploads.keep(mark, key)
    answer = steady(api, "POST", "/v1/posts", json=body, headers={"Idempotency-Key": key})
    if answer.status_code < 500 and b"request_in_progress" not in answer.content:
        uploads.keep(mark, None)
    if not answer.is_success:
        error = failure(answer.status_code, answer.content)
        uploads.forget([medium for medium in body["media_ids"] if medium in error.message])
        raise error
    uploads.forget(body["media_ids"])
    return msgspec.json.decode(answer.content, type=PostView)


def upload_processed(api: ApiClient, photos: list[LocalPhoto], result: str) -> list[str]:
    """Upload photos, wait until they are processed, and return the ids of their media. Raises Failure with
    the `result` for the user."""
    media = upload_all(api, photos)
    _check_processed(api, media, photos, result)
    return media


def upload_all(api: ApiClient, photos: list[LocalPhoto]) -> list[str]:
    """Upload photos, and return the ids of their media."""
    media = []
    paths = [photo.path.resolve() for photo in photos]
    with _open_with_progress(photos) as bodies:
        for number, (photo, body) in enumerate(zip(photos, bodies, strict=True)):
            try:
                media.append(_upload(api, photo, body, paths[:number].count(paths[number])))
            except Failure as error:
                raise Failure(f"{photo.path}: {error.message}", error.exit_code) from None
    return media


def _upload(api: ApiClient, photo: LocalPhoto, body: ProgressFile, copy: int) -> str:
    if photo.is_resumable:
        return upload(api, photo.path, body.file, photo.alt, photo.content_type, body.move, copy)
    promise = {"content_type": photo.content_type, "size": photo.size, "alt": photo.alt}
    announce = partial(steady_call, api, "POST", "/v1/media/upload", PromisedUpload)
    try:
        promised = announce(json=promise | {"name": os.fsencode(photo.path.name).decode(errors="replace")})
    except Failure as error:
        if not error.message.endswith("(unknown_field)"):  # Servers before version 1.3 keep no names.
            raise
        promised = announce(json=promise)
    headers = {"Content-Length": str(photo.size), "Content-Type": "application/octet-stream"}
    patience = Patience(api)
    while True:
        try:
            api.call_unsigned("PUT", promised.upload_url, dict, content=FileBody(body), headers=headers)
            return promised.media_id
        except Failure as error:
            if error.exit_code != UNREACHABLE:
                raise
            patience.wait(error)


def _wait_until_published(api: ApiClient, number: str, photos: list[LocalPhoto]) -> dict[str, Any]:
    """Wait until the post is published, and return it. Raises Failure if that takes too long, or if a photo
    cannot be used: then the post is deleted."""
    until = time.monotonic() + PUBLISH_TIMEOUT_S
    while True:
        try:
            answer: dict[str, Any] = steady_call(api, "GET", f"/v1/posts/{number}", dict)
        except Failure as error:
            if error.exit_code == UNREACHABLE:
                words = f"{api.link(number)} was accepted, but the node stopped answering"
                raise Failure(
                    f"{words}. Check the post later instead of sending it again", UNREACHABLE
                ) from None
            raise
        seen = msgspec.convert(answer, PostView)
        if seen.upload_status == "complete":
            return answer
        if seen.upload_status == "failed":
            reasons = failures(seen, photos)
            api.call("DELETE", f"/v1/posts/{number}", type(None))
            raise Failure("\n".join([*reasons, "nothing was posted" + _without(len(reasons), photos)]))
        if time.monotonic() > until:
            raise Failure(f"{api.link(number)} is still {seen.upload_status}; check it later")
        time.sleep(POLL_INTERVAL_S)


def failures(post: PostView, photos: list[LocalPhoto]) -> list[str]:
    """Return the reasons why a post failed, a line for each faulty file."""
    reasons = re.split(r"(?:^|; )medium (?=\d+: )", post.failure or "")
    by_medium = {number: why for number, _, why in (reason.partition(": ") for reason in reasons)}
    pairs = zip(post.media, photos, strict=False)
    named = [f"{photo.path}: {by_medium[medium.id]}" for medium, photo in pairs if medium.id in by_medium]
    return named or [post.failure or "the photo cannot be used"]


@contextmanager
def _open_with_progress(photos: list[LocalPhoto]) -> Iterator[list[ProgressFile]]:
    """The bodies of the photos, with a progress bar on stderr if that is a terminal."""
    with ExitStack() as stack:
        files = [stack.enter_context(photo.path.open("rb")) for photo in photos]
        if not sys.stderr.isatty():
            yield [ProgressFile(file, lambda _position: None) for file in files]
            return
        from rich.console import Console
        from rich.markup import escape
        from rich.progress import BarColumn, DownloadColumn, Progress, TextColumn, TransferSpeedColumn

        columns = (TextColumn("{task.description}"), BarColumn(), DownloadColumn(), TransferSpeedColumn())
        bar = stack.enter_context(Progress(*columns, console=Console(stderr=True)))

        def follow(photo: LocalPhoto) -> Move:
            task = bar.add_task(escape(printable(photo.path.name)), total=photo.size)
            return lambda position: bar.update(task, completed=position)

        yield [ProgressFile(file, follow(photo)) for photo, file in zip(photos, files, strict=True)]
