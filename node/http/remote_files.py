"""Serves the photos and videos of other servers, whose names are stand-ins (`photo_sizes.stand_in`).

They have no blobs, so the rows of their media decide who may read them. Reader processes leave these requests
to the main process, which has the cache.
"""

import os
import re
from collections.abc import Callable
from typing import Final

from node.http.files import answer_file
from node.http.media_files import FILE_POLICY, FOR_APPS, FOR_CDN, MODERATORS, PRIVATE, PUBLIC
from node.http.request import STALE_HEADER, Request, Response
from node.images.probe import MP4, SNIFF_BYTES, sniff_video
from node.runtime.node import ForMainProcess, Node, ReadNode
from node.runtime.problems import Problem
from node.runtime.remote_lookup import RemoteLookup
from node.social import media
from node.social.checked_media import listed_category
from node.social.conversation_rows import (
    CONVERSATIONS,
    HIDDEN_MESSAGES,
    MESSAGES_SENT,
    ConversationKey,
    HiddenMessageKey,
    MessageKey,
    find_member,
)
from node.social.photo_sizes import THUMBNAIL, RemoteName, remote_name, stand_in
from node.social.records import Media
from node.social.visibility import account_access, find_post, shows_comment
from storage.ids import partition_of
from storage.rows import Reader

UNPURGED: Final = "public, max-age=3600"  # a CDN is not told when such a file is deleted
_NAME: Final = re.compile(rf"({stand_in(0, 0, 'video.mp4')[:8].hex()}[0-9a-f]{{48}})\.([a-z0-9]{{3,4}})")


def remote_file_named(name: str) -> RemoteName | None:
    """Return what the last part of a file's URL names; None if it is not a file of another server."""
    match = _NAME.fullmatch(name)
    remote = remote_name(bytes.fromhex(match[1])) if match else None
    return remote if match and remote and remote.file.endswith(f".{match[2]}") else None


async def answer_remote(
    node: ReadNode, request: Request, name: RemoteName, reader: Callable[[], int]
) -> Response:
    """`reader` returns for whom the URL was signed, or raises Problem. Raises Problem not_found,
    unavailable."""
    if not isinstance(node, Node):
        raise ForMainProcess
    partition = partition_of(name.owner)
    if max(name.owner, name.media) >> 63 or partition >= node.partitions:
        raise Problem("not_found")
    try:
        _check_access(node, name, reader)
    except Problem:  # another node may have stored it a moment ago
        await node.database.require_current(partition)
        _check_access(node, name, reader)
    file = await node.get(RemoteLookup).open_file(name)
    try:
        is_public = _check_access(node, name, reader)  # the checks of the picture may have hidden it
        size, form = os.fstat(file.fileno()).st_size, name.file.partition(".")[2]
        video = (sniff_video(os.pread(file.fileno(), SNIFF_BYTES, 0)) or MP4) if form == "mp4" else None
    except BaseException:
        file.close()
        raise
    etag = f"{name.media}-{name.file}-{size}"
    headers = {
        "Content-Type": video.mime if video else f"image/{form}", "Content-Security-Policy": FILE_POLICY,
        "Cache-Control": PUBLIC if is_public else PRIVATE, "X-Robots-Tag": "noindex",
    }  # fmt: skip
    if is_public and node.settings.http.media_url:
        headers |= {**FOR_CDN, "Cache-Control": UNPURGED}
    elif is_public and form == "jpeg" and not node.settings.http.cors_origins:
        headers |= FOR_APPS
    if not node.database.is_single_node and not node.database.is_current((partition,)):
        etag, headers = f"{etag}-stale", headers | {"Cache-Control": "no-store", STALE_HEADER: "true"}
    return answer_file(request, file, etag=etag, headers=headers)


def _check_access(node: Node, name: RemoteName, reader: Callable[[], int]) -> bool:
    """Return whether everybody may see the file. Raises Problem not_found if the reader may not."""
    with node.database.read() as rows:
        medium = media.get(rows, name.owner, name.media)
        if medium is None or media.remote_file(medium) is None:
            raise Problem("not_found")
        is_listed = bool(listed_category(rows, name.media))
        is_open = medium.shown or (medium.avatar_public and name.file.startswith(THUMBNAIL))
        if is_open and not is_listed and account_access(rows, name.owner, 0).account:
            return True
        viewer = reader()
        if viewer == MODERATORS or (not is_listed and _is_shown(rows, medium, viewer)):
            return False
    raise Problem("not_found")


def _is_shown(rows: Reader, medium: Media, viewer: int) -> bool:
    """Return whether the viewer sees a post, comment or message that contains the medium."""
    file, item = media.remote_file(medium), media.message_of(medium)
    if file is None or not item:
        return any(find_post(rows, post, viewer) for post in medium.posts)
    message = MESSAGES_SENT.get(rows, MessageKey(file.within, item))
    if message is None:
        return shows_comment(rows, file.within, item, viewer)
    member = find_member(CONVERSATIONS.get(rows, ConversationKey(file.within)), viewer)
    return (
        member is not None
        and member.hidden < message.number
        and not (message.gone or HIDDEN_MESSAGES.has(rows, HiddenMessageKey(file.within, viewer, item)))
        and account_access(rows, message.sender, viewer).account
    )
