"""Single statuses: reading, writing, reacting, and scheduled ones."""

from typing import Any, Final

import msgspec

from node.features.album_access.reads import find_open_post
from node.features.comments.actions import like_comment
from node.features.feeds import repost_actions
from node.features.feeds.repost_commands import UNLISTED, shows_repost
from node.features.mastodon import posting, replies, status_lists
from node.features.mastodon.attachments import NO_POST, attachment
from node.features.mastodon.direct_statuses import Thread, direct_status
from node.features.mastodon.entities import Attachment
from node.features.mastodon.paging import Paging, add_link
from node.features.mastodon.posting import NewStatus, StatusChange, scheduled_status
from node.features.mastodon.rendering import Rendering, base_of, rendering_for
from node.features.mastodon.routes import MastodonRoutes, not_offered
from node.features.mastodon.status_ids import Target, current_target, find_target, no_status, require_target
from node.features.messages import actions as messages
from node.features.messages.reads import Located, find_readable, likers
from node.features.pins.actions import pin_post
from node.features.posts import actions
from node.features.posts.choices import Choices
from node.features.posts.count_reads import seen_counts
from node.features.posts.reads import likes_page
from node.features.posts.reposter_rows import reposters_of
from node.features.posts.warning_rows import split_caption
from node.features.saved import actions as saved
from node.features.saved.reads import saved_of
from node.features.saved.rows import EVERYTHING
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.problems import checked_id
from node.http.remote_opening import fill, may_fetch
from node.http.request import Request, Response, render
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.social import media
from node.social.audiences import EVERYONE
from node.social.conversation_rows import marks_of
from node.social.feature_levels import Level
from node.social.visibility import ANY_MEMBER, account_access, muted
from storage.ids import partition_of
from storage.rows import Reader

STATUS: Final = "/api/v1/statuses/<id:status_id>"
SCHEDULED: Final = "/api/v1/scheduled_statuses/<id:post_id>"
READS: Final[dict[str, Any]] = {"sign_in": "optional", "scope": "read:statuses"}
WRITE: Final = "write:statuses"
VERSION_FIELDS: Final = ("content", "spoiler_text", "sensitive", "account", "media_attachments", "emojis")

routes = MastodonRoutes()


class ScheduledChange(StatusChange, frozen=True):
    scheduled_at: str = ""
    in_reply_to_id: str = ""


class Deletion(msgspec.Struct, frozen=True):
    delete_media: bool | None = None


def _visible(rendering: Rendering, status_id: int) -> tuple[Target, msgspec.Raw]:
    target = require_target(rendering.node, rendering.rows, status_id, rendering.viewer)
    if target.direct:
        return target, msgspec.Raw(msgspec.json.encode(direct_status(rendering, target.direct)))
    shown = rendering.target(target)
    if shown is None:
        raise no_status(status_id)
    return target, shown


async def _target(caller: Caller, request: Request, status_id: int) -> Target:
    """Return the post, comment or message to which a write applies; for a repost, its post."""
    target = await current_target(caller.node, status_id, caller.user)
    if target.direct:
        return target
    with caller.node.database.read() as rows:
        if rendering_for(caller.node, rows, request).target(target) is None:
            raise no_status(status_id)
    return Target(target.post, target.comment)


async def _post(caller: Caller, request: Request, status_id: int, verb: str) -> int:
    return _post_of(await _target(caller, request, status_id), verb)


def _post_of(target: Target, verb: str) -> int:
    if target.direct:
        raise not_offered(f"Direct messages cannot be {verb}.")
    if target.comment:
        raise not_offered(f"Replies cannot be {verb} on this site.")
    return target.post


async def _written(
    caller: Caller, request: Request, target: Target, *, is_liked: bool | None = None
) -> Response:
    """`is_liked`: the result of the write, whose message may not have reached the user's partition yet."""
    node = caller.node
    await node.database.require_visible(partition_of(target.post), caller.home)
    shown = await node.database.with_rows(lambda rows: rendering_for(node, rows, request).target(target))
    if shown is None:
        raise no_status(target.comment or target.post)
    if is_liked is None:
        return render(shown)
    status = msgspec.json.decode(shown)
    status["favourited"] = (status.get("reblog") or status)["favourited"] = is_liked
    return render(status)


async def _written_message(
    caller: Caller, request: Request, conversation_id: int, message_id: int
) -> Response:
    """The user's partition may not know a new conversation yet, so the message's id is not enough."""

    def read(rows: Reader) -> Response:
        located = find_readable(rows, caller.user, conversation_id, message_id)
        if located is None:
            raise no_status(message_id)
        return render(direct_status(rendering_for(caller.node, rows, request), located))

    await caller.node.database.require_visible(partition_of(message_id))
    return await caller.node.database.with_rows(read)


async def _mark_message(caller: Caller, request: Request, located: Located, **marks: bool) -> Response:
    await messages.mark_message(caller, located.listed.id, located.id, **marks)
    return await _written_message(caller, request, located.listed.id, located.id)


async def _open_status(node: ReadNode, request: Request) -> None:
    if may_fetch(node, request):
        main, status_id = node.get(Node), request.parameters["status_id"]
        target = await main.database.with_rows(
            lambda rows: find_target(main, rows, status_id, request.viewer)
        )
        if target is not None and target.post:
            await fill(node, request, post=target.post)


def _source(rendering: Rendering, target: Target) -> dict[str, str]:
    if target.direct:
        return {"text": target.direct.message.text, "spoiler_text": ""}
    post = rendering.visible_post(target.post)
    comment = rendering.visible_comment(target.post, target.comment) if target.comment else None
    warning, text = "", comment.text if comment else ""
    if post is not None and not target.comment:
        warning, text = split_caption(rendering.rows, target.post, post)
    return {"text": text, "spoiler_text": warning}


# --- reading -------------------------------------------------------------------------------------------
@routes.add("GET", STATUS, "A status", **READS)
def status(node: Node, rows: Reader, request: Request, status_id: int) -> Response:
    target, shown = _visible(rendering_for(node, rows, request), status_id)
    post = None if target.direct or target.comment else find_open_post(rows, target.post, request.viewer)
    if post is None:
        return render(shown)
    counts = seen_counts(rows, target.post, post, request.viewer)
    entity = msgspec.json.decode(shown)
    (entity["reblog"] or entity).update(
        favourites_count=counts["like_count"], replies_count=counts["comment_count"]
    )
    return render(entity)


@routes.add(
    "GET", f"{STATUS}/context", "What a status replies to, and its replies", before=_open_status, **READS
)
async def context(node: Node, request: Request, status_id: int) -> Response:
    def begin(rows: Reader) -> Response | status_lists.Context:
        rendering = rendering_for(node, rows, request)
        target, _ = _visible(rendering, status_id)
        if target.direct:
            return render(Thread(rendering, target.direct.listed).context(target.direct))
        return status_lists.Context(rendering, target)

    begun = await node.database.with_rows(begin)
    if isinstance(begun, Response):
        return begun
    return render(await begun.finish(node, lambda rows: rendering_for(node, rows, request)))


@routes.add("GET", f"{STATUS}/source", "The text of a status, for editing", scope="read:statuses")
def source(node: Node, rows: Reader, request: Request, status_id: int) -> Response:
    rendering = rendering_for(node, rows, request)
    return render({"id": str(status_id), **_source(rendering, _visible(rendering, status_id)[0])})


@routes.add("GET", f"{STATUS}/history", "The versions of a status: only the present one is kept", **READS)
def history(node: Node, rows: Reader, request: Request, status_id: int) -> Response:
    shown = msgspec.json.decode(_visible(rendering_for(node, rows, request), status_id)[1])
    version = {name: shown[name] for name in VERSION_FIELDS}
    return render([{**version, "created_at": shown["edited_at"] or shown["created_at"]}])


@routes.add("GET", f"{STATUS}/favourited_by", "Who likes a status", sign_in="optional", scope="read:accounts")
def favourited_by(node: Node, rows: Reader, request: Request, parameters: Paging, status_id: int) -> Response:
    rendering = rendering_for(node, rows, request)
    target, _ = _visible(rendering, status_id)
    if target.direct:
        marks = marks_of(rows, target.direct.listed.id, status_id)
        return render(rendering.accounts(likers(rows, request.viewer, marks), lists=False))
    if target.comment:  # only their number is shown, as in our own API
        return render([])
    page = likes_page(
        rows, target.post, request.viewer, parameters.before, parameters.count(40, 80), node.avatar_url
    )
    add_link(request, rendering.base, page.after, None)
    return render([rendering.account(user) for user in page.users])


@routes.add(
    "GET", f"{STATUS}/reblogged_by", "Who reposted a status", sign_in="optional", scope="read:accounts"
)
def reblogged_by(node: Node, rows: Reader, request: Request, status_id: int) -> Response:
    rendering, viewer = rendering_for(node, rows, request), request.viewer
    target, _ = _visible(rendering, status_id)
    users = () if target.comment or target.direct else reposters_of(rows, target.post).users
    hidden = muted(rows, viewer, users)
    return render(
        rendering.accounts(
            user for user in users if user not in hidden and shows_repost(rows, user, target.post, viewer)
        )
    )


# --- writing -------------------------------------------------------------------------------------------
@routes.add("POST", "/api/v1/statuses", "Post, reply, or send a message", scope=WRITE, publishes=True)
async def create(
    node: Node, request: Request, idempotency: IdempotencyKeys, parameters: NewStatus
) -> Response:
    if parameters.visibility not in ("", "public", "unlisted", "private", "direct"):
        raise not_offered("visibility: expected public, private or direct")
    if parameters.quoted_status_id or parameters.quote_id:
        raise not_offered("This site has no quotes. Put the link into your text instead.")
    async with idempotency.once(request, parameters.fingerprint()) as retry:
        caller, base = caller_of(node, request, retry), base_of(node, request)
        answered = None
        if parameters.in_reply_to_id:
            answered = await _target(caller, request, checked_id("in_reply_to_id", parameters.in_reply_to_id))
        if (answered and answered.direct) or parameters.visibility == "direct":
            sent = await posting.send_direct(caller, parameters, answered)
            return await _written_message(caller, request, *sent)
        if answered:
            return render(await replies.reply(caller, parameters, answered, base))
        post_id = await posting.publish(caller, parameters)
    with node.database.read() as rows:
        planned = scheduled_status(rendering_for(node, rows, request), post_id)
    return render(planned) if planned else await _written(caller, request, Target(post_id))


@routes.add("PUT", STATUS, "Edit a status", scope=WRITE, publishes=True)
async def edit(caller: Caller, request: Request, parameters: StatusChange, status_id: int) -> Response:
    target = await _target(caller, request, status_id)
    if target.direct:
        await posting.edit_direct(caller, target.direct, parameters)
        return await _written_message(caller, request, target.direct.listed.id, status_id)
    comment = await posting.edit(caller, target, parameters, base_of(caller.node, request))
    return render(comment) if comment else await _written(caller, request, target)


@routes.add("DELETE", STATUS, "Delete a status for good, and return it with its text", scope=WRITE)
async def delete(caller: Caller, request: Request, parameters: Deletion, status_id: int) -> Response:
    await caller.node.database.require_current(partition_of(status_id))
    with caller.node.database.read() as rows:
        rendering = rendering_for(caller.node, rows, request)
        target, shown = _visible(rendering, status_id)
        deleted = msgspec.json.decode(shown) | _source(rendering, target)
        if target.direct:
            deleted["text"] = Thread(rendering, target.direct.listed).redraft_text(deleted["text"])
    media_ids = [int(shown["id"]) for shown in deleted["media_attachments"]]
    keeps_media = bool(media_ids) and _keeps_media(caller, parameters)
    if target.direct and keeps_media:
        await messages.retract_message(caller, target.direct.listed.id, status_id)
    elif target.direct:
        await messages.delete_message(caller, target.direct.listed.id, status_id, for_everyone=True)
    elif target.comment:
        await actions.delete_comment(caller, target.comment)
    elif target.reposter == caller.user:
        await repost_actions.undo_repost(caller, target.post)
    elif target.reposter:
        raise no_status(status_id)
    else:
        await actions.delete_post(caller, target.post, keeps_media=keeps_media)
    await caller.node.database.visible(partition_of(status_id), caller.home)
    if not parameters.delete_media:
        deleted["media_attachments"] = _uploads(caller, rendering.base, media_ids)
    return render(deleted)


def _keeps_media(caller: Caller, deletion: Deletion) -> bool:
    """During an upgrade, media cannot be kept. Then only an app that insists on them is refused."""
    if deletion.delete_media is None:
        return caller.node.database.level >= Level.VERSION_1_1
    return not deletion.delete_media


def _uploads(caller: Caller, base: str, media_ids: list[int]) -> list[Attachment]:
    """Return the media that can be posted again, with URLs that do not depend on their deleted status."""
    with caller.node.database.read() as rows:
        return [
            attachment(
                caller.node.signer, base, NO_POST, caller.user, media.embedded(media_id, medium, medium.alt),
                media.shown_more(medium),
            )
            for media_id in media_ids
            if (medium := media.get(rows, caller.user, media_id)) and not media.is_apart(medium)
        ]  # fmt: skip


# --- reacting ------------------------------------------------------------------------------------------
@routes.add("POST", f"{STATUS}/favourite", "Like a status", scope="write:favourites", publishes=True)
async def favourite(caller: Caller, request: Request, status_id: int) -> Response:
    target = await _target(caller, request, status_id)
    if target.direct:
        return await _mark_message(caller, request, target.direct, is_liked=True)
    await (
        like_comment(caller, target.comment, is_liked=True)
        if target.comment
        else actions.like(caller, target.post)
    )
    return await _written(caller, request, target, is_liked=True)


@routes.add("POST", f"{STATUS}/unfavourite", "Remove a like", scope="write:favourites")
async def unfavourite(caller: Caller, request: Request, status_id: int) -> Response:
    target = await _target(caller, request, status_id)
    if target.direct:
        return await _mark_message(caller, request, target.direct, is_liked=False)
    await (
        like_comment(caller, target.comment, is_liked=False)
        if target.comment
        else actions.unlike(caller, target.post)
    )
    return await _written(caller, request, target, is_liked=False)


@routes.add("POST", f"{STATUS}/reblog", "Repost a status", scope=WRITE, publishes=True)
async def reblog(caller: Caller, request: Request, parameters: NewStatus, status_id: int) -> Response:
    post_id = await _post(caller, request, status_id, "reposted")
    with caller.node.database.read() as rows:
        is_open = account_access(rows, caller.user, ANY_MEMBER).posts
    if parameters.visibility == "direct" or (parameters.visibility == "private" and is_open):
        raise not_offered("Everybody who sees your posts sees your reposts. Repost publicly, or not at all.")
    is_unlisted = is_open and replies.keeps_unlisted(caller, parameters.visibility)
    await repost_actions.repost(caller, post_id, UNLISTED if is_unlisted else EVERYONE)
    await caller.node.database.require_delivered(partition_of(post_id))
    return await _written(caller, request, Target(post_id, reposter=caller.user))


@routes.add("POST", f"{STATUS}/unreblog", "Undo a repost", scope=WRITE)
async def unreblog(caller: Caller, request: Request, status_id: int) -> Response:
    post_id = await _post(caller, request, status_id, "reposted")
    await repost_actions.undo_repost(caller, post_id)
    await caller.node.database.require_delivered(partition_of(post_id))
    return await _written(caller, request, Target(post_id))


@routes.add("POST", f"{STATUS}/bookmark", "Save a status", scope="write:bookmarks")
async def bookmark(caller: Caller, request: Request, status_id: int) -> Response:
    target = await _target(caller, request, status_id)
    if target.direct:
        return await _mark_message(caller, request, target.direct, is_saved=True)
    post_id = _post_of(target, "bookmarked")
    with caller.node.database.read() as rows:
        collection = saved_of(rows, caller.user, [post_id]).get(post_id, EVERYTHING)
    await saved.save_post(caller, post_id, collection)
    return await _written(caller, request, Target(post_id))


@routes.add("POST", f"{STATUS}/unbookmark", "Remove a saved status", scope="write:bookmarks")
async def unbookmark(caller: Caller, request: Request, status_id: int) -> Response:
    target = await _target(caller, request, status_id)
    if target.direct:
        return await _mark_message(caller, request, target.direct, is_saved=False)
    post_id = _post_of(target, "bookmarked")
    await saved.unsave_post(caller, post_id)
    return await _written(caller, request, Target(post_id))


@routes.add("POST", f"{STATUS}/pin", "Pin a status", scope="write:accounts", publishes=True)
async def pin(caller: Caller, request: Request, status_id: int) -> Response:
    post_id = await _post(caller, request, status_id, "pinned")
    await pin_post(caller, post_id, is_pinned=True)
    return await _written(caller, request, Target(post_id))


@routes.add("POST", f"{STATUS}/unpin", "Unpin a status", scope="write:accounts")
async def unpin(caller: Caller, request: Request, status_id: int) -> Response:
    post_id = await _post(caller, request, status_id, "pinned")
    await pin_post(caller, post_id, is_pinned=False)
    return await _written(caller, request, Target(post_id))


@routes.add("POST", f"{STATUS}/mute", "Mute the conversation of a direct status", scope="write:mutes")
async def mute_thread(caller: Caller, request: Request, status_id: int) -> Response:
    target = await _target(caller, request, status_id)
    if not target.direct:
        raise not_offered("Only conversations can be muted on this site. Mute the person instead.")
    await messages.arrange(caller, target.direct.listed.id, muted=True)
    return await _written_message(caller, request, target.direct.listed.id, status_id)


@routes.add("POST", f"{STATUS}/unmute", "Unmute the conversation of a direct status", scope="write:mutes")
async def unmute_thread(caller: Caller, request: Request, status_id: int) -> Response:
    target = await _target(caller, request, status_id)
    if not target.direct:
        return await _written(caller, request, target)
    await messages.arrange(caller, target.direct.listed.id, muted=False)
    return await _written_message(caller, request, target.direct.listed.id, status_id)


# --- scheduled statuses --------------------------------------------------------------------------------
def _scheduled(node: Node, request: Request, post_id: int) -> Response:
    with node.database.read() as rows:
        planned = scheduled_status(rendering_for(node, rows, request), post_id)
    if planned is None:
        raise no_status(post_id)
    return render(planned)


@routes.add("GET", SCHEDULED, "A scheduled status", scope="read:statuses")
def scheduled(node: Node, request: Request, post_id: int) -> Response:
    return _scheduled(node, request, post_id)


@routes.add("PUT", SCHEDULED, "Change a scheduled status or its time", scope=WRITE, publishes=True)
async def reschedule(caller: Caller, request: Request, parameters: ScheduledChange, post_id: int) -> Response:
    _scheduled(caller.node, request, post_id)
    if parameters.in_reply_to_id:
        raise not_offered("A scheduled status cannot become a reply. Delete it and write the reply instead.")
    at_ms = posting.time_given(parameters.scheduled_at) if parameters.scheduled_at else None
    if parameters == ScheduledChange(scheduled_at=parameters.scheduled_at):
        await actions.edit_post(caller, post_id, choices=Choices(publish_at_ms=at_ms))
    else:
        await posting.edit(caller, Target(post_id), parameters, base_of(caller.node, request), at_ms)
    await caller.node.database.require_visible(caller.home)
    return _scheduled(caller.node, request, post_id)


@routes.add("DELETE", SCHEDULED, "Delete a scheduled status for good", scope=WRITE)
async def unschedule(caller: Caller, request: Request, parameters: Deletion, post_id: int) -> Response:
    """Apps edit a scheduled status by deleting it and scheduling its media again."""
    _scheduled(caller.node, request, post_id)
    await actions.delete_post(caller, post_id, keeps_media=_keeps_media(caller, parameters))
    return render({})
