"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.social import records
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import MUTED_BY
from node.social.sections import exclude, is_visible, section, username_of
from node.social.visibility import listed
from storage.rows import Reader


def _is_listed(rows: Reader, other: int, user: int) -> bool:
    """Return whether lists of followers show the other account to the user."""
    account = records.USERS.get(rows, UserKey(other))
    return (
        account is not None and is_visible(rows, other, user) and bool(listed(rows, {other: account}, user))
    )


@section("following", records.FOLLOWING, records.FOLLOWING_LIST, records.FOLLOWING_PACKS, own=True)
def following(rows: Reader, user: int) -> Iterator[Any]:
    for key, edge in records.FOLLOWING.scan(rows, user):
        state = "following" if edge.granted else "requested"
        if is_visible(rows, key.author, user):
            yield {"username": username_of(rows, key.author), "state": state, "since": rfc3339(edge.since_ms)}


@section("followers", records.FOLLOWERS, records.FOLLOWER_LIST, own=True)
def followers(rows: Reader, user: int) -> Iterator[Any]:
    for key, edge in records.FOLLOWERS.scan(rows, user):
        if _is_listed(rows, key.viewer, user):
            yield {"username": username_of(rows, key.viewer), "since": rfc3339(edge.since_ms)}


@section("follow_requests", records.FOLLOW_REQUESTS, records.FOLLOW_REQUEST_LIST, own=True)
def follow_requests(rows: Reader, user: int) -> Iterator[Any]:
    for key, edge in records.FOLLOW_REQUESTS.scan(rows, user):
        if _is_listed(rows, key.viewer, user):
            yield {"username": username_of(rows, key.viewer), "since": rfc3339(edge.since_ms)}


@section("close_friends", records.CLOSE_FRIENDS, own=True)
def close_friends(rows: Reader, user: int) -> Iterator[Any]:
    for key, edge in records.CLOSE_FRIENDS.scan(rows, user):
        if is_visible(rows, key.viewer, user):
            yield {"username": username_of(rows, key.viewer), "since": rfc3339(edge.since_ms)}


@section("muted", records.MUTES, own=True)
def muted(rows: Reader, user: int) -> Iterator[Any]:
    for key, edge in records.MUTES.scan(rows, user):
        if is_visible(rows, key.other, user):
            yield {"username": username_of(rows, key.other), "since": rfc3339(edge.since_ms)}


exclude("who muted the person is a fact about others", MUTED_BY)
