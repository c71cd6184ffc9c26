"""Translates new and edited statuses into posts, comments and messages. No audience is ever widened."""

from datetime import UTC, datetime
from math import isfinite
from typing import Annotated, Any, Final

import msgspec

from node.features.comments.actions import edit_comment
from node.features.mastodon.attachments import NO_POST, attachment
from node.features.mastodon.entities import Status
from node.features.mastodon.rendering import Rendering
from node.features.mastodon.routes import not_offered
from node.features.mastodon.status_ids import Target
from node.features.media import actions as media_actions
from node.features.media.edit_commands import own_medium
from node.features.messages.actions import Content, send_to_user
from node.features.posts import actions, preference_commands
from node.features.posts.choices import Choices
from node.features.posts.commands import ALBUM_MAX
from node.features.posts.field_types import Alt, Caption
from node.features.posts.warning_rows import split_caption, with_warning
from node.http.moments import moment_ms
from node.http.problems import checked_id
from node.runtime.caller import Caller
from node.runtime.remote_lookup import resolve_mentions
from node.social import audiences, media
from node.social.people import rfc3339
from node.social.visibility import require_own_post
from storage.ids import partition_of, time_of

AUDIENCE_OF: Final = {"public": audiences.EVERYONE, "private": audiences.FOLLOWERS, "": None}
PROCESSED_WITHIN_S: Final = 10.0  # for a photo whose focal point is chosen
NO_REPLY_MEDIA: Final = "Replies cannot have photos or videos on this site."

Ids = Annotated[tuple[str, ...], msgspec.Meta(max_length=ALBUM_MAX)]


class MediumTexts(msgspec.Struct, frozen=True):
    id: str = ""
    description: Alt | None = None
    focus: str = ""


class Poll(msgspec.Struct, frozen=True):
    options: tuple[str, ...] = ()


class StatusChange(msgspec.Struct, frozen=True):
    status: Caption | None = None
    spoiler_text: Caption | None = None
    sensitive: bool | None = None
    media_ids: Ids = ()
    media_attributes: Annotated[tuple[MediumTexts, ...], msgspec.Meta(max_length=ALBUM_MAX)] = ()
    poll: Poll | None = None

    def media(self) -> list[int]:
        """Raises Problem, also for a poll."""
        if self.poll is not None and self.poll.options:
            raise not_offered("This site has no polls.")
        return [checked_id("media_ids", text) for text in self.media_ids]

    @property
    def text(self) -> str:
        return with_warning(self.spoiler_text or "", self.status or "")


class NewStatus(StatusChange, frozen=True):
    in_reply_to_id: str = ""
    visibility: str = ""
    scheduled_at: str = ""
    local_only: bool = False


def time_given(text: str) -> int:
    """Return a time as Unix milliseconds; one without a zone is in UTC."""
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise not_offered("scheduled_at: expected a time such as 2030-01-31T12:00:00Z") from None
    return moment_ms("scheduled_at", moment if moment.tzinfo else moment.replace(tzinfo=UTC))


def focus_given(text: str) -> tuple[int, int] | None:
    """Return a focal point in percent from the left and from the top."""
    if not text:
        return None
    try:
        x, y = (max(-1.0, min(1.0, part)) for part in map(float, text.split(",")) if isfinite(part))
    except ValueError:
        raise not_offered("focus: expected two numbers from -1 to 1, such as 0.5,-0.2") from None
    return round(50 + 50 * x), round(50 - 50 * y)


async def change_focus(caller: Caller, media_id: int, focus: tuple[int, int] | None) -> None:
    """Apps also send a focal point for videos, which have none."""
    if focus is None:
        return
    with caller.node.database.read() as rows:
        medium = own_medium(rows, caller.user, media_id)
    if media.is_photo(medium) and medium.state != media.FAILED and focus != media.focus_of(medium):
        if medium.state != media.READY:
            await media_actions.wait_for_variants(caller.node, media_id, PROCESSED_WITHIN_S)
        await media_actions.set_focus(caller, media_id, focus)


async def publish(caller: Caller, new: NewStatus) -> int:
    """Create a post, which may be scheduled, and return its own id."""
    media_ids, database = new.media(), caller.node.database
    if new.visibility not in AUDIENCE_OF:
        raise not_offered("This site has no unlisted posts. Choose public, or followers only.")
    if not media_ids:
        raise not_offered("A post on this site needs a photo or a video.")
    await media_actions.wait_for_media(caller.node, caller.user, media_ids)
    await database.require_visible(caller.home)
    with database.read() as rows:
        uploads = [media.get(rows, caller.user, media_id) for media_id in media_ids]
        usual = preference_commands.read(rows, caller.user).audience
    if not new.scheduled_at and any(upload and upload.state == media.STORED for upload in uploads):
        raise not_offered("A photo or video is still being processed. Try again in a moment.")
    # Apps get every narrow default as `private`, and send that back.
    audience = usual if usual and new.visibility == "private" else AUDIENCE_OF[new.visibility]
    choices = Choices(
        audience=audience, warning=new.spoiler_text or "",
        publish_at_ms=time_given(new.scheduled_at) if new.scheduled_at else None,
        is_covered=True if new.sensitive or new.spoiler_text else None, stays_local=new.local_only or None,
    )  # fmt: skip
    created = await actions.publish_media(caller, media_ids, caption=new.text, choices=choices)
    await database.require_visible(caller.home)
    return created.post


async def send_direct(caller: Caller, new: NewStatus, base: str) -> Status:
    """Send a message to the one person whom the text mentions."""
    node, photos = caller.node, tuple(new.media())
    await resolve_mentions(caller, new.text)
    others = [user for user in actions.mentioned(node, new.text) if user != caller.user]
    if len(others) != 1 or new.scheduled_at:
        raise not_offered("A direct message must mention exactly one other person, and cannot be scheduled.")
    conversation, message = await send_to_user(caller, others[0], Content(new.text, photos))
    with node.database.read() as rows:
        rendering, url = Rendering(node, rows, caller.user, base), f"{base}/messages/{conversation}"
        uploads = {photo: own_medium(rows, caller.user, photo) for photo in photos}
        attachments = tuple(
            attachment(
                node.signer,
                base,
                NO_POST,
                caller.user,
                media.embedded(photo, row, row.alt),
                media.shown_more(row),
            )
            for photo, row in uploads.items()
            if row.variants
        )
        return Status(
            id=str(message), uri=f"{url}#{message}", url=url, created_at=rfc3339(time_of(message)),
            content=rendering.html(new.text), visibility="direct", mentions=rendering.mentions(new.text),
            media_attachments=attachments, account=msgspec.Raw(rendering.author(caller.user)),
            favourited=False, reblogged=False, bookmarked=False, muted=False,
        )  # fmt: skip


async def edit(caller: Caller, target: Target, change: StatusChange, base: str) -> Status | None:
    """Change a post, which keeps its audience, or a comment. Returns the comment, which moderators may have
    to read before it can be found again."""
    node, media_ids = caller.node, change.media()
    if target.comment:
        if media_ids:
            raise not_offered(NO_REPLY_MEDIA)
        edited, _ = await edit_comment(caller, target.comment, change.text)
        with node.database.read() as rows:
            return Rendering(node, rows, caller.user, base).comment_status(
                target.post, target.comment, edited.comment
            )
    with node.database.read() as rows:
        post = require_own_post(rows, target.post, caller.user)
        warning, text = split_caption(rows, target.post, post)
    warning = warning if change.spoiler_text is None else change.spoiler_text
    was_covered = bool(post.more and post.more.sensitive)
    is_covered = bool(warning) or (was_covered if change.sensitive is None else change.sensitive)
    described = {checked_id("media_attributes", texts.id): texts for texts in change.media_attributes}
    focuses = {media_id: focus_given(texts.focus) for media_id, texts in described.items()}
    await actions.edit_post(
        caller, target.post, caption=with_warning(warning, text if change.status is None else change.status),
        alts={medium: new.description for medium, new in described.items() if new.description is not None},
        media=media_ids or None,
        choices=Choices(is_covered=is_covered if is_covered or was_covered else None, warning=warning),
    )  # fmt: skip
    for media_id, focus in focuses.items():
        await change_focus(caller, media_id, focus)
    await node.database.require_visible(partition_of(target.post))
    return None


def scheduled_status(rendering: Rendering, post_id: int) -> dict[str, Any] | None:
    """Return a scheduled post of the reader."""
    post = rendering.visible_post(post_id)
    if post is None or post.more is None or not post.more.publish_at_ms:
        return None
    warning, text = split_caption(rendering.rows, post_id, post)
    parameters = {
        "text": text, "spoiler_text": warning, "sensitive": post.more.sensitive, "with_rate_limit": False,
        "visibility": "private" if post.more.audience else "public", "application_id": 0,
        "media_ids": [str(entry.media) for entry in post.media],
        **dict.fromkeys(("poll", "language", "in_reply_to_id", "scheduled_at", "idempotency")),
    }  # fmt: skip
    return {
        "id": str(post_id), "scheduled_at": rfc3339(post.more.publish_at_ms), "params": parameters,
        "media_attachments": rendering.attachments(post_id, post, rendering.viewer),
    }  # fmt: skip
