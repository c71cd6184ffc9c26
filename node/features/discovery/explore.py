"""Chooses photos and people for Explore that a viewer does not follow yet, each with a reason; pure.

The candidates are posts that people liked whom the viewer follows, posts with followed hashtags, popular ones
and new ones. So somebody who follows nobody yet sees popular and new photos. Each author appears once before
anybody appears twice. Posts and people are suggested to a viewer at most SEEN_MAX times.

Ranking needs only the viewer's `Circle` and the `Candidates` that all viewers share. Access follows
`node/social/visibility.py`, and is checked for the posts and people of one page.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence, Sized
from functools import partial
from itertools import chain, islice
from math import log2
from typing import Final, NamedTuple

from cluster.row_cache.exactness import exactness
from cluster.row_cache.read_ahead import first_rows
from node.features.discovery import followed_tag_commands, reader_commands
from node.features.discovery.closeness import authors_of, closest
from node.features.discovery.reader_commands import mark, times_shown
from node.features.discovery.reputation import DAY_MS
from node.features.discovery.trending import Trending, unsuggested_hashtags
from node.features.follows import following_index
from node.features.posts.reads import visible_users
from node.runtime.derived_values import DerivedValues
from node.social import grids, people
from node.social.keys import BlockKey, FollowingKey, FollowingPackKey, LikeGivenKey, PostKey, UserKey
from node.social.post_states import is_for_readers
from node.social.records import (
    BLOCKS,
    FOLLOWING,
    FOLLOWING_PACKS,
    LIKE_LIST,
    LIKES_GIVEN,
    MUTES,
    POSTS,
    USERS,
    Post,
)
from node.social.visibility import (
    ANY_MEMBER,
    NOBODY,
    find_posts,
    hidden_between,
    is_remote,
    is_retired,
    remote_among,
)
from storage.keys import after
from storage.rows import Reader

POSTS_MAX: Final = 96  # four pages; a cursor has 1 KB for them
POSTS_SPARE: Final = 3  # that are checked with those of a page, in case some are hidden
PEOPLE_MAX: Final = 12
PHOTOS_MAX: Final = 3  # of a person …
PHOTOS_READ: Final = 9  # … among the newest posts
SEEN_MAX: Final = 3
FRIENDS_READ: Final = 60  # people whom the viewer follows, the closest ones first, whose likes …
LIKES_READ: Final = 15  # … of the newest posts are read
LIKERS_READ: Final = 200  # the newest likes of a post, in which friends are counted
CANDIDATES_MAX: Final = 400  # posts and people that are compared
AUTHORS_READ: Final = 160  # the best candidates, which usually have POSTS_MAX different authors
NEW_MS: Final = 30 * DAY_MS  # how long an account is new here
POPULAR_HALF: Final = 5.0
_POINTS_FOR_FRIENDS: Final = [log2(1 + count) for count in range(FRIENDS_READ + 1)]  # who follow a person
_ENTRY_BYTES: Final = 120  # of a like or a photo in a cached value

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


class Candidates(NamedTuple):
    """The popular and new posts and their authors, which are the same for all viewers."""

    points: dict[int, float]  # by post
    authors: dict[int, int]  # by post
    periods: dict[int, str]  # by post: the shortest one in which it is popular
    popular_people: dict[int, tuple[str, float]]  # the period, and the gain of their best post in it
    newest_people: list[int]  # the authors of the newest posts


class RankedPeople(NamedTuple):
    users: list[int]  # the best first
    friends: Counter[int]  # how many of the viewer's friends follow each


class Friend(NamedTuple):
    """The likes and follows that an account contributes to the suggestions for its followers."""

    is_active: bool
    likes: list[tuple[int, int]]  # posts, and when the account liked them
    pack: bytes  # the first one of the authors that it follows


class Circle(NamedTuple):
    """The people and hashtags that a viewer follows."""

    viewer: int
    followed: frozenset[int]
    friends: Mapping[int, Friend]  # the closest of the followed people, without hidden and muted ones
    muted: frozenset[int]
    has_requests: bool  # to follow somebody
    hashtags: Sequence[str]
    seen: Mapping[bytes, int]  # how often it was shown, by mark

    def excludes(self, user: int) -> bool:
        return user == self.viewer or user in self.followed or user in self.muted


def candidates_of(trending: Trending) -> Candidates:
    points: dict[int, float] = defaultdict(float)
    authors = dict(trending.newest)
    popular: dict[int, tuple[str, float]] = {}
    for for_post, for_author, period in ((2.0, 3.0, "week"), (1.5, 2.0, "month"), (1.0, 1.0, "year")):
        for trend in trending.posts[period]:  # the most popular first
            share = trend.popularity / (trend.popularity + POPULAR_HALF)
            points[trend.post] += 0.5 + for_post * share
            authors[trend.post] = trend.author
            popular.setdefault(trend.author, (period, for_author * share))
    for place, (post, _) in enumerate(trending.newest):
        points[post] += 1 - place / len(trending.newest)
    periods = {
        trend.post: period for period, trends in reversed([*trending.posts.items()]) for trend in trends
    }
    newest = list(dict.fromkeys(author for _, author in trending.newest))
    return Candidates(dict(points), authors, periods, popular, newest)


# --- the viewer ----------------------------------------------------------------------------------------
def circle_of(rows: Reader, shared: DerivedValues, viewer: int, now_ms: int) -> Circle:
    if viewer == NOBODY:
        return Circle(viewer, frozenset(), {}, frozenset(), False, (), {})
    followed = following_index.read(rows, viewer)
    known = frozenset(followed)
    muted = frozenset(key.other for key, _ in MUTES.scan(rows, viewer))
    has_requests = people.counts(rows, viewer).requested > 0
    hashtags = followed_tag_commands.read(rows, viewer)
    seen = times_shown(reader_commands.read(rows, viewer))
    if len(followed) > FRIENDS_READ:
        close = [closeness.author for closeness in closest(rows, viewer, now_ms) if closeness.author in known]
        followed = [] if exactness.is_guess else list(dict.fromkeys((*close, *followed)))[:FRIENDS_READ]
    friends = _friends(rows, shared, viewer, [user for user in followed if user not in muted])
    return Circle(viewer, known, friends, muted, has_requests, hashtags, seen)


def _friends(rows: Reader, shared: DerivedValues, viewer: int, users: Sequence[int]) -> dict[int, Friend]:
    friends = {
        user: shared.get(rows, ("friend", user), partial(_friend, user), size=_size_of_friend)
        for user in users
    }
    blocked = {key.user for key in BLOCKS.get_many(rows, [BlockKey(user, viewer) for user in users])}
    return {user: friend for user, friend in friends.items() if friend.is_active and user not in blocked}


def _friend(user: int, rows: Reader) -> Friend:
    account = USERS.get(rows, UserKey(user))
    # Decoding whole keys would take half of the time.
    prefix, decode = LikeGivenKey.prefix(user), LIKES_GIVEN.codec.decode
    likes = islice(rows.scan(prefix, after(prefix), reverse=True), LIKES_READ)
    return Friend(
        is_active=account is not None and account.state == "active",
        likes=[(int.from_bytes(key[-8:], "big"), decode(key, like).since_ms) for key, like in likes],
        pack=FOLLOWING_PACKS.get(rows, FollowingPackKey(user, 0)) or b"",
    )


def _size_of_friend(friend: Friend) -> int:
    return _ENTRY_BYTES * len(friend.likes) + len(friend.pack)


def _requested(rows: Reader, circle: Circle, users: Iterable[int]) -> set[int]:
    """Return those of the users whom the viewer has asked to follow."""
    if not circle.has_requests:
        return set()
    edges = FOLLOWING.get_many(rows, [FollowingKey(circle.viewer, user) for user in users])
    return {key.author for key, edge in edges.items() if not edge.granted}


# --- posts ---------------------------------------------------------------------------------------------
def rank_posts(circle: Circle, candidates: Candidates, tagged: Iterable[int], now_ms: int) -> list[int]:
    """Return posts for the viewer, the best first, visible or not. `tagged` are posts with followed
    hashtags."""
    points, since_ms = dict(candidates.points), now_ms - NEW_MS
    liked = [post for friend in circle.friends.values() for post, at_ms in friend.likes if at_ms > since_ms]
    for post, count in Counter(liked).items():
        points[post] = points.get(post, 0.0) + (2 + log2(count))
    for post in tagged:
        points[post] = points.get(post, 0.0) + 2
    seen = circle.seen
    for post in list(points) if seen else ():
        if times := seen.get(mark(post), 0):
            points[post] /= 1 + 2 * times
            if times >= SEEN_MAX:
                del points[post]
    return sorted(sorted(points, reverse=True), key=points.__getitem__, reverse=True)[:CANDIDATES_MAX]


def varied(rows: Reader, circle: Circle, candidates: Candidates, ranked: Sequence[int]) -> Iterator[int]:
    """Yield first one post of each author whom the circle does not exclude, then a second one."""
    seconds: dict[int, int] = {}  # by author
    firsts: set[int] = set()
    for batch in ranked[:AUTHORS_READ], ranked[AUTHORS_READ:]:
        authors = authors_of(rows, {post for post in batch if post not in candidates.authors})
        for post in batch:
            author = authors.get(post) or candidates.authors.get(post)
            if author is None or circle.excludes(author):
                continue
            if author in firsts:
                seconds.setdefault(author, post)
            else:
                firsts.add(author)
                yield post
        if exactness.is_guess:
            break
    yield from seconds.values()


def choose_posts(
    rows: Reader, circle: Circle, ordered: Iterable[int], limit: int
) -> tuple[dict[int, Post], list[int]]:
    """Return the first `limit` of these posts that may be suggested, and the ids for further pages. Only the
    first of those ids has been checked."""
    further = iter(ordered)
    waiting = chain(list(islice(further, POSTS_MAX + POSTS_SPARE)), further)  # reads their authors at once
    limit, unwanted = min(limit, POSTS_MAX), unsuggested_hashtags(rows)
    chosen: dict[int, Post] = {}
    size = limit + 1 + POSTS_SPARE
    while len(chosen) <= limit and (batch := list(islice(waiting, size))):
        posts = find_posts(rows, batch, circle.viewer)
        authors = {post.author for post in posts.values()}
        hidden = circle.muted | _requested(rows, circle, authors) | remote_among(rows, authors)
        if exactness.is_guess:  # the caller goes on with all of them, so that one round fetches their rows
            return {key.post: post for key, post in POSTS.get_many(rows, map(PostKey, batch)).items()}, []
        for post_id in batch:
            post = posts.get(post_id)
            if is_for_readers(post) and post.author not in hidden and unwanted.isdisjoint(post.hashtags):
                chosen[post_id] = post
        size *= 2
    rest = islice(chain(list(chosen)[limit:], waiting), POSTS_MAX - limit)
    return dict(islice(chosen.items(), limit)), list(rest)


def reasons_of(
    rows: Reader,
    shared: DerivedValues,
    circle: Circle,
    candidates: Candidates,
    posts: Mapping[int, Post],
    now_ms: int,
) -> dict[int, Reason]:
    """Return the reasons for which Explore shows visible posts."""
    likers = {
        post: circle.followed & shared.get(rows, ("likers", post), partial(_likers, post), size=_size_of)
        for post in (posts if circle.followed else ())
    }
    unchecked = {user for users in likers.values() for user in users if user not in circle.friends}
    hidden = unchecked - visible_users(rows, circle.viewer, unchecked)

    def reason(post_id: int, post: Post) -> Reason:
        if friends := likers.get(post_id, frozenset()) - hidden:
            return Reason(FRIENDS, friends=len(friends))
        for hashtag in post.hashtags:
            if hashtag in circle.hashtags:
                return Reason(HASHTAG, hashtag=hashtag)
        if period := candidates.periods.get(post_id):
            return Reason(POPULAR, period=period)
        return _of_author(rows, post.author, now_ms)

    return {post_id: reason(post_id, post) for post_id, post in posts.items()}


def _likers(post: int, rows: Reader) -> frozenset[int]:
    return frozenset(end.user for _, end in first_rows(LIKE_LIST.scan(rows, post), LIKERS_READ))


def _size_of(entries: Sized) -> int:
    return _ENTRY_BYTES * len(entries)


def _of_author(rows: Reader, author: int, now_ms: int) -> Reason:
    account = USERS.get(rows, UserKey(author))
    return Reason(NEWCOMER if account is not None and account.created_ms > now_ms - NEW_MS else RECENT)


# --- people --------------------------------------------------------------------------------------------
def rank_people(circle: Circle, candidates: Candidates) -> RankedPeople:
    """Return people for the viewer, visible or not."""
    friends = Counter(following_index.unpack(b"".join(friend.pack for friend in circle.friends.values())))
    newest = candidates.newest_people
    points = {author: 1 - place / len(newest) for place, author in enumerate(newest)}
    points.update(zip(friends, map(_POINTS_FOR_FRIENDS.__getitem__, friends.values()), strict=True))
    for author, (_, gain) in candidates.popular_people.items():
        points[author] = friends.get(author, 0) + 0.5 + gain
    ranked: Iterable[int] = sorted(sorted(points), key=points.__getitem__, reverse=True)
    # Somebody who follows nobody yet needs suggestions, even if they are the same again.
    if circle.followed and circle.seen:
        ranked = (user for user in ranked if circle.seen.get(mark(user), 0) < SEEN_MAX)
    return RankedPeople(list(islice(ranked, CANDIDATES_MAX)), friends)


def choose_people(
    rows: Reader,
    shared: DerivedValues,
    circle: Circle,
    candidates: Candidates,
    ranked: RankedPeople,
    now_ms: int,
) -> list[Suggestion]:
    """Return the first of the ranked people who may be suggested, with photos that everybody may see."""
    unwanted = unsuggested_hashtags(rows)
    stranger = NOBODY if circle.viewer == NOBODY else ANY_MEMBER
    chosen: list[Suggestion] = []
    guessed: list[Suggestion] = []  # the caller goes on with them, so that one round fetches their rows
    for user in ranked.users:
        if circle.excludes(user):
            continue
        if hidden_between(rows, user, circle.viewer) or _requested(rows, circle, [user]):
            continue
        guesses = exactness.guesses
        public = shared.get(rows, ("photos", user, stranger), partial(_photos, user, stranger), size=_size_of)
        photos = [post for post, hashtags in public if unwanted.isdisjoint(hashtags)][:PHOTOS_MAX]
        if not photos and exactness.guesses == guesses:
            continue
        if friends := ranked.friends[user]:
            reason = Reason(FRIENDS, friends=friends)
        elif user in candidates.popular_people:
            reason = Reason(POPULAR, period=candidates.popular_people[user][0])
        else:
            reason = _of_author(rows, user, now_ms)
        (chosen if photos else guessed).append(Suggestion(user, reason, photos))
        if len(chosen) == PEOPLE_MAX or len(chosen) + len(guessed) == 2 * PEOPLE_MAX:
            break
    return chosen + guessed


def _photos(user: int, stranger: int, rows: Reader) -> list[tuple[int, tuple[str, ...]]]:
    """Return the newest posts of a local account that are public and not sensitive, with their hashtags."""
    account = USERS.get(rows, UserKey(user))
    if account is not None and (is_remote(account) or is_retired(account)):
        return []
    newest = [post for _, post in islice(grids.profile_places(rows, user, grids.TOP, own=False), PHOTOS_READ)]
    posts = find_posts(rows, newest, stranger)
    return [
        (post_id, post.hashtags)
        for post_id in newest
        if (post := posts.get(post_id)) and not (post.more and post.more.sensitive)
    ]
