"""Names the small rows that a holder sends with a session, an account, a medium, a post, an album, a
contest or a conversation, because pages read them next; pure.

Most of these ranges are empty. Knowing that saves other nodes a round of fetches, also for later readers: an
account without blocks blocks nobody. A missing entry costs only time.
"""

from typing import Final

from cluster.peers.row_messages import Range
from node.features.album_access.rows import AlbumOrderKey, UserAlbumKey
from node.features.contests import rows as contests
from node.features.discovery.followed_tag_commands import FollowedTagKey
from node.features.discovery.reader_commands import ReadingKey
from node.features.feeds.page_builder import LIKES_SCANNED_MAX
from node.features.feeds.repost_commands import RepostsKey
from node.features.posts.comment_mark_rows import CommentLikeGivenKey
from node.features.saved.rows import SavedKey
from node.social import album_uses, keys
from node.social import conversation_rows as talks
from node.social.mentions import PostMentionsKey, ReplyKey
from node.social.records import MEDIA, NAMES, POSTS
from storage.ids import partition_of
from storage.keys import Key, after
from storage.records import RecordDamaged

ROWS_MAX: Final = 16  # of a range
MESSAGES_MAX: Final = 3  # the newest ones, of which lists show one
POSTS_MAX: Final = 3  # of a medium
_OWNER: Final = slice(3, 11)  # of a key: the id of the object
_KIND: Final = 11  # the position of the kind in a key of a family


def neighbours(key: bytes, value: bytes) -> list[Range]:
    """Return the ranges that are sent with this row."""
    owner = int.from_bytes(key[_OWNER], "big")
    try:
        match key[2]:
            case keys.USER_ROWS if key[_KIND] == keys.SessionKey.KIND:
                return _of_reader(owner)
            case keys.USER_ROWS if key[_KIND] == keys.UserKey.KIND:
                return _of_account(owner)
            case keys.USER_ROWS if key[_KIND] == keys.MediaKey.KIND:
                return _of_medium(MEDIA.codec.decode(key, value).posts[:POSTS_MAX])
            case keys.NameKey.KIND:
                user = NAMES.codec.decode(key, value).user
                return [*_of_account(user), _kinds(user, UserAlbumKey)]
            case album_uses.ALBUM_ROWS if key[_KIND] == album_uses.AlbumKey.KIND:
                return [_kinds(owner, AlbumOrderKey)]
            case talks.CONVERSATION_ROWS if key[_KIND] == talks.ConversationKey.KIND:
                return _of_conversation(owner)
            case contests.CONTEST_ROWS if key[_KIND] == contests.ContestKey.KIND:
                return _of_contest(contests.CONTESTS.codec.decode(key, value))
            case contests.CONTEST_ROWS if key[_KIND] == contests.SeasonKey.KIND:
                return _of_host(contests.SEASONS.codec.decode(key, value).organisers)
            case keys.PostKey.KIND:
                return [*_of_post(owner), *_of_account(POSTS.codec.decode(key, value).author)]
    except RecordDamaged:
        return []  # the reader finds the damage, too
    return []


def _of_reader(user: int) -> list[Range]:
    return [
        _kinds(user, keys.FollowRequestListKey),
        _kinds(user, keys.FollowingPackKey),
        _kinds(user, keys.MuteKey),
        _last(user, keys.LikeGivenKey, LIKES_SCANNED_MAX + 1),
        _kinds(user, FollowedTagKey, ReadingKey),
        _kinds(user, talks.MembershipKey, talks.MessagingKey, talks.MEMBERSHIPS_MAX),  # for a computed list
        _kinds(user, talks.LongListKey, talks.ListEntryKey),
        _last(user, SavedKey),
        (CommentLikeGivenKey.prefix(user), after(RepostsKey.prefix(user)), True, ROWS_MAX),  # with the pins
    ]


def _of_account(user: int) -> list[Range]:
    return [_kinds(user, keys.UserKey, keys.CountsKey), _kinds(user, keys.BlockKey, keys.CloseFriendKey)]


def _of_medium(posts: tuple[int, ...]) -> list[Range]:
    return [_kinds(post, kind) for post in posts for kind in (keys.PostKey, album_uses.AlbumUseKey)]


def _of_post(post: int) -> list[Range]:
    """The oldest comments, and all that is stored about the post and its comments, apart from likes."""
    rest, origin = after(ReplyKey.prefix(post)), keys.RemoteObjectKey(partition_of(post), post).encode()
    return [
        _last(post, keys.CommentKey),
        _kinds(post, PostMentionsKey, ReplyKey),
        (rest, rest[:_KIND] + b"\xff", False, ROWS_MAX),
        (origin, origin + b"\0", False, ROWS_MAX),
    ]


def _of_conversation(conversation: int) -> list[Range]:
    return [
        _kinds(conversation, talks.MessageKey, rows_max=MESSAGES_MAX),
        _kinds(conversation, talks.HiddenMessageKey, talks.CoveredMessageKey),
    ]


def _of_contest(contest: contests.Contest) -> list[Range]:
    """Feeds read contests, too, so the long lists of entries and results are left out."""
    return [_kinds(contest.season, contests.SeasonKey), *_of_host(contest.insiders)]


def _of_host(organisers: tuple[int, ...]) -> list[Range]:
    return _of_account(organisers[0]) if organisers else []


def _kinds(owner: int, first: type[Key], last: type[Key] | None = None, rows_max: int = ROWS_MAX) -> Range:
    """Return the owner's rows of one kind, or of all from `first` to `last`."""
    return first.prefix(owner), after((last or first).prefix(owner)), False, rows_max


def _last(owner: int, kind: type[Key], rows_max: int = ROWS_MAX) -> Range:
    """Return the end of one of the owner's lists."""
    return kind.prefix(owner), after(kind.prefix(owner)), True, rows_max
