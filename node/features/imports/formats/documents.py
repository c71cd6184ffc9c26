"""The formats that can be imported: which documents of an archive have posts, and how to read them.

Clients open the archive. They look for the documents in DOCUMENTS, send the items of the named lists in
batches, and get posts with the paths of their files. So the node never unpacks anything, and a new format
needs no new client.
"""

import re
from collections.abc import Callable, Iterator
from typing import Any, Final

import msgspec

from node.features.archives.documents import SOURCE
from node.features.imports.formats import activity_streams, heliograph, instagram, instagram_html, pixelfed
from node.features.imports.formats.planned import Planned

Read = Callable[[str, list[Any]], Iterator[Planned]]  # (path of the document, items)


LIST: Final = ""
ITEM_BYTES_MAX: Final = 500_000  # with `wanted` fields; a request may have twice as many
OBJECT: Final = "."


class Document(msgspec.Struct, frozen=True):
    """A document, by a pattern for its path that JavaScript understands, too."""

    pattern: str
    # The name of the list with the items. LIST: the document is the list; OBJECT: it is the only item. Of a
    # text file, the items are its lines.
    list: str
    is_text: bool = False
    unused: tuple[str, ...] = ()  # long fields of the items, which need not be sent
    # Those of `unused` that should be sent nevertheless, unless the item would be larger than ITEM_BYTES_MAX.
    wanted: tuple[str, ...] = ()
    # A document that has one of these fields is itself the only item of the list. Older clients only know
    # `single`.
    single: str = ""
    singles: tuple[str, ...] = ()
    # Items with this field stand for the items of that list.
    within: str = ""
    # The beginnings of the items of a text file, if these are not its lines.
    separator: str = ""
    privacy_of: str = ""  # the document should say whether the account in this network was private

    def fits(self, path: str) -> bool:
        """Return whether this may be the document at this path."""
        return re.search(self.pattern, path) is not None


# The words by which lists of accounts are found: networks, browsers and people name such files in many ways.
_FOLLOWS: Final = "follow(ing|s|ed)"
_BLOCKS: Final = "(domain|instance|server)?block"
_MUTES: Final = "mut(e|ing)"


def _list_named(words: str, unless: str = "") -> Document:
    """Return a list whose name has one of these words, and not the whole word `unless`. The first word of any
    list decides, because a server's name may follow. The patterns have no flag that ignores case."""
    start = r"(^|/)(?!\.)" + (f"(?!([^/]*[-_ .])?({unless})[-_ .])" if unless else "")
    other_words = f"((?!{_FOLLOWS}|{_BLOCKS}|{_MUTES})[^-_ ./]*[-_ .])*"
    pattern = rf"{start}{other_words}({words})[^/]*\.(csv|tsv|txt)$"
    return Document(re.sub("[a-z]", lambda letter: f"[{letter[0]}{letter[0].upper()}]", pattern), LIST, True)


# At the top if somebody packed or chose only these files.
_INSTAGRAM: Final = (
    r"(^|(^|/)(content|media)/)"
    r"(posts|reels|stories|archived_posts|igtv_videos|other_content)(_[0-9]+)?\.json$"
)
_INSTAGRAM_HTML: Final = (  # not posts.html, which describes the same posts again
    r"(^|(^|/)(content|media)/)(posts_[0-9]+|(reels|stories|archived_posts|igtv_videos)(_[0-9]+)?)\.html$"
)
# The file of this name in `threads` describes another account.
_INSTAGRAM_PROFILE: Final = r"^(?!(.*/)?threads/[^/]*$)(.*/)?personal_information"
_OLD_INSTAGRAM: Final = r"(^|/)media\.json$"
_SETTINGS: Final = r"(^|/)data/(settings|account|reading|(account|tag|message)_settings)\.json$"
ALBUM_DOCUMENT: Final = Document(r"(^|/)data/albums\.json$", LIST)

READERS: Final[dict[Document, Read]] = {
    Document(r"(^|/)heliograph\.json$", OBJECT, privacy_of=SOURCE): heliograph.index,
    Document(
        r"(^|/)posts/[0-9]{4,}\.json$", "posts", unused=("comments",), wanted=("comments",)
    ): heliograph.posts,
    Document(r"(^|/)data/following\.json$", LIST): heliograph.following,
    Document(_SETTINGS, LIST): heliograph.account_settings,
    Document(r"(^|/)data/blocks\.json$", LIST): heliograph.blocks,
    Document(r"(^|/)data/muted\.json$", LIST): heliograph.mutes,
    Document(r"(^|/)data/hashtags\.json$", LIST): heliograph.hashtags,
    Document(r"(^|/)data/post_switches\.json$", LIST): heliograph.switches,
    Document(r"(^|/)data/contest_entries\.json$", LIST): heliograph.entries,
    Document(r"(^|/)data/pinned\.json$", LIST): heliograph.pins,
    ALBUM_DOCUMENT: heliograph.albums,
    Document(r"(^|/)data/highlights\.json$", LIST): heliograph.highlights,
    Document(r"(^|/)data/trash\.json$", LIST, unused=("post", "album", "places")): heliograph.trash,
    Document(_INSTAGRAM, LIST, single="label_values", singles=("label_values", "media")): instagram.posts,
    Document(_INSTAGRAM_HTML, LIST, is_text=True, separator=instagram_html.BOX): instagram_html.posts,
    Document(_INSTAGRAM, "ig_reels_media"): instagram.posts,
    Document(_INSTAGRAM, "ig_stories"): instagram.posts,
    Document(_INSTAGRAM, "ig_archived_post_media"): instagram.posts,
    Document(_INSTAGRAM, "ig_igtv_media"): instagram.posts,
    Document(_INSTAGRAM, "ig_other_media"): instagram.posts,
    Document(rf"{_INSTAGRAM_PROFILE}\.json$", "profile_user", privacy_of=instagram.SOURCE): instagram.profile,
    Document(
        rf"{_INSTAGRAM_PROFILE}\.html$", LIST, is_text=True, separator="<tr", privacy_of=instagram.SOURCE
    ): instagram_html.privacy,
    Document(r"(^|/)profile_photos\.json$", "ig_profile_picture"): instagram.profile_photos,
    Document(_OLD_INSTAGRAM, "photos"): instagram.old_media,
    Document(_OLD_INSTAGRAM, "videos"): instagram.old_media,
    Document(_OLD_INSTAGRAM, "stories"): instagram.old_stories,
    Document(_OLD_INSTAGRAM, "profile"): instagram.old_picture,
    Document(r"(^|/)profile\.json$", OBJECT, privacy_of=instagram.SOURCE): instagram.old_profile,
    Document(r"(^|/)connections\.json$", OBJECT): instagram.old_following,
    Document(r"(^|/)following(_[0-9]+)?\.json$", "relationships_following"): instagram.following,
    Document(r"(^|/)blocked_(accounts|profiles)\.json$", "relationships_blocked_users"): instagram.blocks,
    Document(r"(^|/)outbox[^/]*\.json$", "orderedItems"): activity_streams.outbox,
    Document(r"(^|/)outbox[^/]*\.json$", "items"): activity_streams.outbox,
    Document(r"(^|/)outbox[^/]*\.json$", "data"): activity_streams.outbox,
    Document(r"(^|/)actor\.json$", OBJECT, privacy_of=activity_streams.SOURCE): activity_streams.actor,
    _list_named(_FOLLOWS, unless="(hash)?tags?"): activity_streams.follows,
    _list_named(_BLOCKS): activity_streams.blocks,
    _list_named(_MUTES): activity_streams.mutes,
    Document(
        r"(^|/)(pixelfed|api)-statuses[^/]*\.json$", LIST, singles=("data",), within="data"
    ): pixelfed.statuses,
    Document(r"(^|/)account\.json$", OBJECT, privacy_of=activity_streams.SOURCE): pixelfed.account,
    Document(r"(^|/)pixelfed-following[^/]*\.json$", LIST): pixelfed.following,
}
DOCUMENTS: Final = tuple(READERS)
# For the documents with `privacy_of`: whether an item says beyond doubt if the account was private.
STATES_PRIVACY: Final[dict[Read, Callable[[Any], bool]]] = {
    heliograph.index: heliograph.states_privacy,
    instagram.profile: instagram.states_privacy,
    instagram.old_profile: instagram.old_states_privacy,
    instagram_html.privacy: instagram_html.states_privacy,
    activity_streams.actor: activity_streams.states_privacy,
    pixelfed.account: pixelfed.states_privacy,
}

# Services whose archives cannot be imported, with a pattern for a path in them: clients name the service.
OTHER_SERVICES: Final = {
    "Flickr": r"(^|/)(photo_[0-9]+\.json|account_profile\.json|[^/]*_[0-9]+_o\.\w+)$",
    "Google Takeout": r"(^|/)Takeout/|\.supplemental-metadata\.json$",
    "Facebook": r"(^|/)(your_facebook_activity|your_activity_across_facebook)/|(^|/)your_posts[^/]*$",
    "X (Twitter)": r"(^|/)data/tweets?\.js$",
    "TikTok": r"(^|/)user_data(_tiktok)?\.json$",
    "Snapchat": r"(^|/)memories_history\.(json|html)$",
    "iCloud": r"(^|/)Photo Details[^/]*\.csv$",
}
