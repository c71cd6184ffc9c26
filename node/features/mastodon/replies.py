"""Translates replies into comments."""

from typing import Final

from node.features.album_access.reaction_rows import album_of_comment
from node.features.mastodon.entities import Status
from node.features.mastodon.posting import NO_REPLY_MEDIA, NewStatus
from node.features.mastodon.rendering import Rendering
from node.features.mastodon.routes import not_offered
from node.features.mastodon.status_ids import Target
from node.features.posts import actions, preference_commands
from node.features.posts.switch_rows import switches_of
from node.runtime.caller import Caller
from node.runtime.site_settings import OFF
from node.social.audiences import EVERYONE
from node.social.feature_levels import Level
from node.social.people import user_view
from node.social.records import Comment
from node.social.visibility import reply_audience, require_visible_post
from storage.ids import partition_of

BELOW_PUBLIC: Final = (
    "This post is public, so everybody can read a reply to it. "
    "Choose public for your reply, or send a direct message."
)
NOT_UPGRADED: Final = (
    "A reply cannot stay private until all nodes of this site are upgraded. "
    "Choose public, which shows it to those who see the post now or later, or send a direct message."
)


def keeps_unlisted(caller: Caller, visibility: str) -> bool:
    """Return whether a reply or a repost is stored as unlisted. Only other servers would put it into public
    timelines, so the mark can be left out during the upgrade of a site that does not federate."""
    is_unlisted, can_keep = visibility == "unlisted", caller.node.database.level >= Level.VERSION_1_1
    if is_unlisted and not can_keep and caller.node.site.view().federation != OFF:
        raise not_offered("Nothing can be unlisted until all nodes of this site are upgraded. Choose public.")
    return is_unlisted and can_keep


async def reply(caller: Caller, new: NewStatus, target: Target, base: str) -> Status:
    """Create a comment, for the audience of the status that it answers. Like an unlisted reply, it is in no
    timeline."""
    node = caller.node
    if new.media() or new.scheduled_at:
        raise not_offered("Replies cannot be scheduled." if new.scheduled_at else NO_REPLY_MEDIA)
    with node.database.read() as rows:
        if (
            new.local_only
            and node.site.view().federation != OFF
            and not switches_of(rows, target.post).stays_local
        ):
            raise not_offered("A reply goes wherever its post goes, so it cannot stay on this site alone.")
        is_private = user_view(rows, caller.user, caller.user, node.avatar_url).private
        is_usually_private = is_private or preference_commands.read(rows, caller.user).audience
        post = require_visible_post(rows, target.post, caller.user)
        album = album_of_comment(rows, target.post, target.comment)
        audience = album.audience if album else reply_audience(rows, target.post, post, target.comment)
    visibility = new.visibility or ("private" if is_usually_private else "public")
    can_restrict = node.database.level >= Level.VERSION_1_1
    if visibility not in ("public", "unlisted") and not (audience and can_restrict):
        raise not_offered(NOT_UPGRADED if audience else BELOW_PUBLIC)
    added = await actions.add_comment(
        caller,
        target.post,
        new.text,
        target.comment,
        audience=audience if can_restrict and not album else EVERYONE,
        is_unlisted=not audience and keeps_unlisted(caller, visibility),
    )
    await node.database.require_visible(partition_of(target.post))
    with node.database.read() as rows:
        comment = Comment(caller.user, new.text, added.created_ms)
        return Rendering(node, rows, caller.user, base).comment_status(target.post, added.id, comment)
