"""Histories of a small site on the state machine, for tests that hold a fast path against the plain rule.

`CHANGES` lists what can happen. A new way to hide something needs one entry there, with the change that
undoes it. The tests of feeds and of the picture search then use it:

    "mute": switch(lambda s: MuteUser(s.user, s.other), lambda s: UnmuteUser(s.user, s.other)),
"""

from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from random import Random
from typing import NamedTuple

from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.partition.commands import Deliver, Delivery, Refused
from cluster.partition.keys import INBOX_CURSORS
from node.features.accounts.commands import Suspend, Unsuspend, UpdateProfile
from node.features.accounts.members_only_commands import SetMembersOnly
from node.features.album_access.rows import (
    ALBUMS,
    WAITING_PHOTOS,
    AlbumPhotoMore,
    link_holder,
    require_album,
    require_open_album,
    stored_order,
)
from node.features.albums import commands as albums
from node.features.albums.consent_commands import AgreeToListing
from node.features.albums.consent_request_commands import NoteOwnerPrivacy
from node.features.albums.upload_commands import (
    AddAlbumUpload,
    AddGuestUpload,
    CreateEntryPost,
    DecideGuestUploads,
)
from node.features.blocks.commands import BlockUser, UnblockUser
from node.features.contests.photo_commands import EntryPhotoReleased
from node.features.deletion.commands import DeleteAccount
from node.features.discovery.followed_tag_commands import FollowTag, UnfollowTag
from node.features.feeds.repost_commands import Repost, UndoRepost
from node.features.feeds.tag_rule_commands import BANNED, SetTagRule
from node.features.follows.close_friend_commands import AddCloseFriend, RemoveCloseFriend
from node.features.follows.commands import Accept, Follow, RemoveFollower, Unfollow
from node.features.follows.mute_commands import MuteUser, UnmuteUser
from node.features.hand_over.commands import AcceptOffer, OfferShared
from node.features.hand_over.reads import find_shared, hand_over_to
from node.features.media.edit_commands import EditPhoto
from node.features.member_groups.commands import AddToMemberGroup, RemoveFromMemberGroup
from node.features.member_groups.sharing_commands import SendRollTo
from node.features.moderation.decision_commands import UndoDecision
from node.features.picture_search.commands import ChoosePictureSearch, StoreVector
from node.features.posts.choices import Choices
from node.features.posts.commands import Created, CreatePost, DeletePost, EditPost, RetractPost
from node.features.stories.commands import CreateStory
from node.features.trash.commands import DeleteTrashed, Item, Passed, RestoreItems, Span, TrashItems
from node.social.album_uses import AlbumKey
from node.social.audiences import AUDIENCES, CLOSE, EVERYONE, FOLLOWERS, ME, group_audience, group_of
from node.social.entry_photos import require_unlocked
from node.social.findings import Review
from node.social.keys import SITE_PARTITION, UserKey
from node.social.picture_vectors import (
    PICTURE_VECTORS,
    PictureVector,
    PictureVectorKey,
    picture_of,
)
from node.social.records import USERS, PhotoEdit
from node.social.state_machine import encode
from node.social.visibility import require_own_post
from storage.ids import partition_of
from tests.node.features.member_groups.test_commands import make
from tests.node.social.media_fixture import JPEG, MediaNetwork
from tests.node.social.moderation_fixture import MODERATOR, SOURCE, decide

HISTORY_STEPS = 40
SEEDS_MAX = 20  # tried for a change, until the state machine accepts it
TAG = "lake"
GROUP = "group"  # in place of the audience of the site's only group
VECTOR = PictureVector("model", bytes(8))
REVIEW = Review("words", "hate", "a forbidden word")
PROVISIONAL = 77  # the number under which a file is stored before it has a medium
# Two people share a partition, and so the caches that are kept for it.
PARTITION_OF = {"ann": 1, "bob": 2, "cat": 2, "dan": 3, "eve": SITE_PARTITION}


class Subjects(NamedTuple):
    """What a change is about. Each change uses a few of the fields."""

    user: int
    other: int  # never `user`
    post: int
    author: int  # of the post
    album: int
    owner: int  # of the album
    audience: str
    is_chosen: bool  # decides between two variants of a change


class Site(MediaNetwork):
    """Five people with posts of all kinds, a group, and albums."""

    def __init__(self):
        super().__init__()
        self.people = [self.sign_up(name, partition) for name, partition in PARTITION_OF.items()]
        self.authors = {}  # of all posts that have existed
        self.owners = {}  # the first ones, of all albums that have existed
        self.is_settled = True
        self.steps = []  # the accepted ones, for the report of a failure
        self._undoable = []
        self._add_people()
        self._add_posts()
        self._add_albums()
        self.catch_up()

    def _add_people(self):
        ann, bob, cat, dan, eve = self.people
        self.run(bob, UpdateProfile(bob, private=True))
        self.run(cat, SetMembersOnly(cat))
        for author, followers in {
            ann: (bob, cat, dan),
            bob: (ann, cat),
            cat: (ann, eve),
            dan: (bob,),
        }.items():
            for follower in followers:
                self.follow(author, follower)
            self.run(author, AddCloseFriend(author, followers[0]))
        for user in (dan, eve):
            self.run(user, FollowTag(user, TAG))
        self.group = make(self, ann, bob, dan)

    def _add_posts(self):
        ann, bob, cat, dan, _ = self.people
        for author in (ann, bob, cat, dan):
            post = self.publish(author, is_tagged=author != dan)
            if author == dan:
                self.run(cat, Repost(cat, post))
        for audience in (FOLLOWERS, CLOSE, ME):
            self.publish(ann, audience)
        self.tell_story(ann, FOLLOWERS)

    def _add_albums(self):
        ann, bob, cat, dan, eve = self.people
        public, of_group = self.create_album(ann, EVERYONE), self.create_album(ann, GROUP)
        private = self.create_album(bob, FOLLOWERS)
        for album, user in ((public, bob), (public, cat), (of_group, ann), (of_group, dan), (private, cat)):
            self.upload(album, user, is_listed=user != dan)
        self.add_to_album(public, next(iter(self.authors)))
        self.send_as_guest(public)
        widened, handed_over = self.create_album(dan, ME), self.create_album(cat, EVERYONE)
        self.invite(widened, eve)
        for album in (widened, handed_over):
            self.upload(album, eve, is_listed=True)
        self.share_album(widened, dan, EVERYONE)
        self.hand_over(handed_over, dan)

    # --- posts -------------------------------------------------------------------------------------------
    def publish(self, author, audience=EVERYONE, *, is_tagged=False, media=0, review=None, draft=None):
        media = media or self.ready_medium(author)
        tags, choices = (TAG,) * is_tagged, Choices(audience=audience, draft=draft)
        command = CreatePost(author, f"#{TAG}" * is_tagged, "", tags, (media,), choices, review)
        return self._note(self.run(author, command, Created).post, author)

    def begin_post(self, author):
        return self._note(self.photo(author).post, author)

    def finish_post(self, post_id):
        if self.job(media := self.medium_of(post_id)) is None:
            raise Refused("conflict", "nothing is left to do")
        self.make_ready(media)

    def tell_story(self, author, audience):
        command = CreateStory(author, self.ready_medium(author), "", audience or FOLLOWERS, None)
        return self._note(self.run(author, command, Created).post, author)

    def enter_contest(self, author):
        return self._upload_file(author, CreateEntryPost, albums.ForEntry())[0]

    def end_contest(self, post_id, *, deletes):
        """Deliver the message that the contest's partition would send."""
        partition, message = partition_of(post_id), encode(EntryPhotoReleased(post_id, deletes))
        cursor = INBOX_CURSORS.get(self.rows, INBOX_CURSORS.key(partition, SOURCE))
        previous = cursor.sequence if cursor else 0
        delivery = Delivery(SOURCE, previous, previous + 1, message)
        self.apply(partition, Deliver(self.now, self.level, bytes(16), (delivery,)))

    def edit(self, post_id, **choices):
        command = EditPost(self.authors[post_id], post_id, None, (), None, (), None, Choices(**choices))
        self.run(post_id, command)

    def crop(self, post_id):
        author, media = self.authors[post_id], self.medium_of(post_id)
        variants = self.variants(media, author, self.picture())
        self.run(author, EditPhoto(author, media, PhotoEdit(turns=1), None, 3, 4, "", variants, None))

    def medium_of(self, post_id):
        if (post := self.row(post_id)) is None:
            raise Refused("not_found", "the post was deleted")
        return post.media[0].media

    def _upload_file(self, author, command_type, *fields):
        self.store_blob(blob := self.picture(), PROVISIONAL, author)
        post, media = self.run(author, command_type(author, blob, JPEG, 1000, PROVISIONAL, "", *fields))
        self.make_ready(media)
        return self._note(post, author), media

    def _note(self, post_id, author):
        self.authors[post_id] = author
        return post_id

    # --- people ------------------------------------------------------------------------------------------
    def follow(self, author, viewer):
        self.run(author, Follow(author, viewer))
        self.run(author, Accept(author, viewer))

    def moderate(self, user, action, *post_ids):
        return decide(self, user, action, *(("post", post_id) for post_id in post_ids))

    def join_group(self, user):
        self.run_in(SITE_PARTITION, AddToMemberGroup(self.people[0], self.group, (user,), None))

    def leave_group(self, user):
        self.run_in(SITE_PARTITION, RemoveFromMemberGroup(user, self.group, user))

    def active_people(self):
        accounts = USERS.get_many(self.rows, map(UserKey, self.people))
        return [key.user for key, account in accounts.items() if account.state == "active"]

    # --- albums ------------------------------------------------------------------------------------------
    def create_album(self, owner, audience):
        choices = albums.AlbumChoices("Trip", audience=self._stored(audience, owner, owner), is_open=True)
        album = self.run(owner, albums.CreateAlbum(owner, choices))
        self.owners[album] = owner
        return album

    def share_album(self, album_id, owner, audience):
        choices = albums.AlbumChoices(audience=self._stored(audience, owner, album_id))
        self.in_album(album_id, owner, albums.ChangeAlbum(owner, album_id, choices))

    def in_album(self, album_id, user, command):
        """Run a command after the checks that actions make for an album that was handed over."""
        album = require_album(self.rows, album_id, user)
        if album.custody and (owner := USERS.get(self.rows, UserKey(album.owner))):
            self.run(album_id, NoteOwnerPrivacy(album_id, album.owner, owner.private))
        return self.run(album_id, command)

    def invite(self, album_id, user, *, contributes=True):
        owner = self.owner_of(album_id)
        self.in_album(album_id, owner, albums.SetContributor(owner, album_id, user, contributes))

    def agree_to_reach(self, album_id, user):
        self.in_album(album_id, user, albums.AgreeToReach(user, album_id, ""))

    def upload(self, album_id, user, *, is_listed):
        require_open_album(self.rows, album_id, user)
        post, media = self._upload_file(user, albums.CreateAlbumPost)
        more = AlbumPhotoMore(is_listed=is_listed)
        self.in_album(album_id, user, AddAlbumUpload(user, album_id, post, media, more))

    def add_to_album(self, album_id, post_id):
        author = self.authors[post_id]
        media = require_own_post(self.rows, post_id, author).media[0].media
        require_unlocked(self.rows, post_id)
        self.in_album(album_id, author, albums.AddAlbumPhotos(author, album_id, ((post_id, media),)))

    def remove_from_album(self, album_id, owner, *, is_last):
        for media in stored_order(self.rows, album_id)[:: -1 if is_last else 1][:1]:
            self.in_album(album_id, owner, albums.RemoveAlbumPhoto(owner, album_id, media))

    def send_as_guest(self, album_id):
        owner = self.owner_of(album_id)
        link = self.in_album(album_id, owner, albums.MakeFullAlbumLink(owner, album_id, 0, "", True, False))
        holder = link_holder(album_id, ALBUMS.get(self.rows, AlbumKey(album_id)))
        self._upload_file(holder, AddGuestUpload, link, AlbumPhotoMore(guest="Gus", is_listed=True))

    def decide_guest_uploads(self, album_id, *, accepts):
        owner, media = (
            self.owner_of(album_id),
            [key.media for key, _ in WAITING_PHOTOS.scan(self.rows, album_id)],
        )
        self.in_album(album_id, owner, DecideGuestUploads(owner, album_id, tuple(media), accepts))

    def hand_over(self, album_id, heir):
        owner = self.owner_of(album_id)
        self.in_album(album_id, owner, OfferShared(owner, "album", album_id, heir))
        change = hand_over_to(self.rows, find_shared(self.rows, "album", album_id), heir)
        self.in_album(album_id, heir, AcceptOffer("album", album_id, owner, change))

    def owner_of(self, album_id):
        album = ALBUMS.get(self.rows, AlbumKey(album_id))
        return album.owner if album else self.owners[album_id]

    def _stored(self, audience, owner, home):
        audience = group_audience(self.group) if audience == GROUP else audience
        if group_of(audience):
            self.run_in(SITE_PARTITION, SendRollTo(owner, self.group, partition_of(home)))
            self.settle()
        return audience

    # --- the trash ---------------------------------------------------------------------------------------
    def trash(self, user, item):
        self._pass(item.id, TrashItems(user, (item,)))

    def restore(self, user, item):
        self._pass(item.id, RestoreItems(user, (item,), True))

    def empty_trash(self, user):
        self._pass(user, DeleteTrashed(user, Span(user)))

    def _pass(self, home, command):
        """These commands succeed even if they refuse an item."""
        for outcome in self.run(home, command, Passed).outcomes:
            if outcome.code:
                raise Refused(outcome.code, outcome.detail)

    # --- histories ---------------------------------------------------------------------------------------
    def catch_up(self):
        """Deliver all messages, finish all work, and store the vectors that the indexer would make."""
        self.settle()
        for post in filter(None, map(self.row, self.authors)):
            media = post.media[0]
            if not PICTURE_VECTORS.has(self.rows, PictureVectorKey(post.author, media.media)):
                with suppress(Refused):
                    self.run(post.author, StoreVector(post.author, media.media, picture_of(media), VECTOR))
        self.is_settled = True

    def play(self, history, check, accepted):
        """Call `check` at the start, after each step, and after the messages and work that follow it.
        `accepted` counts the changes that the state machine has not refused."""
        check()
        for step in history:
            before = len(self.log)
            with suppress(Refused):
                accepted[self._take(step)] += 1
            if len(self.log) > before:
                self.is_settled = self.is_settled and not (self.pending_pairs() or self.working_partitions())
                check()
            if step.settles:
                before = len(self.log)
                self.catch_up()
                if len(self.log) > before:
                    check()
        assert self.dead_letters() == 0

    def _take(self, step):
        random = Random(step.seed)
        if step.change != UNDO:
            subjects = self._subjects(random)
            result = CHANGES[step.change].do(self, subjects)
            if CHANGES[step.change].undo:
                self._undoable.append((step.change, subjects, result))
            self.steps.append(f"{step.change}: {subjects}")
            return step.change
        if not self._undoable:
            raise Refused("conflict", "nothing can be undone")
        name, subjects, result = self._undoable.pop(-1 - step.seed % len(self._undoable))
        CHANGES[name].undo(self, subjects, result)
        self.steps.append(f"{UNDO} {name}: {subjects}")
        return f"{UNDO} {name}"

    def _subjects(self, random):
        user, other = random.sample(self.people, 2)
        post, album = random.choice(list(self.authors)), random.choice(list(self.owners))
        author = row.author if (row := self.row(post)) else self.authors[post]
        audience, is_chosen = random.choice((EVERYONE, *AUDIENCES)), random.random() < 0.5
        return Subjects(user, other, post, author, album, self.owner_of(album), audience, is_chosen)


class Change(NamedTuple):
    do: Callable  # takes the site and the subjects; may raise Refused
    undo: Callable | None = None  # also takes the result of `do`


def switch(on, off=None):
    """Return a change that consists of a command, and its opposite. Both are made from the subjects, and go
    to the partition of their first field."""

    def run(site, command):
        site.run(getattr(command, command.__struct_fields__[0]), command)

    return Change(lambda site, s: run(site, on(s)), off and (lambda site, s, _: run(site, off(s))))


def decision(action, *, is_about_post):
    def do(site, s):
        user, posts = (s.author, [s.post]) if is_about_post else (s.user, [])
        return user, site.moderate(user, action, *posts)

    return Change(do, lambda site, _, made: site.run(made[0], UndoDecision(*made, MODERATOR, False)))


CHANGES = {
    # New posts
    "publish": Change(lambda site, s: site.publish(s.user, s.audience, is_tagged=s.is_chosen)),
    "post a photo again": Change(
        lambda site, s: site.publish(s.author, s.audience, media=site.medium_of(s.post))
    ),
    "begin a post": Change(
        lambda site, s: site.begin_post(s.user), lambda site, _, post: site.finish_post(post)
    ),
    "write a draft": Change(
        lambda site, s: site.publish(s.user, s.audience, draft=True),
        lambda site, _, post: site.edit(post, draft=False),
    ),
    "publish into review": Change(
        lambda site, s: site.publish(s.user, s.audience, review=REVIEW),
        lambda site, s, post: site.moderate(s.user, "dismiss", post),
    ),
    "tell a story": Change(lambda site, s: site.tell_story(s.user, s.audience)),
    "enter a contest": Change(
        lambda site, s: site.enter_contest(s.user),
        lambda site, s, post: site.end_contest(post, deletes=s.is_chosen),
    ),
    # Posts
    "choose an audience": Change(lambda site, s: site.edit(s.post, audience=s.audience)),
    "edit into review": Change(
        lambda site, s: site.run(s.post, EditPost(s.author, s.post, None, (), "Here", (), review=REVIEW)),
        lambda site, s, _: site.moderate(s.author, "dismiss", s.post),
    ),
    "crop": Change(lambda site, s: site.crop(s.post)),
    "hide": decision("hide", is_about_post=True),
    "remove": decision("remove", is_about_post=True),
    "delete": switch(lambda s: DeletePost(s.author, s.post)),
    "retract": switch(lambda s: RetractPost(s.author, s.post)),
    "repost": switch(
        lambda s: Repost(s.user, s.post, ME * s.is_chosen), lambda s: UndoRepost(s.user, s.post)
    ),
    # Accounts
    "go private": switch(
        lambda s: UpdateProfile(s.user, private=True), lambda s: UpdateProfile(s.user, private=False)
    ),
    "be for members": switch(lambda s: SetMembersOnly(s.user), lambda s: SetMembersOnly(s.user, "clear")),
    "limit": decision("limit", is_about_post=False),
    "suspend": switch(lambda s: Suspend(s.user), lambda s: Unsuspend(s.user)),
    "delete an account": switch(lambda s: DeleteAccount(s.user)),
    "opt out of the picture search": switch(
        lambda s: ChoosePictureSearch(s.user, False), lambda s: ChoosePictureSearch(s.user, True)
    ),
    # Relations
    "follow": Change(
        lambda site, s: site.follow(s.author, s.user),
        lambda site, s, _: site.run(s.author, Unfollow(s.author, s.user)),
    ),
    "remove a follower": Change(
        lambda site, s: site.run(s.author, RemoveFollower(s.author, s.user)),
        lambda site, s, _: site.follow(s.author, s.user),
    ),
    "add a close friend": switch(
        lambda s: AddCloseFriend(s.author, s.user), lambda s: RemoveCloseFriend(s.author, s.user)
    ),
    "block": switch(lambda s: BlockUser(s.user, s.other), lambda s: UnblockUser(s.user, s.other)),
    "mute": switch(lambda s: MuteUser(s.user, s.other), lambda s: UnmuteUser(s.user, s.other)),
    "follow the hashtag": switch(lambda s: FollowTag(s.user, TAG), lambda s: UnfollowTag(s.user, TAG)),
    "ban the hashtag": Change(
        lambda site, _: site.run_in(SITE_PARTITION, SetTagRule(MODERATOR, TAG, BANNED)),
        lambda site, *_: site.run_in(SITE_PARTITION, SetTagRule(MODERATOR, TAG, "")),
    ),
    "leave the group": Change(
        lambda site, s: site.leave_group(s.user), lambda site, s, _: site.join_group(s.user)
    ),
    # Albums
    "create an album": Change(
        lambda site, s: site.create_album(s.user, GROUP if s.is_chosen else s.audience)
    ),
    "share an album": Change(
        lambda site, s: site.share_album(s.album, s.owner, GROUP if s.is_chosen else s.audience),
        lambda site, s, _: site.share_album(s.album, site.owner_of(s.album), EVERYONE),
    ),
    "invite": Change(
        lambda site, s: site.invite(s.album, s.user),
        lambda site, s, _: site.invite(s.album, s.user, contributes=False),
    ),
    "upload": Change(lambda site, s: site.upload(s.album, s.user, is_listed=s.is_chosen)),
    "add to an album": Change(lambda site, s: site.add_to_album(s.album, s.post)),
    "remove from an album": Change(
        lambda site, s: site.remove_from_album(s.album, s.owner, is_last=s.is_chosen)
    ),
    "upload as a guest": Change(
        lambda site, s: site.send_as_guest(s.album),
        lambda site, s, _: site.decide_guest_uploads(s.album, accepts=s.is_chosen),
    ),
    "agree to the reach": Change(lambda site, s: site.agree_to_reach(s.album, s.user)),
    "agree to listing": Change(
        lambda site, s: site.in_album(s.album, s.user, AgreeToListing(s.user, s.album, True))
    ),
    "hide an album": Change(
        lambda site, s: (s.owner, decide(site, s.owner, "hide", ("album", s.album))),
        lambda site, _, made: site.run(made[0], UndoDecision(*made, MODERATOR, False)),
    ),
    "hand over": Change(lambda site, s: site.hand_over(s.album, s.user)),
    "delete an album": Change(
        lambda site, s: site.in_album(s.album, s.owner, albums.DeleteAlbum(s.owner, s.album))
    ),
    # The trash
    "trash a post": Change(
        lambda site, s: site.trash(s.author, Item(s.post, is_album=False)),
        lambda site, s, _: site.restore(s.author, Item(s.post, is_album=False)),
    ),
    "trash an album": Change(
        lambda site, s: site.trash(s.owner, Item(s.album, is_album=True)),
        lambda site, s, _: site.restore(s.owner, Item(s.album, is_album=True)),
    ),
    "empty the trash": Change(lambda site, s: site.empty_trash(s.author)),
}
UNDO = "undo"  # in place of a change: undoes an earlier one, with seed 0 the latest


class Step(NamedTuple):
    change: str
    seed: int  # selects the subjects
    settles: bool  # otherwise, its messages and work wait until a later step settles


class Verdicts:
    """Counts what a fast path has shown and hidden, so that a test can tell that it was not vacuous."""

    def __init__(self):
        self.counts = Counter()
        self._earlier = {}

    def note(self, path, viewer, shown, candidates):
        before, withdrawn = self._earlier.get((path, viewer), (set(), set()))
        self.counts[path, "shown"] += len(shown)
        self.counts[path, "hidden"] += len(candidates - shown)
        self.counts["withdrawn"] += len(before - shown)
        self.counts["shown again"] += len(withdrawn & shown)
        self._earlier[path, viewer] = shown, (withdrawn | before) - shown

    def end_history(self):
        self._earlier.clear()

    def assert_all_occurred(self):
        assert self.counts and not [verdict for verdict, count in self.counts.items() if not count]


def play_each_change(watch):
    """Make each change on a new site, and undo it. `watch` takes the site and the verdicts, and returns the
    check."""
    verdicts, accepted = Verdicts(), Counter()
    for name, change in CHANGES.items():
        last = f"{UNDO} {name}" if change.undo else name
        for seed in range(SEEDS_MAX):
            _play([Step(name, seed, True), Step(UNDO, 0, True)], watch, verdicts, accepted)
            if accepted[last]:
                break
        assert accepted[last], f"{last!r} was always refused"
    verdicts.assert_all_occurred()


def play_random_histories(watch, count):
    """A third of the steps undo something, so that a site does not end up all hidden. Failing histories
    shrink towards steps that undo nothing."""
    verdicts = Verdicts()
    changes = st.sampled_from([UNDO] * (len(CHANGES) // 2) + list(CHANGES))
    steps = st.builds(Step, changes, st.integers(0, 255), st.sampled_from([True, True, False]))

    @settings(max_examples=count)
    @given(st.lists(steps, min_size=HISTORY_STEPS, max_size=HISTORY_STEPS))
    def play(history):
        _play(history, watch, verdicts, Counter())

    play()
    verdicts.assert_all_occurred()


def _play(history, watch, verdicts, accepted):
    site = Site()
    verdicts.end_history()
    try:
        site.play(history, watch(site, verdicts), accepted)
    except AssertionError as error:
        people = dict(zip(PARTITION_OF, site.people, strict=True))
        error.add_note("\n".join([f"people: {people}", *site.steps, f"settled: {site.is_settled}"]))
        raise
