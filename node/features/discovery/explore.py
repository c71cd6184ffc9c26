"""Chooses photos and people for Explore that a viewer does not follow yet, each with a reason; pure.

The candidates are posts that people liked whom the viewer follows, posts with followed hashtags, popular ones
and new ones. So somebody who follows nobody yet sees popular and new photos. Each author appears once before
anybody appears twice.

Access follows `node/social/visibility.py`. What the viewer has seen SEEN_MAX times does not come again.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from math import log2
from typing import Final, NamedTuple

from cluster.partition.commands import Refused
from cluster.row_cache.exactness import exactness
from node.features.discovery import followed_tag_commands, reader_commands
from node.features.discovery.closeness import authors_of, closest
from node.features.discovery.reader_commands import mark, times_shown
from node.features.discovery.reputation import DAY_MS
from node.features.discovery.trending import Trending, unsuggested_hashtags
from node.features.follows import following_index
from node.features.posts.reads import grid_page, visible_users
from node.social.keys import FollowingKey, UserKey
from node.social.records import FOLLOWING, FOLLOWING_PACKS, LIKE_LIST, LIKES_GIVEN, USERS
from node.social.visibility import NOBODY, find_post, listed, muted, remote_among
from storage.rows import Reader

POSTS_MAX: Final = 96  # four pages; a cursor has 1 KB for them
PEOPLE_MAX: Final = 12
PHOTOS_MAX: Final = 3  # of a person …
PHOTOS_READ: Final = 9  # … among the newest ones
EACH_AUTHOR_MAX: Final = 2
SEEN_MAX: Final = 3
FRIENDS_READ: Final = 60  # people whom the viewer follows, the closest ones first, whose likes …
LIKES_READ: Final = 15  # … of the newest posts are read
LIKERS_READ: Final = 200  # the newest likes of a post, in which friends are counted
CANDIDATES_MAX: Final = 400  # posts and people that are compared
NEW_MS: Final = 30 * DAY_MS  # how long an account is new here
POPULAR_HALF: Final = 5.0

FRIENDS: Final = "friends"  # of the viewer like the post, or follow the person
HASHTAG: Final = "hashtag"
POPULAR: Final = "popular"
NEWCOMER: Final = "newcomer"
RECENT: Final = "recent"


class Reason(NamedTuple):
    type: str
    friends: int = 0
    hashtag: str = ""
    period: str = ""  # in which the post is popular


class Suggestion(NamedTuple):
    user: int
    reason: Reason
    posts: list[int]


class Circle(NamedTuple):
    """The people and hashtags that a viewer follows."""

    viewer: int
    followed: frozenset[int]
    friends: Sequence[int]  # the closest of the followed people
    hashtags: frozenset[str]
    seen: Mapping[bytes, int]  # how often it was shown, by mark


def circle_of(rows: Reader, viewer: int, now_ms: int) -> Circle:
    if viewer == NOBODY:
        return Circle(viewer, frozenset(), (), frozenset(), {})
    followed = following_index.read(rows, viewer)
    known = frozenset(followed)
    close = [closeness.author for closeness in closest(rows, viewer, now_ms) if closeness.author in known]
    friends = list(dict.fromkeys((*close, *followed)))[:FRIENDS_READ]
    seen = visible_users(rows, viewer, set(friends))  # without muted people
    friends = [friend for friend in friends if friend in seen]
    hashtags = frozenset(followed_tag_commands.read(rows, viewer))
    return Circle(viewer, known, friends, hashtags, times_shown(reader_commands.read(rows, viewer)))


# --- posts ---------------------------------------------------------------------------------------------
def choose_posts(
    rows: Reader, circle: Circle, trending: Trending, tagged: Iterable[int], now_ms: int
) -> list[int]:
    """Posts for the viewer, the best first. `tagged` are posts with followed hashtags."""
    points: dict[int, float] = defaultdict(float)
    for post, count in _liked_by_friends(rows, circle.friends, now_ms).items():
        points[post] += 2 + log2(count)
    for post in tagged:
        points[post] += 2
    for factor, period in ((2.0, "week"), (1.5, "month"), (1.0, "year")):
        for trend in trending.posts[period]:
            gain = factor * trend.popularity / (trend.popularity + POPULAR_HALF)
            points[trend.post] += 0.5 + gain
    for place, (post, _) in enumerate(trending.newest):
        points[post] += 1 - place / len(trending.newest)
    seen = circle.seen
    for post in list(points) if seen else ():
        if times := seen.get(mark(post), 0):
            points[post] /= 1 + 2 * times
            if times >= SEEN_MAX:
                del points[post]
    candidates = sorted(points, key=lambda post: (-points[post], -post))[:CANDIDATES_MAX]
    authors = authors_of(rows, set(candidates))
    hidden = _not_suggested(rows, circle, set(authors.values()))
    return list(islice(_visible(rows, circle.viewer, _varied(candidates, authors, hidden)), POSTS_MAX))


def _liked_by_friends(rows: Reader, friends: Iterable[int], now_ms: int) -> Counter[int]:
    """Return how many of these people like each post, of the newest ones that they like."""
    return Counter(
        key.post
        for friend in friends
        for key, like in islice(LIKES_GIVEN.scan(rows, friend, reverse=True), LIKES_READ)
        if like.since_ms > now_ms - NEW_MS
    )


def _not_suggested(rows: Reader, circle: Circle, users: set[int]) -> set[int]:
    """Return those whom the viewer follows already, or asked to, or muted; the viewer, and remote
    accounts."""
    if circle.viewer == NOBODY:
        return set()
    viewer = circle.viewer
    requested = FOLLOWING.get_many(rows, [FollowingKey(viewer, user) for user in users - circle.followed])
    unwanted = muted(rows, viewer, users) | remote_among(rows, users)
    return {viewer, *circle.followed, *unwanted, *(key.author for key in requested)}


def _varied(candidates: Sequence[int], authors: Mapping[int, int], hidden: set[int]) -> Iterator[int]:
    """First one post of each author, then further ones."""
    rounds: list[list[int]] = [[] for _ in range(EACH_AUTHOR_MAX)]
    count: Counter[int] = Counter()
    for post in candidates:
        author = authors.get(post)
        if author is not None and author not in hidden and count[author] < EACH_AUTHOR_MAX:
            rounds[count[author]].append(post)
            count[author] += 1
    for posts in rounds:
        yield from posts


def _visible(rows: Reader, viewer: int, posts: Iterable[int]) -> Iterator[int]:
    unwanted = unsuggested_hashtags(rows)
    for post_id in posts:
        post = find_post(rows, post_id, viewer)
        if post is not None and post.published and unwanted.isdisjoint(post.hashtags):
            yield post_id


def reason_of(rows: Reader, circle: Circle, trending: Trending, post_id: int, now_ms: int) -> Reason:
    """Return the reason for which Explore shows a visible post."""
    if circle.followed:
        likers = islice(LIKE_LIST.scan(rows, post_id), LIKERS_READ)
        friends = {end.user for _, end in likers if end.user in circle.followed}
        if friends and (count := len(visible_users(rows, circle.viewer, friends))):
            return Reason(FRIENDS, friends=count)
    post = find_post(rows, post_id, circle.viewer)
    for hashtag in post.hashtags if post else ():
        if hashtag in circle.hashtags:
            return Reason(HASHTAG, hashtag=hashtag)
    for period, trends in trending.posts.items():
        if any(trend.post == post_id for trend in trends):
            return Reason(POPULAR, period=period)
    return _of_author(rows, post.author if post else NOBODY, now_ms)


def _of_author(rows: Reader, author: int, now_ms: int) -> Reason:
    account = USERS.get(rows, UserKey(author))
    return Reason(NEWCOMER if account is not None and account.created_ms > now_ms - NEW_MS else RECENT)


# --- people --------------------------------------------------------------------------------------------
def suggest_people(
    rows: Reader, circle: Circle, trending: Trending, newest: Sequence[int], now_ms: int
) -> list[Suggestion]:
    """People with some of their photos, the best first. `newest`: authors of the newest posts."""
    friends: Counter[int] = Counter(
        author
        for friend in circle.friends
        for _, pack in islice(FOLLOWING_PACKS.scan(rows, friend), 1)
        for author in following_index.unpack(pack)
    )
    popular: dict[int, str] = {}
    points: dict[int, float] = {author: log2(1 + count) for author, count in friends.items()}
    for factor, period in ((3.0, "week"), (2.0, "month"), (1.0, "year")):
        for trend in trending.posts[period]:
            if popular.setdefault(trend.author, period) == period:
                gain = factor * trend.popularity / (trend.popularity + POPULAR_HALF)
                points[trend.author] = max(points.get(trend.author, 0.0), friends[trend.author] + 0.5 + gain)
    for place, author in enumerate(newest):
        points.setdefault(author, 1 - place / len(newest))
    seen = circle.seen
    if circle.followed:  # somebody who follows nobody yet needs suggestions, even if they are the same again
        points = {user: score for user, score in points.items() if seen.get(mark(user), 0) < SEEN_MAX}
    ranked = sorted(points, key=lambda user: (-points[user], user))[:CANDIDATES_MAX]
    accounts = {key.user: account for key, account in USERS.get_many(rows, map(UserKey, ranked)).items()}
    shown = listed(rows, accounts, circle.viewer) - _not_suggested(rows, circle, set(ranked))
    suggestions, unwanted = [], unsuggested_hashtags(rows)
    guessed = 0
    for user in filter(shown.__contains__, ranked):
        guessed += exactness.is_guess
        if guessed > 2 * PEOPLE_MAX:  # this run only finds out which rows to fetch
            break
        if photos := _photos(rows, circle.viewer, user, unwanted):
            if friends[user]:
                reason = Reason(FRIENDS, friends=friends[user])
            elif user in popular:
                reason = Reason(POPULAR, period=popular[user])
            else:
                reason = _of_author(rows, user, now_ms)
            suggestions.append(Suggestion(user, reason, photos))
            if len(suggestions) == PEOPLE_MAX:
                break
    return suggestions


def _photos(rows: Reader, viewer: int, user: int, unwanted: set[str]) -> list[int]:
    """Return the newest photos of somebody that may be suggested, if the viewer may see them."""
    try:
        grid = grid_page(rows, user, viewer, None, PHOTOS_READ)
    except Refused:  # blocked or private
        return []
    shown = (seen for seen in grid.posts if not (seen.post.more and seen.post.more.sensitive))
    return [seen.id for seen in shown if unwanted.isdisjoint(seen.post.hashtags)][:PHOTOS_MAX]
