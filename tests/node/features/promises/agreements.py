"""Remembers what each author has agreed to. It knows nothing of uploads, consents or the trash.

An author agrees to the people whom a form names, for the photo and for the texts that they type or see there.
"""

from collections import defaultdict
from dataclasses import dataclass, field

from tests.node.features.promises.sights import ANYWHERE, GUEST, VISITOR

FOLLOWER = {"ann": "ben", "ben": "cat", "cat": "ann"}
EVERYBODY = frozenset({*FOLLOWER, "moderator", GUEST, VISITOR})


def circle(owner, audience):
    return {"everyone": EVERYBODY, "followers": {owner, FOLLOWER[owner]}, "me": {owner}}[audience]


@dataclass
class Place:
    """An album or a post."""

    owner: str
    audience: set
    invited: set = field(default_factory=set)  # contributors and guests
    photos: dict = field(default_factory=dict)  # by picture: who gave it, and to whom
    texts: dict = field(
        default_factory=lambda: defaultdict(set)
    )  # by picture: those that its author saw here
    comments: set = field(default_factory=set)

    @property
    def readers(self):
        return {self.owner, *self.audience, *self.invited}


class Agreements:
    def __init__(self):
        self.albums, self.posts = {}, {}
        self.texts = defaultdict(set)  # who may read each; a text that was out stays out
        self.cropped = set()  # media
        self.originals = set()  # with their owners

    def give(self, place, giver, pictures, texts=()):
        for picture in pictures:
            earlier = place.photos.get(picture, (giver, set()))[1]
            place.photos[picture] = giver, earlier | place.readers
        self.tell(texts, place.readers)

    def tell(self, texts, readers):
        for text in texts:
            self.texts[text] |= readers

    def agree(self, place, giver, readers=None, pictures=None):
        """Let the giver's photos follow the place. Guests leave that to its owner."""
        givers, readers = {giver, GUEST} if giver == place.owner else {giver}, readers or place.readers
        for picture, (by, earlier) in place.photos.items():
            if by in givers and picture in (pictures or place.photos):
                place.photos[picture] = by, earlier | readers
                self.tell(place.texts[picture], readers)

    def readers_of(self, picture, places=None):
        places = (*self.albums.values(), *self.posts.values()) if places is None else places
        return {reader for place in places for reader in place.photos.get(picture, (None, ()))[1]}

    def check(self, site, destroyed=()):
        """`destroyed` has the originals that the last step has named as deleted for good."""
        for sight in site.sights:
            self._check_sight(sight)
        lost = self.originals - site.originals - {*destroyed}
        assert not lost, f"an original was destroyed, or has another owner: {lost}"
        self.originals = site.originals
        owners = {album_id: self.albums[album_id].owner for album_id in site.owners}
        assert site.owners == owners, "an album has an owner whom nobody chose"

    def _check_sight(self, sight):
        reader, picture, place = sight.reader, sight.picture, (self.albums | self.posts).get(sight.place)
        if sight.is_own:
            if place:
                place.texts[picture] |= sight.texts
            return
        if sight.place == ANYWHERE:
            readers = self.readers_of(picture)
        else:
            assert place and picture in place.photos, f"a photo is where nobody put it: {sight}"
            readers = place.readers & self.readers_of(picture, (place, *self.posts.values()))
        assert reader in readers, f"a photo reaches somebody whom its author did not choose: {sight}"
        for text in sight.texts | sight.comments:
            assert reader in self.texts[text], (
                f"a text reaches somebody whom its author did not choose: {sight}"
            )
        assert not (sight.is_whole and sight.media in self.cropped), f"a crop is undone: {sight}"
