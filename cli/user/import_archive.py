"""`heliograph import`: posts from archives of this and of other networks.

1. The documents of all archives say which posts there are (`import_plan.py`).
2. The settings of the account are taken over, so that it is private before it has a post.
3. The files that posts need are uploaded in the order in which the archives have them, a few at a time.
4. A post is created when all of its files are uploaded. If an archive only links to photos, the node fetches
   them (`linked_posts.py`).
5. Albums, highlights and pins are made of the posts.

Posts that exist are left out, so the same command continues an interrupted import, on any node.
"""

import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from threading import BoundedSemaphore, Lock
from typing import Any, BinaryIO, Final, NamedTuple

import click
import msgspec

from cli.client.admin_client import failure
from cli.client.api_client import ApiClient, api_command
from cli.client.output import FAILED, Failure, ProgressBar, json_option, note, print_json, printable, progress
from cli.client.priority import lower_priority
from cli.client.resumable import NewUpload, UnfinishedUploads, upload_marked
from cli.client.retries import resuming
from cli.user.archive_files import DAMAGED, Archive, Member
from cli.user.import_plan import (
    Captions,
    FileOfPost,
    FoundPost,
    FoundProfile,
    Item,
    Plan,
    Skipped,
    WantedFile,
    read_plan,
)
from node.images.probe import SNIFF_BYTES, name_of, sniff, sniff_video
from storage import presence

WORKERS: Final = 4  # requests at once
WAITING_MAX: Final = 6  # batches opened ahead
PHOTOS_AT_ONCE: Final = 16  # in one request; a node syncs them together
# Of such a request. The larger it is, the more files a node syncs together, but the more an interruption
# loses. So it grows while requests are quick.
BATCH_BYTES: Final = 8 << 20
BATCH_BYTES_MAX: Final = 64 << 20
QUICK_S: Final = 2.0
POSTS_AT_ONCE: Final = 20  # created by one request
RESUMABLE_BYTES: Final = 32 << 20  # larger files continue after interruptions
BLOCK_BYTES: Final = 1 << 20
BYTES: Final = {"Content-Type": "application/octet-stream"}
JSON: Final = {"Content-Type": "application/json"}
REFUSED_FILE: Final = (413, 415, 422)  # other files of the post may be fine
PROBLEMS_SHOWN: Final = 20
NAMES_SHOWN: Final = 10  # in one line

BODY_BYTES_MAX: Final = 900_000  # of a request with posts; a node accepts a little more
PROFILE: Final = "profile"  # the key of a post that stands for the profile picture

WHY: Final = {
    "no_media": "text without photos",
    "shared": "somebody else's post",
    "direct": "a message to single people",
    "unreadable": "unreadable",
    "in_trash": "was in the trash",
    "no_address": "a line without an address such as ada@photos.example",
    "blocked_server": "not blocked: only admins can block a whole server",
    "unknown_blocked": "not blocked: this site does not know the account",
    "unknown_muted": "not muted: this site does not know the account",
    "refused_hashtag": "not followed: the hashtag is banned, or you follow too many",
}
NOTES: Final = {
    "likes": "without its likes",
    "quoted": "comments of others are quoted in your name",
    "not_cropped": "saved as a draft: crop its photos again",
    "guests_wait": "accept the photos of its guests, so that others see them",
    "older_comments": "without its oldest comments",
    "shortened": "its text was too long and is cut",
    "split": "a post with many photos became several posts",
    "draft": "a draft, which only you see",
    "unknown_audience": "the archive does not say who could see it",
}
IN_DOUBT: Final = (
    "it is unknown who could see some posts or albums, so only you will. Are all parts of the archive named "
    "and intact? Publish a draft with `heliograph edit POST --publish`. Or delete the drafts, and import "
    "again with an intact archive or with --visibility everybody"
)
OLDER_NODE: Final = (
    "this node runs an older release, which cannot check who could see the posts. Look at your profile and "
    "your drafts after the import"
)
SETTINGS: Final = {
    "private": "your account is private now, because not everybody could see the old one",
    "members_only": "your account is for members only now, like the old one",
    "federation": "your account stays away from other servers, like the old one",
    "blocks": "you block the people here who have names that you blocked there",
    "mutes": "you have muted the people here who have names that you muted there",
}
OTHER: Final = "Unpack it, and post its photos with `heliograph post`"
KNOWN: Final = (
    "Archives of Heliograph, Instagram (best in the format JSON), Mastodon and Pixelfed can be read"
)


@click.command("import")
@click.argument("files", nargs=-1, required=True, type=click.Path(exists=True, path_type=Path))
@click.option(
    "--visibility", type=click.Choice(["everybody", "me"]),
    help="`me` imports all posts as drafts; `everybody` also publishes those whose old audience is unknown. "
    "Default: the old audience, or a draft if it is unknown.",
)  # fmt: skip
@click.option(
    "--fetch-from", metavar="HOST",
    help="Download photos that the archive only links to from this server, instead of having the node do it.",
)  # fmt: skip
@api_command
@json_option
def import_files(
    api: ApiClient, files: tuple[Path, ...], visibility: str | None, fetch_from: str | None, as_json: bool
) -> None:
    """Import posts from archives of Heliograph, Instagram, Mastodon or Pixelfed.

    FILES are ZIP or tar files, or folders. Name all parts of an archive together. Posts keep their dates,
    appear in no feed and notify nobody. If the old account was private, this one becomes private first. The
    same command continues after an interruption; posts that exist are not imported again.
    """
    archives = [Archive(file) for file in files]
    with progress() as bar:
        bar.update("reading", 0, 0)
        plan = read_plan(api, archives, visibility)
        is_known = plan.posts or plan.skipped or plan.damaged or plan.people or plan.settings
        if not (is_known or plan.profile != FoundProfile()):
            if plan.other_service:
                raise Failure(
                    f"this is an archive of {plan.other_service}, which cannot be imported. {OTHER}"
                )
            unused = _some(plan.unused_files()) or "none was found"
            raise Failure(f"there are no posts in these files: {unused}. {_hint(files)}")
        if plan.unknown_audience and not as_json:
            note(IN_DOUBT)
        if plan.older_node and not as_json:
            note(OLDER_NODE)
        settings = _take_settings(api, plan)
        run = Import(api, plan, bar)
        for archive in archives:
            run.send(archive.members())
        run.leave_out_captions()
        if fetch_from is not None:
            from cli.user.linked_files import linked

            run.send(linked(fetch_from, run.missing_files()))
        elif plan.fetches:
            from cli.user.linked_posts import results

            run.hand_over()
            run.add_results(results(api, run.handed_over, bar))
        items = run.finish()
        collections = _take_collections(api, plan)
    _print(plan, items, _fill_profile(api, plan, plan.fetches), settings, collections, as_json)


def _some(names: list[str]) -> str:
    more = f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
    return printable(", ".join(names[:NAMES_SHOWN])) + more


def _hint(files: Iterable[Path]) -> str:
    packed = next(
        (archive for file in files if presence.is_dir(file) for archive in file.glob("*.zip")), None
    )
    return f"Name the ZIP files themselves: {packed}" if packed else KNOWN


class RefusedFile(Exception):
    """The node does not accept this file."""


class Use(NamedTuple):
    """A file of the archive, and where it belongs."""

    post: FoundPost
    file: WantedFile
    member: Member
    content: BinaryIO
    mime: str


class Body:
    """Files as a body that can be sent again."""

    def __init__(self, files: list[BinaryIO]) -> None:
        self._files = files

    def __iter__(self) -> Iterator[bytes]:
        for file in self._files:
            file.seek(0)
            while block := file.read(BLOCK_BYTES):
                yield block


class Import:
    """Uploads files and creates posts."""

    def __init__(self, api: ApiClient, plan: Plan, bar: ProgressBar) -> None:
        self._api = api
        self._bar = bar
        self._posts = [post for post in plan.posts.values() if post.post_id is None]
        self._items = [
            Item(post.name, "exists", post.post_id) for post in plan.posts.values() if post.post_id
        ]
        self._items += [
            Item(skipped.name, "skipped", None, WHY.get(skipped.reason, skipped.reason))
            for skipped in plan.skipped
        ]
        self._items += [Item(name, "failed", None, why) for name, why in plan.damaged]
        self.handed_over: dict[str, FoundPost] = {}  # posts whose photos the node fetches, by their keys
        self._wanted: dict[str, list[tuple[FoundPost, WantedFile]]] = defaultdict(list)
        picture = plan.profile.picture
        of_profile = [FoundPost(PROFILE, "", "", [picture])] if picture and not picture.url else []
        for post in (*self._posts, *of_profile):
            for file in post.wanted():
                self._wanted[file.path].append((post, file))
        self._below = _by_lower_folders(self._wanted)
        self._total = sum(map(len, self._wanted.values()))
        self._batch_bytes = BATCH_BYTES
        self._done = 0
        self._lock = Lock()  # for the fields below, which workers change
        self._ready: list[FoundPost] = []
        self._failure: BaseException | None = None

    def send(self, members: Iterator[Member]) -> None:
        """Upload what posts need, and create those that are complete. Raises Failure."""
        places = BoundedSemaphore(WAITING_MAX)

        def end(task: Future[None]) -> None:
            places.release()
            self._failure = self._failure or task.exception()

        with ThreadPoolExecutor(WORKERS, initializer=lower_priority) as workers:
            for batch in self._batches(members):
                places.acquire()
                if self._failure is not None:
                    places.release()
                    break
                workers.submit(self._upload, batch).add_done_callback(end)
        if self._failure is None:
            self._create(1)
        if self._failure is not None:
            raise self._failure

    def _batches(self, members: Iterator[Member]) -> Iterator[list[Use]]:
        """Yield the files that posts need: small ones together, each other one alone."""
        batch: list[Use] = []
        size = 0
        for member in members:
            for post, file in self._wanted_as(member.name):
                try:
                    content = member.open()
                    head = content.read(SNIFF_BYTES)
                except DAMAGED as error:
                    self._refuse(post, file, f"damaged: {error}")
                    continue
                if isinstance(file, Captions):
                    yield [Use(post, file, member, content, "text/vtt")]
                    continue
                photo = sniff(head)
                kind = photo or sniff_video(head)
                if kind is None:
                    content.close()
                    self._refuse(post, file, f"it is {name_of(head)}")
                    continue
                use = Use(post, file, member, content, kind.mime)
                if photo is None or member.size > BATCH_BYTES:
                    yield [use]
                    continue
                bytes_max = BATCH_BYTES if member.is_copied else self._batch_bytes
                if batch and (len(batch) >= PHOTOS_AT_ONCE or size + member.size > bytes_max):
                    yield batch
                    batch, size = [], 0
                batch.append(use)
                size += member.size
        if batch:
            yield batch

    def missing_files(self) -> list[FileOfPost]:
        return [file for uses in self._wanted.values() for _, file in uses if isinstance(file, FileOfPost)]

    def leave_out_captions(self) -> None:
        """Import videos without the subtitles that the archives name, but do not have."""
        for path, uses in list(self._wanted.items()):
            if all(isinstance(file, Captions) for _, file in uses):
                del self._wanted[path]
                for post, file in uses:
                    self._refuse(post, file, "not in these files")
        self._create(1)

    def hand_over(self) -> None:
        """Have the node fetch what the archives lack, if they say where it is."""
        waiting = {post.key: post for uses in self._wanted.values() for post, _ in uses}
        linked = [
            post
            for post in waiting.values()
            if post.key != PROFILE and all(file.uploaded or file.url for file in post.files)
        ]
        for start in range(0, len(linked), POSTS_AT_ONCE):
            self._items += self._created(linked[start : start + POSTS_AT_ONCE])
        for path in [path for path, uses in self._wanted.items() if all(post in linked for post, _ in uses)]:
            del self._wanted[path]

    def add_results(self, items: list[Item]) -> None:
        self._items += items

    def finish(self) -> list[Item]:
        """Return the result for every item."""
        missing: dict[str, list[str]] = defaultdict(list)
        for path, uses in self._wanted.items():
            for post, _ in uses:
                missing[post.key].append(path)
        missing.pop(PROFILE, None)
        for post in self._posts:
            if post.key in missing:
                paths = ", ".join(missing[post.key])
                self._items.append(Item(post.name, "missing", None, f"not in these files: {paths}"))
        return self._items

    def _wanted_as(self, name: str) -> list[tuple[FoundPost, WantedFile]]:
        """Return the posts that need this file. Documents may name it without the folders above, or with more
        of them: somebody has unpacked the archive, and imports its folders one by one."""
        rest = name
        while rest:
            if rest in self._wanted:
                return self._wanted.pop(rest)
            rest = rest.partition("/")[2]
        return self._wanted.pop(self._below.get(name, ""), [])

    # --- in worker threads -----------------------------------------------------------------------------
    def _upload(self, batch: list[Use]) -> None:
        with ExitStack() as opened:
            for use in batch:
                opened.enter_context(use.content)
            if len(batch) == 1 or not self._upload_together(batch):
                for use in batch:
                    self._upload_alone(use)
        self._create(POSTS_AT_ONCE)

    def _upload_together(self, batch: list[Use]) -> bool:
        """Return False if one of the photos is refused or damaged: then none is stored."""
        sizes = [use.member.size for use in batch]
        headers = {"Heliograph-Sizes": ",".join(map(str, sizes)), "Content-Length": str(sum(sizes))}
        body = Body([use.content for use in batch])
        began = time.monotonic()
        try:
            answer = resuming(self._api, "POST", "/v1/imports/photos", content=body, headers=BYTES | headers)
        except DAMAGED:
            return False
        is_quick = time.monotonic() - began < QUICK_S
        self._batch_bytes = min(BATCH_BYTES_MAX, 2 * self._batch_bytes) if is_quick else BATCH_BYTES
        if not answer.is_success:
            return False
        for use, stored in zip(batch, msgspec.json.decode(answer.content)["files"], strict=True):
            use.file.uploaded = {"file": stored["file"]}
            self._count(use.post)
        return True

    def _upload_alone(self, use: Use) -> None:
        try:
            use.file.uploaded = self._stored(use)
            self._count(use.post)
        except DAMAGED as error:
            self._refuse(use.post, use.file, f"damaged: {error}")
        except RefusedFile as error:
            self._refuse(use.post, use.file, str(error))

    def _stored(self, use: Use) -> dict[str, str]:
        post, file, member, content, mime = use
        if member.size > RESUMABLE_BYTES and isinstance(file, FileOfPost) and post.key != PROFILE:
            mark = f"{self._api.user_id} {post.key} {file.path} {member.size}"
            # The description comes with the post, so that its words cannot cost the post a file.
            new = NewUpload(mark, member.name.rpartition("/")[2], member.size, "", mime)
            return {"media_id": upload_marked(self._api, new, content, lambda _done: None)}
        headers = {"Content-Type": mime if mime == "text/vtt" else BYTES["Content-Type"]}
        headers["Content-Length"] = str(member.size)
        path = "/v1/imports/captions" if isinstance(file, Captions) else "/v1/imports/files"
        answer = resuming(self._api, "POST", path, content=Body([content]), headers=headers)
        if answer.is_success:
            return {"file": msgspec.json.decode(answer.content)["file"]}
        error = failure(answer.status_code, answer.content)
        raise RefusedFile(error.message) if answer.status_code in REFUSED_FILE else error

    def _refuse(self, post: FoundPost, file: WantedFile, why: str) -> None:
        post.left_out.append(f"{file.path}: {why}")
        self._count(post)

    def _count(self, post: FoundPost) -> None:
        with self._lock:
            self._done += 1
            post.done += 1
            if post.done == len(post.wanted()) and post.key != PROFILE:
                self._ready.append(post)
        self._bar.update("files", self._done, self._total)

    def _create(self, least: int) -> None:
        """Create the posts whose files are uploaded, if there are enough."""
        while True:
            with self._lock:
                if len(self._ready) < least:
                    return
                posts, self._ready = self._ready[:POSTS_AT_ONCE], self._ready[POSTS_AT_ONCE:]
            self._items += self._created(posts)

    def _created(self, posts: list[FoundPost]) -> list[Item]:
        complete = [post for post in posts if any(file.uploaded or file.url for file in post.files)]
        items = [Item(post.name, "failed", None, _why(post)) for post in posts if post not in complete]
        bodies: list[tuple[list[FoundPost], list[bytes]]] = []
        size = BODY_BYTES_MAX
        for post in complete:
            body = msgspec.json.encode(_fields(post))
            if len(body) > BODY_BYTES_MAX:
                post.notes.append("older_comments")
                body = msgspec.json.encode(_fields(post) | {"comments": []})
            size += len(body)
            if size > BODY_BYTES_MAX:
                bodies.append(([], []))
                size = len(body)
            bodies[-1][0].append(post)
            bodies[-1][1].append(body)
        for some, encoded in bodies:
            items += self._sent(some, encoded)
        return items

    def _sent(self, posts: list[FoundPost], encoded: list[bytes]) -> list[Item]:
        content = b'{"posts":[' + b",".join(encoded) + b"]}"
        answer = resuming(self._api, "POST", "/v1/imports/posts", content=content, headers=JSON)
        if not answer.is_success:
            raise failure(answer.status_code, answer.content)
        files = [file.uploaded or {} for post in posts for file in post.files]
        UnfinishedUploads(self._api.home).forget([file["media_id"] for file in files if "media_id" in file])
        items = []
        for post, result in zip(posts, msgspec.json.decode(answer.content)["results"], strict=True):
            if result["state"] == "fetching":
                self.handed_over[post.key] = post
                continue
            post.post_id, reason = result["post_id"], result["detail"] or _why(post)
            items.append(Item(post.name, result["state"], result["post_id"], reason, tuple(post.notes)))
        return items


def _by_lower_folders(paths: Iterable[str]) -> dict[str, str]:
    """Paths by their ends that still have a folder; "" if several paths have the same end."""
    by_end: dict[str, str] = {}
    for path in paths:
        end = path.partition("/")[2]
        while "/" in end:
            by_end[end] = "" if end in by_end else path
            end = end.partition("/")[2]
    return by_end


def _why(post: FoundPost) -> str:
    return "; ".join(post.left_out)


def _fields(post: FoundPost) -> dict[str, Any]:
    """Return the post as the node creates it."""
    files = []
    for file in post.files:
        if file.uploaded or file.url:
            fields: dict[str, Any] = {**(file.uploaded or {"url": file.url}), "alt": file.alt}
            if file.focus:
                fields["focus"] = file.focus
            if file.edit is not None:
                fields["edit"] = file.edit
            if file.facts is not None:
                fields["facts"] = file.facts
            if captions := [caption for caption in file.captions if caption.uploaded]:
                fields["captions"] = [
                    {**(caption.uploaded or {}), "language": caption.language, "label": caption.label}
                    for caption in captions
                ]
            files.append(fields)
    names = (
        "key", "created_at", "caption", "location", "date", "license", "show_facts", "original_download",
        "draft", "sensitive", "audience",
    )  # fmt: skip
    body = {name: getattr(post, name) for name in names} | {"files": files}
    # Older nodes do not know these fields, and their plans have none.
    body |= {
        name: value
        for name in ("publish_at", "unpublished", "local_only", "choices")
        if (value := getattr(post, name))
    }
    if post.comments:
        body["comments"] = post.comments
    photos = [
        {**photo.uploaded, "name": photo.name, **({"waiting": True} if photo.waiting else {})}
        for photo in post.guest_photos
        if photo.uploaded
    ]
    if photos:
        body["guest_photos"] = photos
    if any("url" in file for file in files):
        body["name"] = post.name
    return body


def _take_settings(api: ApiClient, plan: Plan) -> list[str]:
    """Return the settings that have changed, and add what was left out to the plan. Raises Failure: without
    them, posts could be seen by more people."""
    taken: list[str] = []
    for settings in plan.settings:
        answer = resuming(
            api, "POST", "/v1/imports/settings", content=msgspec.json.encode(settings), headers=JSON
        )
        if not answer.is_success:
            raise failure(answer.status_code, answer.content)
        result = msgspec.json.decode(answer.content)
        taken += result["taken"]
        plan.skipped += msgspec.convert(result.get("skipped", ()), list[Skipped])  # older nodes have none
    return list(dict.fromkeys(taken))


# --- the end -------------------------------------------------------------------------------------------
def _take_collections(api: ApiClient, plan: Plan) -> list[Item]:
    """Make albums, highlights and pins of the posts that exist now."""
    ids = {post.source_id: post.post_id for post in plan.posts.values() if post.source_id and post.post_id}
    results = []
    for collection in plan.collections:
        items = [item | {"post": ids[item["post"]]} for item in collection["items"] if item["post"] in ids]
        body = msgspec.json.encode(collection | {"items": items})
        answer = resuming(api, "POST", "/v1/imports/collections", content=body, headers=JSON)
        name = f"{collection['kind']} {collection['title']}".strip()
        if answer.is_success:
            results.append(Item(name, msgspec.json.decode(answer.content)["state"]))
        else:
            results.append(Item(name, "failed", None, failure(answer.status_code, answer.content).message))
    return results


def _fill_profile(api: ApiClient, plan: Plan, fetches: bool) -> dict[str, Any]:
    """Take name, text and picture of the profile from the archive if there are none here. Returns what was
    taken over, and what was not."""
    profile = plan.profile
    body: dict[str, Any] = {
        "display_name": profile.display_name,
        "bio": profile.bio,
        "website": profile.website,
    }
    if profile.picture and profile.picture.uploaded:
        body["picture"] = profile.picture.uploaded["file"]
    elif profile.picture and profile.picture.url and fetches:
        body["picture_url"] = profile.picture.url
    body = {name: value for name, value in body.items() if value}
    if not body:
        return {}
    answer = api.answer("POST", "/v1/imports/profile", json=body)
    if not answer.is_success:
        return {"taken": [], "kept": [], "failed": failure(answer.status_code, answer.content).message}
    return dict(msgspec.json.decode(answer.content))


def _print(
    plan: Plan,
    items: list[Item],
    profile: dict[str, Any],
    settings: list[str],
    collections: list[Item],
    as_json: bool,
) -> None:
    """Print the result. Raises Failure if something was not imported that could be."""
    counts = dict.fromkeys(("imported", "exists", "skipped", "missing", "failed"), 0)
    for item in items:
        counts[item.state] += 1
    here = {person.user.username for person in plan.people if person.user is not None}
    unknown = list(dict.fromkeys(person.name for person in plan.people if person.user is None))
    unused = plan.unused_files()
    if as_json:
        print_json(
            {
                **counts,
                "people": sorted(here),
                "unknown_people": unknown,
                "unused_files": unused,
                "profile": profile,
                "settings": settings,
                "unknown_audience": plan.unknown_audience,
                "older_node": plan.older_node,
                "collections": collections,
                "items": items,
            }
        )
    else:
        note(f"{counts['imported']} posts imported, {counts['exists']} existed already")
        for reason, count in Counter(item.reason for item in items if item.state == "skipped").items():
            names = [item.name for item in items if item.reason == reason and item.name]
            note(f"left out: {count} × {reason}" + (f" ({_some(names)})" if names else ""))
        for word, count in Counter(word for item in items for word in item.notes).items():
            note(f"{count} × {NOTES.get(word, word)}")
        for word in settings:
            note(SETTINGS.get(word, word))
        if made := sum(item.state == "imported" for item in collections):
            note(f"{made} albums, highlights or lists of pinned posts imported")
        if taken := profile.get("taken"):
            note(f"taken over from the profile: {', '.join(taken).replace('_', ' ')}")
        if profile.get("failed"):
            note(f"not taken over from the profile: {profile['failed']}")
        problems = [item for item in (*items, *collections) if item.state != "skipped" and item.reason]
        for item in problems[:PROBLEMS_SHOWN]:
            note(f"{item.state}: {item.name or 'unnamed'}: {item.reason}")
        if len(problems) > PROBLEMS_SHOWN:
            note(f"… and {len(problems) - PROBLEMS_SHOWN} more; --json lists all")
        if here:
            note(f"people whom you followed there, or others with their names: {', '.join(sorted(here))}")
        if unknown:
            note(f"people whom you followed there, and who were not found here: {_some(unknown)}")
        if unused:
            note(f"nothing was imported from these files: {_some(unused)}")
    if lost := counts["missing"] + counts["failed"] + sum(item.state == "failed" for item in collections):
        raise Failure(f"{lost} items could not be imported", FAILED)
