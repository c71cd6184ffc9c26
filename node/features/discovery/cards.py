"""Renders the photos and people of Explore as HTML.

A card is a frame around tiles. The frame names a person and a reason, and is cached under exactly these
values. Tiles are cached apart, under the JSON of their posts, because they are the same for every reason.
"""

from collections.abc import Iterable, Iterator
from typing import Final

import msgspec
from markupsafe import Markup

from node.features.discovery.explore import Circle
from node.features.discovery.explore_views import SuggestedPerson, SuggestedPost
from node.features.posts.html import PostHtml
from node.features.posts.pictures import ratio
from node.social.keys import UserKey
from node.social.people import NOBODY, ShortUser
from node.social.records import USERS
from node.social.visibility import is_closed
from node.web.i18n import Words
from node.web.shell import Web
from storage.rows import Reader

_TILES: Final = Markup("<!--tiles-->")  # where a frame has its tiles; escaped user text cannot contain it
_MEMBER: Final = ShortUser("", "", "", None)  # stands for every signed-in viewer, who is never suggested


class CardUser(msgspec.Struct, frozen=True):
    """The fields of a `UserView` that cards show. The others would take five more reads."""

    id: str
    username: str
    display_name: str
    avatar_url: str | None
    private: bool
    followed_by_me: bool
    requested_by_me: bool = False  # such people are not suggested


class Cards:
    """The cards of one page, for posts and people that were chosen for the viewer from these rows. The lists
    are generators, so that they are rendered only for a page that is sent."""

    def __init__(self, web: Web, words: Words, rows: Reader, circle: Circle, users: Iterable[int]) -> None:
        self._pages, self._html, self._words = web.pages, web.node.get(PostHtml), words
        self._me = None if circle.viewer == NOBODY else _MEMBER
        self._users = {
            key.user: CardUser(
                id=str(key.user),
                username=account.username,
                display_name=account.display_name,
                avatar_url=web.node.avatar_url(account) if account.avatar else None,
                private=is_closed(account),
                followed_by_me=key.user in circle.followed,
            )
            for key, account in USERS.get_many(rows, map(UserKey, users)).items()
        }

    def photos(self, posts: Iterable[SuggestedPost]) -> Iterator[bytes]:
        cards = []
        for _, post, raw, reason in posts:
            shape = ratio(post.media[0] if post.media else None)
            cards.append(self._card("photo_card", (self._users[post.author], reason, shape), [raw]))
        yield b"".join(cards)

    def people(self, people: Iterable[SuggestedPerson]) -> Iterator[bytes]:
        yield b"".join(
            self._card("person_card", (self._users[user], reason), posts) for user, posts, reason in people
        )

    def _card(self, name: str, values: tuple[object, ...], posts: list[bytes]) -> bytes:
        def render() -> str:
            macro = getattr(self._pages.environment.get_template("suggestions.html").module, name)
            return str(macro(*values, _TILES, self._me, self._words))

        frame = self._pages.piece(
            msgspec.msgpack.encode((name, self._words.language, values, self._me)), render
        )
        return frame.plain.replace(_TILES.encode(), self._html.tiles(posts, self._words))
