"""Translates new and edited statuses into posts, comments and messages. No audience is ever widened."""

from datetime import UTC, datetime
from math import isfinite
from typing import Annotated, Any, Final

import msgspec

from node.features.accounts.mention_reads import names_in
from node.features.comments.actions import edit_comment
from node.features.mastodon.entities import Status
from node.features.mastodon.rendering import Rendering
from node.features.mastodon.routes import not_offered
from node.features.mastodon.status_ids import Target
from node.features.media import actions as media_actions
from node.features.media.edit_commands import own_medium
from node.features.messages import actions as messages
from node.features.messages.reads import Located, photos_of
from node.features.posts import actions, preference_commands
from node.features.posts.choices import ALL_FACTS, ALL_RIGHTS_RESERVED, Choices
from node.features.posts.commands import ALBUM_MAX, CAPTION_MAX
from node.features.posts.field_types import Alt
from node.features.posts.switch_rows import switches_of
from node.features.posts.warning_rows import split_caption, with_warning
from node.http.moments import moment_ms
from node.http.problems import checked_id
from node.runtime.caller import Caller
from node.runtime.remote_lookup import RemoteOrigins, resolve_mentions
from node.runtime.site_settings import OFF
from node.social import audiences, media
from node.social.feature_levels import Level
from node.social.people import rfc3339
from node.social.records import Retracted
from node.social.visibility import require_local, require_own_post
from storage.ids import partition_of

AUDIENCE_OF: Final = {"public": audiences.EVERYONE, "private": audiences.FOLLOWERS, "": None}
NARROWER: Final = {"public": ("unlisted", "private", "direct"), "private": ("direct",)}
FINGERPRINTED: Final = (
    *("status", "spoiler_text", "sensitive", "media_ids", "media_attributes", "poll", "in_reply_to_id"),
    *("visibility", "scheduled_at", "local_only"),
)
PROCESSED_WITHIN_S: Final = 10.0  # for a photo whose focal point is chosen
NO_MEDIA: Final = "A post on this site needs a photo or a video."
NO_DIRECT_COVER: Final = (
    "Photos in direct messages cannot be covered. Remove the warning and the sensitive mark."
)
NO_REPLY_MEDIA: Final = "Replies cannot have photos or videos on this site."

Ids = Annotated[tuple[str, ...], msgspec.Meta(max_length=ALBUM_MAX)]


class MediumTexts(msgspec.Struct, frozen=True):
    id: str = ""
    description: Alt | None = None
    focus: str = ""


class Poll(msgspec.Struct, frozen=True):
    options: tuple[str, ...] = ()


class StatusChange(msgspec.Struct, frozen=True):
    status: str | None = None
    spoiler_text: str | None = None
    sensitive: bool | None = None
    media_ids: Ids | None = None
    media_attributes: Annotated[tuple[MediumTexts, ...], msgspec.Meta(max_length=ALBUM_MAX)] = ()
    poll: Poll | None = None
    visibility: str = ""
    local_only: bool | None = None

    def __post_init__(self) -> None:
        if len(self.text) > CAPTION_MAX:  # apps count each link as 23 characters
            raise not_offered(
                f"The text has {len(self.text)} characters, and may have {CAPTION_MAX}. "
                "Links and the warning count with their whole length."
            )

    def media(self) -> list[int]:
        """Raises Problem, also for a poll."""
        if self.poll is not None and self.poll.options:
            raise not_offered("This site has no polls.")
        return [checked_id("media_ids", text) for text in self.media_ids or ()]

    @property
    def text(self) -> str:
        return with_warning(self.spoiler_text or "", self.status or "")


class NewStatus(StatusChange, frozen=True):
    in_reply_to_id: str = ""
    scheduled_at: str = ""
    quoted_status_id: str = ""
    quote_id: str = ""  # the same, as other servers name it

    def fingerprint(self) -> bytes:
        """Return what identifies a repeated request. Nodes of all versions must agree on these bytes."""
        fields = msgspec.structs.asdict(self) | {
            "media_ids": self.media_ids or (),
            "local_only": bool(self.local_only),
        }
        return msgspec.json.encode({name: fields[name] for name in FINGERPRINTED})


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


async def _describe_uploads(caller: Caller, new: NewStatus) -> None:
    """Some apps describe the media of a redraft only in the new status."""
    for texts in new.media_attributes:
        media_id, focus = checked_id("media_attributes", texts.id), focus_given(texts.focus)
        with caller.node.database.read() as rows:
            alt = own_medium(rows, caller.user, media_id).alt
        if texts.description is not None and texts.description != alt:
            await media_actions.set_alt(caller, media_id, texts.description)
        await change_focus(caller, media_id, focus)


def _narrowest(posts: list[Retracted]) -> Choices:
    """Return choices that grant no more than any of the deleted posts whose media are posted again."""
    if not posts:
        return Choices()
    licenses = {post.license or ALL_RIGHTS_RESERVED for post in posts}
    return Choices(
        audience=audiences.narrowest(*(post.audience for post in posts)),
        stays_local=any(post.stays_local for post in posts),
        license=licenses.pop() if len(licenses) == 1 else ALL_RIGHTS_RESERVED,
        shows=tuple(fact for fact in ALL_FACTS if all(fact in post.shows for post in posts)),
        offers_original=all(post.offers_original for post in posts),
        comments_off=any(post.comments_off for post in posts),
        reposts_off=any(post.reposts_off for post in posts),
    )


def _place_and_date(posts: list[Retracted], audience: str, *, stays_local: bool) -> tuple[str, str]:
    """Return what the deleted posts agree on. Apps do not show it, so it must not reach more people."""
    named = {(post.location, post.date) for post in posts}
    is_wider = any(
        audiences.is_wider(audience, post.audience) or (post.stays_local and not stays_local)
        for post in posts
    )
    return named.pop() if len(named) == 1 and not is_wider else ("", "")


async def publish(caller: Caller, new: NewStatus) -> int:
    """Create a post, which may be scheduled, and return its own id."""
    media_ids, database = new.media(), caller.node.database
    if new.visibility not in AUDIENCE_OF:
        raise not_offered("This site has no unlisted posts. Choose public, or followers only.")
    if not media_ids:
        raise not_offered(NO_MEDIA)
    await media_actions.wait_for_media(caller.node, caller.user, media_ids)
    await database.require_visible(caller.home)
    with database.read() as rows:
        uploads = [media.get(rows, caller.user, media_id) for media_id in media_ids]
        usual = preference_commands.read(rows, caller.user).audience
    if not new.scheduled_at and any(upload and upload.state == media.STORED for upload in uploads):
        raise not_offered("A photo or video is still being processed. Try again in a moment.")
    await _describe_uploads(caller, new)
    retracted = [kept for upload in uploads if upload and (kept := media.retraction_of(upload))]
    earlier = _narrowest(retracted)
    audience = AUDIENCE_OF[new.visibility]
    if new.visibility != "public":  # apps get every narrow audience as `private`, and send that back
        audience = earlier.audience or usual or audience
    stays_local = earlier.stays_local if new.local_only is None else new.local_only
    location, date = _place_and_date(retracted, audience or audiences.EVERYONE, stays_local=bool(stays_local))
    choices = msgspec.structs.replace(
        earlier, audience=audience, date=date or None, warning=new.spoiler_text or "",
        publish_at_ms=time_given(new.scheduled_at) if new.scheduled_at else None,
        is_covered=True if new.sensitive or new.spoiler_text else None, stays_local=stays_local or None,
    )  # fmt: skip
    created = await actions.publish_media(
        caller, media_ids, caption=new.text, location=location, choices=choices
    )
    await database.require_visible(caller.home)
    return created.post


async def send_direct(caller: Caller, new: NewStatus, target: Target | None) -> tuple[int, int]:
    """Send a message to the people whom the text mentions. A reply stays in its conversation, unless it
    mentions only some of the members. Returns the ids of the conversation and of the message."""
    node, content = caller.node, messages.Content(new.text, tuple(new.media()))
    answered = target.direct if target else None
    if new.visibility not in ("", "direct"):
        raise not_offered("A reply to a direct message must be a direct message.")
    if new.scheduled_at:
        raise not_offered("A direct message cannot be scheduled.")
    if new.sensitive and content.photos:
        raise not_offered(NO_DIRECT_COVER)
    await resolve_mentions(caller, new.text)
    with node.database.read() as rows:
        named = dict.fromkeys(node.find_user(rows, name) for name in names_in(new.text))
        others = [user for user in named if user and user != caller.user]
        members = {member.user for member in answered.listed.conversation.members} if answered else set()
        if target and node.database.level >= Level.VERSION_1_1:
            item = answered.id if answered else target.comment or target.post
            if node.get(RemoteOrigins).of_item(rows, item):
                content = content._replace(answers=item)
        if new.local_only:
            require_local(rows, others or members, "sent what stays on this site")
    if not others and (named or not answered):
        raise not_offered("A direct message must mention the people who are to get it. Check their names.")
    if answered and not members.issuperset(others):
        raise not_offered(
            "This reply mentions somebody outside the conversation. Remove the @, or write a new message."
        )
    await _describe_uploads(caller, new)
    if answered and (not others or members == {caller.user, *others}):
        return answered.listed.id, await messages.send_message(caller, answered.listed.id, content)
    return await messages.send_to_users(caller, others, content)


async def edit_direct(caller: Caller, located: Located, change: StatusChange) -> None:
    """Only the text of a message can change; apps send the rest back as it is."""
    with caller.node.database.read() as rows:
        photos = photos_of(rows, located.id, located.message)
    alts = {str(photo): medium.alt for photo, medium in photos.items()}
    focuses = {str(photo): media.focus_of(medium) for photo, medium in photos.items()}
    is_described_anew = any(
        new.description not in (None, alts.get(new.id))
        or focus_given(new.focus) not in (None, focuses.get(new.id))
        for new in change.media_attributes
    )
    if is_described_anew or (change.media() != [*photos] and change.media_ids is not None):
        raise not_offered("Only the text of a direct message can be edited. Delete and redraft it instead.")
    if change.sensitive and photos:
        raise not_offered(NO_DIRECT_COVER)
    text = located.message.text if change.status is None else change.status
    await messages.edit_message(
        caller, located.listed.id, located.id, with_warning(change.spoiler_text or "", text)
    )


async def edit(
    caller: Caller, target: Target, change: StatusChange, base: str, publish_at_ms: int | None = None
) -> Status | None:
    """Change a post, which keeps its audience, or a comment. Returns the comment, which moderators may have
    to read before it can be found again."""
    node, media_ids = caller.node, change.media()
    with node.database.read() as rows:
        rendering = Rendering(node, rows, caller.user, base)
        planned = None if target.comment else scheduled_status(rendering, target.post)
        shown = planned["params"] if planned else msgspec.json.decode(rendering.target(target) or b"{}")
        leaves_site = node.site.view().federation != OFF and not switches_of(rows, target.post).stays_local
    is_narrower = change.visibility in NARROWER.get(shown.get("visibility"), ())
    is_planned_anew = planned and change.visibility not in ("", shown["visibility"])
    if is_narrower or is_planned_anew or (change.local_only and leaves_site):
        raise not_offered("An edit in an app cannot change who sees a status. Delete and redraft it instead.")
    if target.comment:
        if media_ids:
            raise not_offered(NO_REPLY_MEDIA)
        edited, _ = await edit_comment(caller, target.comment, change.text)
        with node.database.read() as rows:
            return Rendering(node, rows, caller.user, base).comment_status(
                target.post, target.comment, edited.comment
            )
    if change.media_ids == ():
        raise not_offered(NO_MEDIA)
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
        choices=Choices(
            is_covered=is_covered if is_covered or was_covered else None, warning=warning,
            publish_at_ms=publish_at_ms,
        ),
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
