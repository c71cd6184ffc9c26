"""Invariants of the social state after a simulated history, compared with the responses that clients got.

No acknowledged write is lost; names and profiles are linearizable; every message between partitions took
effect once, so that both ends of each edge agree and counts match rows; feeds contain all posts.
"""

from collections.abc import Iterator
from typing import Any, Final

from cluster.simulation.linearizability import ILLEGAL, NEVER, Operation, is_linearizable
from node.features.feeds.merge import Merge, Timelines, authors_in, pack_keys
from node.features.moderation import case_commands, report_commands
from node.operations.maintenance import check_rows
from node.simulation.ledger import Ledger
from node.simulation.message_invariants import messages
from node.simulation.notification_traffic import check_notifications
from node.simulation.story_traffic import check_stories
from node.simulation.trash_traffic import check_trash
from node.social.keys import (
    CommentKey,
    CountsKey,
    FollowerKey,
    LikeKey,
    PostKey,
    UserKey,
)
from node.social.post_states import is_for_readers
from node.social.records import (
    COMMENTS,
    COUNTS,
    FOLLOWERS,
    FOLLOWING,
    LIKES,
    NAMES,
    POSTS,
    TIMELINES,
    USERS,
)
from storage.ids import partition_of
from storage.rows import Reader

Broken = Iterator[tuple[str, str]]
FEED_MAX: Final = 100_000  # more posts than any history has
CASES_MAX: Final = 100_000  # more cases, too
RESTING: Final = "resting"


def broken(ledger: Ledger, rows: Reader, partitions: int) -> Broken:
    yield from _names(ledger)
    yield from _acknowledged(ledger, rows)
    yield from _edges(ledger, rows)
    yield from _rows_agree(ledger, rows)
    yield from _feeds(ledger, rows)
    yield from _names_agree(rows, partitions)
    yield from _cases(ledger, rows)
    yield from messages(ledger, rows)
    yield from check_stories(ledger, rows)
    yield from check_trash(ledger, rows)
    yield from check_notifications(ledger, rows)


# --- linearizability ---------------------------------------------------------------------------------------
def name_model(state: Any, operation: Operation) -> Any:
    """Return the state of a name. None: free. An int: a user's id. A tuple: a user known only by the
    operation. RESTING: for good."""
    kind = operation.what[0]
    answered = operation.ended != NEVER
    if kind == "claim":
        if state is None:
            if not answered:
                return ("somebody", operation.begun)
            return operation.result if operation.result else ILLEGAL
        return state if not answered or not operation.result else ILLEGAL
    if kind == "release":
        return RESTING if state in (operation.what[1], RESTING) else ILLEGAL
    if isinstance(state, tuple):
        return operation.result or ILLEGAL
    return state if operation.result == (state if isinstance(state, int) else 0) else ILLEGAL


def profile_model(state: Any, operation: Operation) -> Any:
    if operation.what[0] == "write":
        return operation.what[1]
    return state if operation.result == state else ILLEGAL


def _names(ledger: Ledger) -> Broken:
    for name, history in ledger.names.items():
        if not is_linearizable(_told(history), None, name_model):
            yield "linearizable names", f"{name}: {sorted(history)}"
    for user, history in ledger.profiles.items():
        if not is_linearizable(_told(history), ledger.people[user].name, profile_model):
            yield "linearizable reads", f"profile of {user}: {sorted(history)}"


def _told(history: list[Operation]) -> list[Operation]:
    """Return the history without unanswered reads, which prove nothing."""
    return [operation for operation in history if operation.ended != NEVER or operation.what[0] != "read"]


# --- nothing acknowledged is lost --------------------------------------------------------------------------
def _acknowledged(ledger: Ledger, rows: Reader) -> Broken:
    law = "nothing acknowledged is lost"
    for user, person in ledger.people.items():
        account = USERS.get(rows, UserKey(user))
        if not person.gone and (account is None or account.username != person.name):
            yield law, f"the account {person.name}, {user}"
    for post, author in ledger.posts.items():
        kept = POSTS.get(rows, PostKey(post))
        if kept is None and not (ledger.may_be_deleted(post) or ledger.people[author].gone):
            yield law, f"post {post} of {author}"
    for comment, (post, author, text) in ledger.comments.items():
        if comment in ledger.deleted or ledger.may_be_deleted(post) or _gone(ledger, author, post):
            continue
        row = COMMENTS.get(rows, CommentKey(post, comment))
        if row is None or (row.author, row.text) != (author, text):
            yield law, f"comment {comment} on {post}: {row}"


def _gone(ledger: Ledger, user: int, post: int) -> bool:
    author = ledger.posts.get(post)
    return ledger.people[user].gone or (author is not None and ledger.people[author].gone)


def _edges(ledger: Ledger, rows: Reader) -> Broken:
    law = "nothing acknowledged is lost"
    for (author, viewer), is_following in ledger.follows.items():
        if is_following is None or ledger.people[author].gone or ledger.people[viewer].gone:
            continue
        if FOLLOWERS.has(rows, FollowerKey(author, viewer)) != is_following:
            yield law, f"follow of {author} by {viewer}: should be {is_following}"
    for (post, viewer), is_following in ledger.likes.items():
        if is_following is None or ledger.may_be_deleted(post) or _gone(ledger, viewer, post):
            continue
        if LIKES.has(rows, LikeKey(post, viewer)) != is_following:
            yield law, f"like of {post} by {viewer}: should be {is_following}"


# --- messages took effect exactly once ---------------------------------------------------------------------
def _rows_agree(ledger: Ledger, rows: Reader) -> Broken:
    """Check that counts match rows and that both ends of each edge agree. Deleted users and posts must have
    no rows."""
    for user in ledger.people:
        for finding in (*check_rows.check_counts(rows, user), *check_rows.check_ends(rows, user)):
            yield "exactly once", finding
    for post in ledger.posts:
        for finding in (
            *check_rows.check_counts_of_post(rows, post),
            *check_rows.check_ends_of_post(rows, post),
        ):
            yield "exactly once", finding


def _cases(ledger: Ledger, rows: Reader) -> Broken:
    """Check that each report without an answer is open in the queue, and that the queue is counted
    correctly."""
    law = "exactly once"
    open_items: set[int] = set()
    open_cases = case_commands.queue(rows, case_commands.OPEN, None, CASES_MAX)
    if len(open_cases) != case_commands.counts(rows).open:
        yield law, f"{len(open_cases)} cases are open, and {case_commands.counts(rows).open} are counted"
    for case_id, case in open_cases:
        if not COUNTS.has(rows, CountsKey(case.account)):
            yield law, f"case {case_id} is about {case.account}, who was deleted"
        open_items |= {item_id for item_id, item in case_commands.items(rows, case_id) if not item.decision}
    for user in ledger.people:
        for subject, report in report_commands.reports_of(rows, user):
            if not report.answer and subject not in open_items:
                yield law, f"the report of {subject} by {user} has no answer, and is not in the queue"


# --- feeds -------------------------------------------------------------------------------------------------
def _feeds(ledger: Ledger, rows: Reader) -> Broken:
    """Check that every merged feed has each published post of the followed authors, once and in order."""
    law = "complete feeds"
    timelines = Timelines()
    for viewer in ledger.people:
        counts = COUNTS.get(rows, CountsKey(viewer))
        if counts is None:
            continue
        keys = pack_keys(viewer, counts.following)
        packs = rows.get_many(keys)
        authors = authors_in(packs)
        followed = {key.author for key, edge in FOLLOWING.scan(rows, viewer) if edge.granted}
        packed = {int.from_bytes(authors[at : at + 8], "big") for at in range(0, len(authors), 8)}
        if packed != followed:
            yield law, f"{viewer} follows {sorted(followed)}, by packs {sorted(packed)}"
        places = Merge(rows, timelines, authors).take(FEED_MAX)
        merged = [int.from_bytes(place[8:16], "big") for place in places]
        expected = {entry.post for author in followed for _, entry in TIMELINES.scan(rows, author)}
        told = {
            post
            for post, author in ledger.posts.items()
            if author in followed and post not in ledger.deleted and _is_published(rows, post)
        }
        if len(merged) != len(set(merged)) or set(merged) != expected or not told <= expected:
            yield (
                law,
                f"{viewer}: {len(merged)} places, {len(expected)} in timelines, "
                f"lacks {sorted(told - expected)}",
            )
        if places != sorted(places):
            yield law, f"{viewer}: out of order"


def _is_published(rows: Reader, post: int) -> bool:
    return is_for_readers(POSTS.get(rows, PostKey(post)))


def _names_agree(rows: Reader, partitions: int) -> Broken:
    """Check that each name belongs to one account, and that each account has its name."""
    law = "linearizable names"
    for partition in range(partitions):
        for key, name in NAMES.scan(rows, partition):
            if not name.user:
                continue
            account = USERS.get(rows, UserKey(name.user))
            if account is None or account.username != key.name or partition_of(name.user) != partition:
                yield law, f"{key.name} is of {name.user}, who is {account}"
