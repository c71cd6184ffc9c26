"""Legal holds: what authors change or delete is kept until the hold ends, and then deleted for good."""

import pytest

from node.features.accounts.commands import UpdateProfile
from node.features.deletion.commands import DeleteAccount
from node.features.moderation import case_commands as cases
from node.features.moderation import legal_hold_commands as legal_holds
from node.features.moderation.legal_hold_commands import EndDueHold, EndHold, HoldContent
from node.features.posts.commands import Created, CreatePost, EditPost
from node.features.posts.comment_commands import AddComment, Added, DeleteComment
from node.features.replacements.commands import ReplaceFile
from node.social import blob_references as blobs
from node.social import legal_copies, legal_rows
from node.social.audit import STREAMS, AuditEntry, Recorded, RecordEvents
from node.social.findings import Finding
from node.social.keys import SITE_PARTITION
from node.social.legal_rows import HELD, HOLDS, KEPT, KEPT_FILES
from storage.rows import Table
from tests.node.features.deletion.test_commands import share_with_guests
from tests.node.features.trash.test_commands import empty
from tests.node.social.media_fixture import DAY_MS, all_rows
from tests.node.social.moderation_fixture import decide, report
from tests.node.social.social_fixture import SocialNetwork, refused


def hold(network, kind, subject, author, until_ms=0, settles=True):
    command = HoldContent(kind, subject, author, "ann", "an investigation", 0, until_ms, 256)
    made = network.run_in(SITE_PARTITION, command, int)
    if settles:
        network.settle()
    return made


def end(network, made):
    network.run_in(SITE_PARTITION, EndHold(made))
    network.settle()


def kept(network, *kinds):
    """Pairs (why, text) of the copies of these kinds, the oldest first."""
    found = sorted((key.copy, copy) for key, copy in all_rows(network.rows, KEPT) if copy.kind in kinds)
    return [(copy.why, copy.text) for _, copy in found]


def rows_of_holds(network):
    tables = [table for table in vars(legal_rows).values() if isinstance(table, Table)]
    tables += [legal_holds.KEPT_REPORTS, legal_holds.KEPT_ENTRIES]
    return {table.key.__name__ for table in tables if next(all_rows(network.rows, table), None)}


def test_a_held_post_is_kept_with_its_comments_and_files_until_the_hold_ends(network, ann, bob):
    post, other = network.post(ann, "first"), network.post(ann)
    original = network.row(post).media[0].original
    comment = network.run(post, AddComment(bob, post, "well seen"), Added).comment
    network.run(post, AddComment(bob, post, "really"), Added)
    made = hold(network, "post", post, ann)
    network.run(ann, EditPost(ann, post, "second", (), None, ()))
    network.run(post, DeleteComment(bob, comment))
    network.delete(ann, post)
    network.delete(ann, other)
    network.settle()
    network.check()
    assert network.row(post) is None
    assert kept(network, "post") == [("changed", "first"), ("deleted", "second")]
    assert kept(network, "comment") == [("deleted", "well seen"), ("deleted", "really")]
    assert blobs.is_only_held(network.rows, original)
    network.collect_all()
    assert blobs.served(network.rows, original)
    assert len(list(all_rows(network.rows, KEPT_FILES))) == 1
    end(network, made)
    network.check()
    assert rows_of_holds(network) == set()
    network.collect_all()
    assert not blobs.is_known(network.rows, original)


def test_a_held_account_can_be_deleted_and_everything_is_kept(network, ann, bob, cat):
    post = share_with_guests(network, ann)
    network.run(ann, UpdateProfile(ann, bio="before", avatar_media=network.ready_medium(ann)))
    foreign = network.post(bob)
    network.run(foreign, AddComment(ann, foreign, "on another post"), Added)
    network.run(post, AddComment(cat, post, "on the held one"), Added)
    report(network, Finding("post", post, ann, "report", "spam", "rubbish", by=bob))
    entries = [
        Recorded(STREAMS["sign_ups"], AuditEntry("sign_up", 1, user, name, "", "192.0.2.7", 1))
        for user, name in ((ann, "ann"), (bob, "bob"))
    ]
    network.run_in(SITE_PARTITION, RecordEvents(tuple(entries)))
    made = hold(network, "user", ann, ann)
    network.run(ann, UpdateProfile(ann, bio="after", avatar_media=0))
    later = network.post(ann, "after the hold began")
    network.run(ann, DeleteAccount(ann))
    network.settle()
    network.check()
    assert network.row(later) is None and cases.case_of(network.rows, ann) is None
    assert kept(network, "user") == [("since", "before"), ("since", "after"), ("deleted", "after")]
    assert ("deleted", "after the hold began") in kept(network, "post")
    assert len(kept(network, "guest_photo")) == 1
    assert {text for _, text in kept(network, "comment")} == {"on another post", "on the held one"}
    [(_, found)] = legal_holds.kept_reports(network.rows, made)
    assert found.text == "rubbish"
    [entry] = legal_holds.kept_entries(network.rows, made).values()
    assert entry.address == "192.0.2.7"
    files = [key.hash for key, _ in all_rows(network.rows, KEPT_FILES)]
    network.collect_all()
    assert len(files) == 4 and all(blobs.served(network.rows, one) for one in files)
    end(network, made)
    network.collect_all()
    assert rows_of_holds(network) == set()
    assert not any(blobs.is_known(network.rows, one) for one in files)


@pytest.mark.parametrize("kind", ["post", "user"])
def test_a_replaced_file_is_kept_until_the_hold_ends(network, ann, kind):
    media, new = network.ready_medium(ann), network.ready_medium(ann)
    old_file, new_file = (network.medium(ann, each).original for each in (media, new))
    _, post = (network.album(ann, media).post for _ in range(2))
    made = hold(network, kind, post if kind == "post" else ann, ann)
    empty(network, ann, network.run(ann, ReplaceFile(ann, media, new)))
    network.settle()
    network.check()
    network.collect_all()
    assert network.row(post).media[0].original == new_file
    assert blobs.is_only_held(network.rows, old_file) and blobs.served(network.rows, old_file)
    end(network, made)
    network.collect_all()
    assert not blobs.is_known(network.rows, old_file) and blobs.served(network.rows, new_file)


def test_two_holds_keep_the_same_content_until_both_have_ended(network, ann):
    post = network.post(ann)
    original = network.row(post).media[0].original
    first, second = hold(network, "post", post, ann), hold(network, "user", ann, ann)
    assert hold(network, "post", post, ann, until_ms=5) == first
    network.delete(ann, post)
    network.settle()
    network.run_in(SITE_PARTITION, EndDueHold())
    network.run_in(SITE_PARTITION, EndDueHold())
    network.settle()
    assert [key.hold for key, _ in all_rows(network.rows, HOLDS)] == [second]
    network.check()
    network.collect_all()
    assert blobs.served(network.rows, original) and len(kept(network, "post")) == 1
    end(network, second)
    network.collect_all()
    assert not blobs.is_known(network.rows, original)


def test_posts_that_moderators_delete_are_kept(network, ann, bob):
    post = network.post(ann, "illegal")
    comment = network.run(post, AddComment(bob, post, "too"), Added).comment
    hold(network, "user", ann, ann)
    hold(network, "comment", comment, bob)
    network.settle()
    decide(network, bob, "hide", ("comment", comment))
    network.settle()
    decide(network, bob, "delete", ("comment", comment))
    decide(network, ann, "delete", ("post", post))
    network.settle()
    network.check()
    assert kept(network, "post") == [("deleted", "illegal")]
    assert kept(network, "comment") == [("deleted", "too")] * 2  # one for each hold


def test_nobody_can_fill_the_disk_through_a_hold(network, ann, monkeypatch):
    monkeypatch.setattr(legal_copies, "COPIES_MAX", 2)
    monkeypatch.setattr(legal_copies, "BYTES_MAX", 1500)  # each photo has 1000
    old = [network.post(ann, "old") for _ in range(3)]
    made = hold(network, "user", ann, ann)
    for number in range(4):
        network.delete(ann, network.post(ann, f"new {number}"))
    for post in old:
        network.delete(ann, post)
    network.settle()
    network.check()
    assert [text for _, text in kept(network, "post")] == ["new 0", "new 1", "old", "old", "old"]
    assert len(list(all_rows(network.rows, KEPT_FILES))) == 4
    [(_, use)] = all_rows(network.rows, legal_rows.HOLD_USES)
    assert (use.copies, use.bytes, use.skipped) == (2, 1000, 5)
    end(network, made)
    assert rows_of_holds(network) == set()


@pytest.mark.slow
def test_large_albums_and_many_comments_stay_within_the_limits_of_an_apply(network, ann, bob):
    albums = [network.album(ann, *[network.ready_medium(ann) for _ in range(10)]).post for _ in range(8)]
    made = []
    for number in range(250):
        comment = AddComment(bob, albums[0], str(number))
        made.append(network.run(albums[0], comment, Added).comment)
    hold(network, "user", ann, ann)
    hold(network, "user", bob, bob)
    for kind, subject, author in (("post", albums[0], ann), *(("comment", one, bob) for one in made[:150])):
        hold(network, kind, subject, author, settles=False)
    network.settle()
    network.run(ann, DeleteAccount(ann))
    network.settle()
    network.check()
    assert len(kept(network, "comment")) == 3 * 250 + 150
    for hold_id, _ in legal_holds.list_all(network.rows):
        network.run_in(SITE_PARTITION, EndHold(hold_id))
    network.settle()
    network.collect_all()
    assert rows_of_holds(network) == set() and not network.dead_letters()


def test_wrong_holds_are_refused_and_older_nodes_get_none(network, ann, monkeypatch):
    def refuse(code, kind="user", reason="a reason"):
        command = HoldContent(kind, ann, ann, "ann", reason, 0, 0, 256)
        return refused(code, network.run_in, SITE_PARTITION, command)

    refuse("invalid_field", kind="planet")
    refuse("invalid_field", reason=" ")
    refuse("invalid_field", reason="x" * 1001)
    refused("not_found", network.run_in, SITE_PARTITION, EndHold(5))
    monkeypatch.setattr(legal_holds, "HOLDS_MAX", 0)
    refuse("conflict")
    network.level = 5
    assert "must be upgraded" in refuse("conflict")


def test_a_replay_gives_the_same_rows(network, ann):
    post = network.post(ann, "one")
    made = hold(network, "user", ann, ann)
    network.run(ann, EditPost(ann, post, "two", (), None, ()))
    network.run(ann, DeleteAccount(ann))
    network.settle()
    again = SocialNetwork(256)
    for partition, data in network.log:
        again.replay(partition, data)
    assert all(again.digest(number) == network.digest(number) for number in range(256))
    assert HELD.has(again.rows, HELD.key(17, ann)) and made


@pytest.mark.parametrize("kind", ["post", "draft"])
def test_drafts_and_unfinished_posts_are_kept_too(network, ann, kind):
    from node.features.posts.choices import Choices

    choices = Choices(draft=True) if kind == "draft" else None
    media = network.ready_medium(ann)
    post = network.run(ann, CreatePost(ann, "mine", "", (), (media,), choices), Created).post
    network.now += DAY_MS
    hold(network, "post", post, ann)
    network.delete(ann, post)
    network.settle()
    assert kept(network, "post") == [("deleted", "mine")]
