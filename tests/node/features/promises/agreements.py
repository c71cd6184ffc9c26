"""Remembers what each author has agreed to. It knows nothing of consents, former readers or the trash.

An author agrees to the people whom a form names for a photo. A text belongs to the album or post for which it
was typed, and has the readers of its photo there. It gets into another place only by a step that brings the
photo there (`bring`), so a leaked text never counts as agreed when that place is shared later.
Texts are captions, alt texts, locations, dates, camera details, keywords and the titles of entries.

Sets of readers have names and circles. A circle stands for its present members, who come and go.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.node.features.promises.sights import ANYWHERE, GUEST, POST_GUEST, PROFILE_GUEST, VISITOR

FOLLOWER = {"ann": "ben", "ben": "cat", "cat": "ann"}
NAMES = (*FOLLOWER, "moderator")
FOLLOWERS_OF = {name: f"followers of {name}" for name in NAMES}
FRIENDS_OF = {name: f"close friends of {name}" for name in NAMES}
GUESTS_OF = {name: f"profile guests of {name}" for name in NAMES}  # empty without a link
GROUP = "group"
MEMBERS = frozenset({*NAMES, GROUP, *FOLLOWERS_OF.values(), *FRIENDS_OF.values()})
EVERYBODY = MEMBERS | {GUEST, POST_GUEST, VISITOR, *GUESTS_OF.values()}


def followers_of(name: str) -> set[str]:
    """A link shows a profile as its followers see it."""
    return {FOLLOWERS_OF[name], FRIENDS_OF[name], GUESTS_OF[name]}


class Link(NamedTuple):
    """A link for guests."""

    id: str
    path: str


@dataclass
class Place:
    """An album, a post, a story or a contest."""

    owner: str
    audience: set
    invited: set = field(default_factory=set)  # contributors, guests and judges
    photos: dict = field(default_factory=dict)  # by picture: who gave it, and to whom
    texts: dict = field(default_factory=lambda: defaultdict(set))  # by post and medium
    comments: set = field(default_factory=set)
    choice: str | None = None  # the name by which the owner has chosen the audience
    link: Link | None = None  # of a post
    ignores_blocks: bool = False  # Voters and organisers get all entries, because a gap would reveal authors.

    @property
    def readers(self):
        return {self.owner, *self.audience, *self.invited}


class Agreements:
    def __init__(self):
        self.albums, self.posts, self.contests = {}, {}, {}
        self.circles = {circle: set() for circle in (*MEMBERS - {*NAMES}, *GUESTS_OF.values())}
        self.profile_links = {}  # by name
        self.private, self.members_only = set(), set()  # names
        self.follow_requests = set()  # pairs of names, the follower first
        self.drafts = {}  # by post: the audience that it gets when it is published
        self.scheduled = set()  # drafts whose time comes before the end of the day
        self.judges = {}  # by contest and link: the reader who has it
        self.highlights = {}  # the stories of each
        self.ended_stories = set()
        self.public_entries = set()  # posts whose authors have agreed to visitors
        self.blocks = set()  # pairs of names, the blocker first
        self.deleted = set()  # names
        self.last_album = {}  # by upload
        self.texts = defaultdict(set)  # who may read each; a text that was out stays out
        self.library_texts = set()  # typed for a photo that was nowhere, so for its next album
        self.medium_texts = set()  # typed for a medium, so for its next post or album
        self.writers = {}  # by comment
        self.cropped = set()  # media
        self.originals = set()  # with their owners

    @property
    def places(self):
        return self.albums | self.posts | self.contests

    def people(self, readers):
        return {name for reader in readers for name in self.circles.get(reader, [reader])}

    def is_blocked(self, name, other):
        return bool({(name, other), (other, name)} & self.blocks)

    def is_highlighted(self, story_id: int) -> bool:
        return any(story_id in stories for stories in self.highlights.values())

    def choose_audience(self, place: Place, audience: str) -> None:
        owner, place.choice = place.owner, audience
        followers = followers_of(owner) | ({POST_GUEST} if place.link else set())
        everybody = EVERYBODY - {VISITOR} if owner in self.members_only else EVERYBODY
        others = {
            "everyone": followers if owner in self.private else everybody,
            "followers": followers,
            "close_friends": {FRIENDS_OF[owner]},
            GROUP: {GROUP},
            "me": (),
        }
        place.audience = {owner, *others[audience]}

    def link_profile(self, name: str, link: Link | None) -> None:
        self.profile_links[name] = link
        self.circles[GUESTS_OF[name]] = {PROFILE_GUEST.format(name)} if link else set()

    def end_follow(self, follower: str, followed: str) -> None:
        self.circles[FOLLOWERS_OF[followed]].discard(follower)
        self.circles[FRIENDS_OF[followed]].discard(follower)
        self.follow_requests.discard((follower, followed))

    # --- photos ------------------------------------------------------------------------------------------
    def give(self, place, giver, pictures, readers=None):
        for picture in pictures:
            earlier = place.photos.get(picture, (giver, set()))[1]
            place.photos[picture] = giver, earlier | (readers or place.readers)

    def agree(self, place, giver, readers=None):
        """Let the giver's photos follow the place. Guests leave that to its owner."""
        givers, readers = {giver, GUEST} if giver == place.owner else {giver}, readers or place.readers
        for picture, (by, earlier) in place.photos.items():
            if by in givers:
                place.photos[picture] = by, earlier | readers

    def readers_of(self, picture, places):
        return {reader for place in places for reader in place.photos.get(picture, (None, ()))[1]}

    # --- texts -------------------------------------------------------------------------------------------
    def tell(self, texts, readers):
        for text in texts:
            self.texts[text] |= readers

    def write(self, texts, post_id, media, places):
        """The author has typed or confirmed texts for these photos of a post, in these places. On the post's
        own page, they are also for the photos that return to it."""
        for place in filter(None, places):
            earlier = [*place.texts] if place is self.posts.get(post_id) else []
            for key in (*earlier, *((post_id, media_id) for media_id in media)):
                place.texts[key] |= {*texts}

    def text_sets(self) -> list[set[str]]:
        """Return all sets of texts that are meant for a place, or for the next one."""
        of_places = (texts for place in self.places.values() for texts in place.texts.values())
        return [self.library_texts, *of_places]

    def bring(self, place, sights, chosen, is_welcome=lambda _: True):
        """A step has brought photos to a place, where they have these sights. Each may have the chosen texts,
        and those that all its readers could read before. Returns the texts that have arrived."""
        arrived = set()
        for key in {(sight.post, sight.media) for sight in sights}:
            of_photo = [sight for sight in sights if (sight.post, sight.media) == key]
            readers = {sight.reader for sight in of_photo if not sight.is_own}
            shown = {text for sight in of_photo for text in sight.texts}
            known = {text for text in shown if readers <= self.people(self.texts[text]) and is_welcome(text)}
            place.texts[key] = shown & chosen | known
            arrived |= place.texts[key]
        return arrived

    # --- checks ------------------------------------------------------------------------------------------
    def check(self, site, destroyed=()):
        """`destroyed` has the originals that the last step has named as deleted for good."""
        places = self.places
        # A post's own page may show what its places show, so they come first. A replay must fail alike.
        for sight in sorted(site.sights, key=lambda sight: (sight.place == ANYWHERE, sight)):
            if sight.place != ANYWHERE:
                self._check_place(sight, places.get(sight.place))
            if not sight.is_own:
                self._check_reader(sight, places)
        lost = self.originals - site.originals - {*destroyed}
        assert not lost, f"an original was destroyed, or has another owner: {lost}"
        self.originals = site.originals
        assert not {name for name, _ in site.originals} & self.deleted, "a deleted account has photos"
        owners = {album_id: self.albums[album_id].owner for album_id in site.owners}
        assert site.owners == owners, "an album has an owner whom nobody chose"

    def _check_place(self, sight, place):
        """The author's own sights count too, because a place that only they see can be shared later."""
        if sight.is_own and sight.is_upload and sight.place == sight.post:  # It is in the library.
            return
        assert place and sight.picture in place.photos, f"a photo is where nobody put it: {sight}"
        home = place if sight.is_upload else self.posts[sight.post]
        assert sight.texts <= home.texts[sight.post, sight.media], (
            f"a text reaches a place that its author did not choose: {sight}"
        )
        if sight.texts:
            agreed, present = self.readers_of(sight.picture, [home]), home.readers
            self.tell(sight.texts, agreed & present | self.people(agreed) & self.people(present))

    def _check_reader(self, sight, places):
        reader, post = sight.reader, self.posts.get(sight.post)
        if sight.place == ANYWHERE:
            readers, texts = self.people(self.readers_of(sight.picture, places.values())), sight.texts
        else:
            place, texts = places[sight.place], frozenset()
            agreed = self.readers_of(sight.picture, filter(None, (place, post)))
            readers = self.people(place.readers) & self.people(agreed)
            if not sight.is_upload:  # An album shows a post to no further members.
                readers &= self.people(post.readers) | {GUEST}
        assert reader in readers, f"a photo reaches somebody whom its author did not choose: {sight}"
        assert sight.post not in self.drafts, f"a draft reaches somebody: {sight}"
        assert reader != POST_GUEST or post.link, f"a revoked link works: {sight}"
        if sight.post in self.ended_stories:
            assert self.is_highlighted(sight.post), f"a story outlasts its day: {sight}"
        contest = self.contests.get(sight.place)
        if contest and reader == VISITOR:
            assert sight.post in self.public_entries, f"an entry reaches visitors: {sight}"
        if not (contest and contest.ignores_blocks):
            assert not self.is_blocked(reader, sight.author), f"a photo passes a block: {sight}"
        for text in texts | sight.comments:
            assert reader in self.people(self.texts[text]), (
                f"a text reaches somebody whom its author did not choose: {sight}"
            )
        writers = {self.writers[comment] for comment in sight.comments}
        assert not writers & self.deleted, f"a comment outlasts its account: {sight}"
        if reader == VISITOR:
            assert not {sight.author, *writers} & self.members_only, f"an account reaches visitors: {sight}"
        assert not (sight.is_whole and sight.media in self.cropped), f"a crop is undone: {sight}"
