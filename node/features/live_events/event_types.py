"""Defines the parts of an event type; pure.

To add a type, pass an `EventType` to `LiveEvents.add_types` in the feature's `install`, and add its name to
`event_source.js`. Its `content` runs when the event is delivered, also to a client that was away, so it must
read the present rows and check visibility again. `social_events.py` has examples.
"""

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

import msgspec

from node.features.posts.reads import visible_entries
from node.features.posts.reply_photos import FileUrl
from node.social.people import AvatarUrl, ShortUser, short_users
from storage.rows import Reader


class FollowersOf(NamedTuple):
    """Recipients: an author and everybody who follows them."""

    author: int


Recipients = FollowersOf | Iterable[int]


class View(NamedTuple):
    """The source of contents: the rows at the time of the delivery."""

    rows: Reader
    avatar_url: AvatarUrl
    file_url: FileUrl | None = None
    may_lag: bool = False  # a content that lacks a row can return None, and then runs again on newer rows
    confirmations: int = 0  # how many had ended before `rows` were opened; later ones say nothing about them

    def person(self, user: int, viewer: int) -> ShortUser | None:
        """Return the user as lists show them to the viewer; None if they are hidden from each other."""
        if user != viewer and not visible_entries(self.rows, viewer, iter([(0, user, None)]), 1)[0]:
            return None
        return short_users(self.rows, [user], self.avatar_url).get(user)


class EventType(NamedTuple):
    name: str
    change: type[Any]
    recipients: Callable[[Reader, Any], Recipients]
    content: Callable[[View, Any, int], msgspec.Struct | None]
    waits_for_rows: bool = True  # False: without content, it is dropped at once (`confirmations.py`)
    has_secret_time: bool = False  # True: it never waits, and is dropped if its content is unreadable
