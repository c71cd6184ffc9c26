"""Posts: three ways to create them, publication, edits, deletion, and every state with every event."""

import pytest

from cluster.partition.apply import ROWS_PER_APPLY_MAX
from node.features.accounts.commands import Suspend, Unsuspend, UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.deletion import commands as account_deletion
from node.features.posts import commands as posts
from node.features.posts import comment_commands as comments
from node.features.posts import like_commands as likes
from node.features.posts.commands import CreatePost, EditPost
from node.features.posts.like_commands import Like
from node.social import changes, media, publication
from node.social import records as tables
from node.social.changes import Published, Withdrawn
from node.social.hashtags import hashtags
from node.social.media import POSTS_PER_MEDIUM_MAX, UNFINISHED_POSTS_PER_MEDIUM_MAX
from node.social.post_states import is_trashed
from storage.ids import partition_of
from storage.rows import Overlay
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.social_fixture import refused


def stream(network):
    """Return all changes of timelines so far, in order."""
    found = [changes.decode(change.body) for change in network.changes]
    return [change for change in found if isinstance(change, changes.Published | changes.Withdrawn)]


def edit(actor, post, caption=None, location=None, alts=()):
    return EditPost(actor, post, caption, hashtags(caption or ""), location, alts)


# --- creation ------------------------------------------------------------------------------------------
def test_a_promised_post_is_complete_after_its_upload_and_job(network, ann):
    promised = network.promise_post(ann)
    assert network.row(promised.post).status == "pending"
    assert network.row(promised.post).media[0].original == b""
    stored = network.store(ann, promised.media)
    assert network.row(promised.post).status == "processing"
    assert network.row(promised.post).media[0].original == stored.hash
    network.make_ready(promised.media)
    post = network.row(promised.post)
    assert post.status == "complete"
    assert len(post.media[0].variants) == len(tables.VARIANTS)
    assert (post.media[0].width, post.media[0].height) == (40, 30)
    assert post.published > promised.post
    assert stream(network) == [Published(ann, promised.post, post.published)]
    network.settle()
    network.check()


def test_a_photo_post_is_created_by_one_command(network, ann):
    made = network.photo(ann, "by the #Sea", alt="waves")
    post = network.row(made.post)
    assert (made.status, post.status) == ("processing", "processing")
    assert (post.caption, post.hashtags, post.media[0].alt) == ("by the #Sea", ("sea",), "waves")
    network.settle()
    network.check()  # the medium has taken over the provisional reference
    network.make_ready(made.media[0])
    network.settle()
    network.check()


def test_an_album_of_ready_media_is_complete_at_once(network, ann):
    media_ids = [network.ready_medium(ann) for _ in range(3)]
    made = network.album(ann, *media_ids)
    assert made.status == "complete"
    assert [entry.media for entry in network.row(made.post).media] == media_ids
    assert stream(network) == [Published(ann, made.post, network.row(made.post).published)]
    network.settle()
    network.check()


def test_an_album_is_complete_when_all_its_media_are_ready(network, ann):
    ready = network.ready_medium(ann)
    awaiting, stored = network.promise(ann).media, network.promise(ann).media
    network.store(ann, stored)
    made = network.album(ann, awaiting, ready, stored)
    assert made.status == "pending"
    network.store(ann, awaiting)
    assert network.row(made.post).status == "processing"
    network.make_ready(stored)
    assert network.row(made.post).status == "processing"
    assert not stream(network)
    network.make_ready(awaiting)
    assert network.row(made.post).status == "complete"
    network.settle()
    network.check()


def test_one_failed_medium_fails_the_album(network, ann):
    ready, bad = network.ready_medium(ann), network.promise(ann).media
    network.store(ann, bad)
    made = network.album(ann, ready, bad)
    network.fail_all_attempts(bad)
    assert network.row(made.post).failure == f"medium {bad}: it broke"
    assert network.row(made.post).status == "failed"


def test_posts_are_ordered_by_publication_not_by_creation(network, ann):
    slow, quick = network.photo(ann), network.photo(ann)
    network.make_ready(quick.media[0])
    network.make_ready(slow.media[0])
    timeline = [entry.post for _, entry in tables.TIMELINES.scan(network.rows, ann)]
    assert timeline == [slow.post, quick.post]
    head = tables.TIMELINE_HEADS.get(network.rows, tables.TIMELINE_HEADS.key(ann))
    assert (head.post, head.posts) == (slow.post, 2)


@pytest.mark.parametrize(
    ("states", "status"),
    [
        (["ready"], "complete"),
        (["ready", "ready"], "complete"),
        (["stored"], "processing"),
        (["ready", "stored"], "processing"),
        (["awaiting"], "pending"),
        (["awaiting", "stored", "ready"], "pending"),
        (["failed"], "failed"),
        (["awaiting", "failed"], "failed"),
        (["failed", "ready", "stored"], "failed"),
    ],
)
def test_the_status_of_a_post_follows_from_its_media(states, status):
    assert publication.status_of(states) == status
    assert publication.status_of(states[::-1]) == status


@pytest.mark.parametrize(
    ("caption", "location", "code"),
    [
        ("a" * 2200, "b" * 100, None),
        ("\U0001f30a" * 2200, "", None),
        ("a" * 2201, "", "invalid_field"),
        ("", "b" * 101, "invalid_field"),
        ("nul \0", "", "invalid_field"),
    ],
)
def test_lengths_of_texts_are_limited_in_characters(network, ann, caption, location, code):
    medium = network.ready_medium(ann)
    made = CreatePost(ann, caption, location, (), (medium,))
    if code:
        refused(code, network.run, ann, made)
    else:
        network.run(ann, made)
    post = network.album(ann, medium).post
    changed = EditPost(ann, post, caption, (), location, ())
    if code:
        refused(code, network.run, ann, changed)
    else:
        network.run(ann, changed)


def test_an_album_has_one_to_twenty_different_media_of_its_author(network, ann, bob):
    own = [network.ready_medium(ann) for _ in range(21)]
    refused("invalid_field", network.album, ann)
    refused("invalid_field", network.album, ann, *own)
    refused("invalid_field", network.album, ann, own[0], own[0])
    refused("invalid_field", network.album, ann, own[0], network.ready_medium(bob))
    refused("invalid_field", network.album, ann, 12345)
    assert network.album(ann, *own[:20]).status == "complete"


def test_the_number_of_posts_per_medium_is_limited(network, ann):
    waiting, ready = network.promise(ann).media, network.ready_medium(ann)
    for _ in range(UNFINISHED_POSTS_PER_MEDIUM_MAX):
        network.album(ann, waiting)
    refused("conflict", network.album, ann, waiting)
    for _ in range(POSTS_PER_MEDIUM_MAX):
        network.album(ann, ready)
    refused("conflict", network.album, ann, ready)


def test_suspended_accounts_cannot_post(network, ann):
    medium = network.ready_medium(ann)
    network.run(ann, Suspend(ann))
    refused("unauthenticated", network.album, ann, medium)
    refused("unauthenticated", network.promise_post, ann)
    refused("unauthenticated", network.photo, ann)


# --- every state with every event ----------------------------------------------------------------------
def bring_to(network, ann, state):
    if state == "pending":
        return network.promise_post(ann).post
    made = network.photo(ann)
    if state == "failed":
        network.fail_all_attempts(made.media[0])
    if state in ("complete", "deleting", "deleted"):
        network.make_ready(made.media[0])
    if state in ("deleting", "deleted"):
        network.delete(ann, made.post)
    if state == "deleted":
        network.settle()
    return made.post


STATES = ("pending", "processing", "failed", "complete", "deleting", "deleted")
N, F, C = "not_found", "forbidden", "conflict"
TABLE = {
    ("like", "ann"): (C, C, C, None, N, N),
    ("like", "bob"): (N, N, N, None, N, N),
    ("unlike", "ann"): (None, None, None, None, N, N),
    ("unlike", "bob"): (N, N, N, None, N, N),
    ("comment", "ann"): (C, C, C, None, N, N),
    ("comment", "bob"): (N, N, N, None, N, N),
    ("edit", "ann"): (None, None, None, None, N, N),
    ("edit", "bob"): (N, N, N, F, N, N),
    ("delete", "ann"): (None, None, None, None, N, N),
    ("delete", "bob"): (N, N, N, F, N, N),
}


@pytest.mark.parametrize(("event", "who"), TABLE)
@pytest.mark.parametrize("state", STATES)
def test_every_state_with_every_event(network, ann, bob, state, event, who):
    post = bring_to(network, ann, state)
    actor = ann if who == "ann" else bob
    command = {
        "like": Like(actor, post),
        "unlike": likes.Unlike(actor, post),
        "comment": comments.AddComment(actor, post, "fine"),
        "edit": edit(actor, post, caption="new"),
        "delete": posts.DeletePost(actor, post),
    }[event]
    want = TABLE[event, who][STATES.index(state)]
    before = network.everything()
    if want:
        refused(want, network.run, post, command)
        assert network.everything() == before
    else:
        network.run(post, command)
    network.settle()
    network.check()


# --- editing -------------------------------------------------------------------------------------------
def test_an_edit_changes_only_the_given_fields(network, ann):
    post = network.post(ann, "a #b")
    medium = network.row(post).media[0].media
    network.run(post, edit(ann, post, location="Nice"))
    row = network.row(post)
    assert (row.caption, row.hashtags, row.location) == ("a #b", ("b",), "Nice")
    assert row.edited_ms == network.now
    network.run(post, edit(ann, post, caption="#c", alts=((medium, "waves"),)))
    row = network.row(post)
    assert (row.caption, row.hashtags, row.location, row.media[0].alt) == ("#c", ("c",), "Nice", "waves")
    refused("invalid_field", network.run, post, edit(ann, post, alts=((1, "x"),)))
    refused("invalid_field", network.run, post, edit(ann, post, alts=((medium, "x" * 5001),)))


def test_an_edit_without_changes_is_not_recorded(network, ann):
    post = network.post(ann, "a")
    network.run(post, edit(ann, post, caption="a"))
    network.run(post, edit(ann, post))
    assert network.row(post).edited_ms == 0


def test_a_description_edited_during_processing_is_kept(network, ann):
    made = network.photo(ann, alt="first")
    network.run(made.post, edit(ann, made.post, alts=((made.media[0], "second"),)))
    network.make_ready(made.media[0])
    assert network.row(made.post).media[0].alt == "second"


# --- deletion ------------------------------------------------------------------------------------------
def test_a_deleted_post_leaves_no_likes_comments_or_media(network, ann, bob):
    post = network.post(ann)
    published = network.row(post).published
    network.run(post, Like(bob, post))
    network.run(post, comments.AddComment(bob, post, "oh"))
    network.settle()
    network.delete(ann, post)
    assert network.row(post).deleting
    assert stream(network)[-1] == Withdrawn(ann, post, published)
    network.settle()
    assert network.row(post) is None
    network.check()
    gone = ("PostKey", "LikeKey", "LikeGivenKey", "CommentKey", "CommentMadeKey", "MediaKey", "TimelineKey")
    assert not network.leftovers() & set(gone)


def test_after_a_deletion_the_timeline_begins_with_the_next_newest_post(network, ann):
    first, second, third = network.post(ann), network.post(ann), network.post(ann)

    def head():
        row = tables.TIMELINE_HEADS.get(network.rows, tables.TIMELINE_HEADS.key(ann))
        return row and (row.published, row.post, row.posts)

    network.delete(ann, second)
    assert head() == (network.row(third).published, third, 2)
    network.delete(ann, third)
    assert head() == (network.row(first).published, first, 1)
    network.delete(ann, first)
    assert head() is None


def test_a_medium_that_another_post_shows_is_kept(network, ann):
    medium = network.ready_medium(ann)
    one, two = network.album(ann, medium).post, network.album(ann, medium).post
    network.delete(ann, one)
    network.settle()
    network.check()
    assert network.medium(ann, medium).posts == (two,)
    assert network.medium(ann, medium).shown
    network.run(ann, UpdateProfile(ann, avatar_media=medium))
    network.delete(ann, two)
    network.settle()
    network.check()
    kept = network.medium(ann, medium)
    assert (kept.shown, kept.avatar_public, kept.avatar) == (False, True, True)
    network.run(ann, UpdateProfile(ann, avatar_media=0))
    network.settle()
    network.check()
    [upload] = network.medium(ann, medium).posts
    assert is_trashed(network.row(upload)) and not network.medium(ann, medium).avatar_public


@pytest.mark.parametrize("state", ["pending", "processing", "failed", "claimed"])
def test_an_unfinished_post_can_be_deleted(network, ann, state):
    post = bring_to(network, ann, "processing" if state == "claimed" else state)
    if state == "claimed":
        network.claim(network.row(post).media[0].media)
    network.delete(ann, post)
    network.settle()
    network.check()
    assert (
        not network.leftovers()
        - {"UserKey", "CountsKey", "CredentialKey", "DirectoryKey", "NameTimesKey"}
        - {
            "BlobKey",
            "IdleBlobKey",
        }
    )
    assert not stream(network)


def test_a_post_with_many_comments_is_deleted_in_pieces(network, ann, bob):
    post = network.post(ann)
    for number in range(posts.OBJECTS_PER_PIECE + 50):
        network.run(post, comments.AddComment(bob, post, f"{number}"))
    network.run(post, Like(bob, post))
    network.settle()
    network.delete(ann, post)
    home = partition_of(post)
    pieces = 0
    while network.head(home).work_rows:
        network.continue_work(home)
        pieces += 1
    assert pieces == 2
    network.settle()
    network.check()
    assert network.row(post) is None


# --- public blobs --------------------------------------------------------------------------------------
def public(network, post):
    """Return which blobs of a post's medium are public: the original, and the variants."""
    entry = network.row(post).media[0]

    def everybody(blob):
        home = tables.BLOBS.key(int.from_bytes(blob[:2], "big") % 256, blob)
        return tables.BLOBS.get(network.rows, home).public > 0

    return everybody(entry.original), [everybody(pair.webp) for pair in entry.variants]


NONE, ALL, FACE = [False] * 4, [True] * 4, [True, False, False, False]


def test_variants_are_public_like_their_account_and_originals_never_are(network, ann):
    post = network.post(ann)
    network.settle()
    assert public(network, post) == (False, ALL)
    for command, want in (
        (UpdateProfile(ann, private=True), NONE),
        (UpdateProfile(ann, avatar_media=network.row(post).media[0].media), FACE),
        (Suspend(ann), NONE),
        (Unsuspend(ann), FACE),
        (UpdateProfile(ann, private=False), ALL),
        (UpdateProfile(ann, avatar_media=0), ALL),
    ):
        network.run(ann, command)
        network.settle()
        network.check()
        assert public(network, post) == (False, want), command


def test_the_blobs_of_a_private_accounts_post_are_not_public(network, ann):
    network.run(ann, UpdateProfile(ann, private=True))
    post = network.post(ann)
    network.settle()
    assert public(network, post) == (False, NONE)
    network.check()


def test_equal_variants_share_one_blob(network, ann):
    made = network.photo(ann)
    network.make_ready(made.media[0], alike=True)
    network.settle()
    network.check()
    assert public(network, made.post) == (False, ALL)
    network.delete(ann, made.post)
    network.settle()
    network.check()


@pytest.mark.slow
def test_the_visibility_of_many_media_changes_in_pieces(network, ann):
    for _ in range(media.MEDIA_PER_PIECE + 3):
        network.post(ann)
    network.settle()
    network.run(ann, UpdateProfile(ann, private=True))
    network.settle()
    network.check()


# --- limits --------------------------------------------------------------------------------------------
@pytest.mark.slow
def test_the_largest_commands_stay_within_the_limit_of_rows(network, ann, monkeypatch):
    """The last medium of four full albums publishes all of them. Then the account is deleted."""
    most = 0
    flush = Overlay.flush

    def watch(self):
        nonlocal most
        most = max(most, self.changed)
        flush(self)

    monkeypatch.setattr(Overlay, "flush", watch)
    last = network.promise(ann).media
    for _ in range(UNFINISHED_POSTS_PER_MEDIUM_MAX):
        network.album(ann, *[network.ready_medium(ann) for _ in range(9)], last)
    network.store(ann, last)
    home = partition_of(ann)
    sent = network.head(home).sent
    network.make_ready(last)
    assert network.head(home).sent - sent == (36 + 1) * 8
    for _ in range(60):
        network.post(ann)
    network.settle()
    network.check()
    network.run(ann, account_deletion.DeleteAccount(ann))
    network.settle()
    assert not network.dead_letters()
    network.collect_all()
    assert network.leftovers() == set()
    assert ROWS_PER_APPLY_MAX / 3 < most <= ROWS_PER_APPLY_MAX, most


def test_a_block_hides_posts(network, ann, bob):
    post = network.post(ann)
    network.run(post, Like(bob, post))
    network.run(ann, BlockUser(ann, bob))
    network.settle()
    refused("not_found", network.run, post, Like(bob, post))
    refused("not_found", network.run, post, likes.Unlike(bob, post))
    refused("not_found", network.run, post, edit(bob, post))


def test_replayed_commands_give_equal_digests(network, ann, bob):
    post = network.post(ann, "x #y")
    album = network.album(ann, network.ready_medium(ann), network.promise(ann).media).post
    network.run(post, Like(bob, post))
    network.run(post, comments.AddComment(bob, post, "oh"))
    network.settle()
    network.run(ann, UpdateProfile(ann, private=True))
    network.run(album, edit(ann, album, caption="z"))
    network.settle()
    network.delete(ann, post)
    network.run(bob, account_deletion.DeleteAccount(bob))
    network.settle()
    again = MediaNetwork()
    for partition, data in network.log:
        again.replay(partition, data)
    assert [again.digest(n) for n in range(256)] == [network.digest(n) for n in range(256)]
