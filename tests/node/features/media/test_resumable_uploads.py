"""Resumable uploads in the state machine: offsets, short parts, joining, quotas, and what is left of them."""

import random
from base64 import b64encode

import pytest
from blake3 import blake3

from cluster.partition.apply import ROWS_PER_APPLY_MAX
from node.features.accounts.commands import SignedUp, SignUp, UpdateProfile
from node.features.deletion import commands as account_deletion
from node.features.media import resumable_upload_commands as uploads
from node.features.media.focal_point_commands import SetFocus
from node.features.media.resumable_upload_commands import (
    LIFETIME_MS,
    AppendPart,
    Begun,
    EndUpload,
    ExpireResumable,
    FinishUpload,
    JoinUploads,
)
from node.features.media.upload_commands import MORE_VIDEO_TYPES, VIDEO_TYPES
from node.features.posts import commands as posts
from node.images import probe
from node.social import blob_references as blobs
from node.social.space_claims import UnfinishedUploads, unfinished_uploads
from storage.ids import partition_of
from storage.part_list import PART_BYTES, PARTS_MAX, Part, PartList, list_name
from storage.rows import Overlay
from tests.node.features.messages.test_commands import send, talk
from tests.node.social.media_fixture import JPEG, MediaNetwork, all_rows
from tests.node.social.social_fixture import DAY_MS, refused

MIB = 1 << 20


@pytest.fixture
def network():
    return MediaNetwork()


@pytest.fixture
def ann(network):
    return network.sign_up("ann")


def parts_of(network, owner, upload):
    return list(uploads.stored_parts(network.rows, owner, upload))


def join_parts(network, owner, uploads_, media, number=7, more=()):
    """Store the list of the parts of these uploads, and return its name."""
    lists = [(network.resumable(owner, one).number, parts_of(network, owner, one)) for one in uploads_]
    lists += more
    encoded = PartList([part for _, listed in lists for part in listed]).encode()
    held = tuple((held, len(listed)) for held, listed in lists)
    name = list_name(encoded)
    command = blobs.JoinParts(encoded, held, blobs.PROVISIONAL | number, media, owner, JPEG)
    network.run_in(blobs.blob_partition(name), command)
    return name


def finish(network, owner, upload, last="last", number=7):
    """Store the last part and finish a whole upload."""
    found = network.resumable(owner, upload)
    part = Part(blake3(str(last).encode()).digest(), found.size - found.offset)
    network.store_blob(part.hash, found.number, owner, part.size, blobs.PART_TYPE)
    name = join_parts(network, owner, [upload], upload, number, [(found.number, [part])])
    network.run(owner, FinishUpload(owner, upload, found.offset, name, JPEG))
    return name


def join(network, owner, *uploads_, number=7):
    name = join_parts(network, owner, uploads_, blobs.PROVISIONAL | 99, number)
    command = JoinUploads(owner, uploads_, "", name, JPEG, blobs.PROVISIONAL | 99)
    return network.run(owner, command, Begun).upload


def test_a_finished_upload_is_a_medium_that_can_be_posted(network, ann):
    alt = b64encode(b"Hills").decode()
    upload = network.begin_upload(ann, 2 * PART_BYTES + 5, metadata=f"alt {alt},filename")
    network.append(ann, upload, "a")
    network.append(ann, upload, "b")
    name = finish(network, ann, upload)
    medium = network.medium(ann, upload)
    assert (medium.state, medium.alt, medium.original) == ("stored", "Hills", name)
    assert network.resumable(ann, upload).offset == medium.size == 2 * PART_BYTES + 5
    network.settle()
    network.check()
    network.run(ann, FinishUpload(ann, upload, 2 * PART_BYTES, name, JPEG))  # the response was lost
    made = network.run(ann, posts.CreatePost(ann, "", "", (), (upload,)), posts.Created)
    assert made.status == "processing"
    refused("conflict", network.run, ann, EndUpload(ann, upload))
    network.delete(ann, made.post)
    assert uploads.find(network.rows, ann, upload, network.now) is None


def test_a_finished_upload_that_nothing_uses_is_deleted_after_a_day(network, ann):
    used, avatar, unused = (network.begin_upload(ann, PART_BYTES + 1) for _ in range(3))
    network.now += LIFETIME_MS - 1000
    for number, upload in enumerate((used, avatar, unused)):
        network.append(ann, upload, upload)
        finish(network, ann, upload, upload, number)
    network.make_ready(avatar)
    network.run(ann, UpdateProfile(ann, avatar_media=avatar))
    network.run(ann, posts.CreatePost(ann, "", "", (), (used,)), posts.Created)
    network.now += LIFETIME_MS - 1000
    network.run(ann, ExpireResumable())
    assert network.medium(ann, unused)  # a day begins when the upload ends
    network.now += 1000
    network.run(ann, ExpireResumable())
    kept = [network.medium(ann, upload) is not None for upload in (used, avatar, unused)]
    assert kept == [True, True, False] and network.resumable(ann, unused) is None
    network.settle()
    network.check()


def test_a_photo_that_was_sent_in_a_message_is_in_use(network, ann):
    upload = network.begin_upload(ann, PART_BYTES + 5)
    network.append(ann, upload, "a")
    finish(network, ann, upload)
    conversation = talk(network, ann, network.sign_up("bob"))
    send(network, ann, conversation, "", (upload,))
    network.settle()
    refused("conflict", network.run, ann, EndUpload(ann, upload))
    network.now += LIFETIME_MS + 1
    network.run(ann, ExpireResumable())
    assert network.medium(ann, upload) is not None and network.resumable(ann, upload) is None


def test_videos_have_no_focal_point(network, ann):
    upload, blob = network.begin_upload(ann, 1000), network.picture()
    network.store_blob(blob, upload, ann, 1000, "video/mp4")
    network.run(ann, FinishUpload(ann, upload, 0, blob, "video/mp4"))
    network.make_ready(upload)
    detail = refused("conflict", network.run, ann, SetFocus(ann, upload, (10, 20)))
    assert "only photos" in detail


def test_only_the_next_part_can_be_appended_and_only_by_the_owner(network, ann):
    ben = network.sign_up("ben", partition_of(ann))
    upload = network.begin_upload(ann, 3 * PART_BYTES)
    network.append(ann, upload, "a")
    for offset in (0, PART_BYTES + 1, 2 * PART_BYTES):
        refused("conflict", network.append, ann, upload, "b", offset=offset)
    part = (b"b" * 32, PART_BYTES, False)
    refused("not_found", network.run, ann, AppendPart(ben, upload, PART_BYTES, *part))
    refused("not_found", network.run, ann, EndUpload(ben, upload))
    refused("conflict", network.run, ann, FinishUpload(ann, upload, 0, b"b" * 32, JPEG))
    network.append(ann, upload, "b")
    refused("size_mismatch", network.append, ann, upload, "c")  # `FinishUpload` takes the last one
    network.now += LIFETIME_MS
    refused("not_found", network.append, ann, upload, "c", 5)


def test_a_short_part_can_be_replaced_by_one_that_begins_with_it(network, ann):
    upload = network.begin_upload(ann, 2 * PART_BYTES, partial=True)
    network.append(ann, upload, "a", 5)
    refused("size_mismatch", network.append, ann, upload, "ab", 5, replaces_last=True)
    network.append(ann, upload, "abc", PART_BYTES, replaces_last=True)
    network.append(ann, upload, "d")
    assert [part.size for part in parts_of(network, ann, upload)] == [PART_BYTES, PART_BYTES]
    assert network.resumable(ann, upload).offset == 2 * PART_BYTES


def test_partial_uploads_are_joined_once(network, ann):
    first, second = (network.begin_upload(ann, 2 * PART_BYTES, partial=True) for _ in range(2))
    network.append(ann, first, "a")
    incomplete = JoinUploads(ann, (first, second), "", b"x" * 32, JPEG, 5)
    refused("conflict", network.run, ann, incomplete)
    for upload, name in ((first, "same"), (second, "same"), (second, "b")):
        network.append(ann, upload, name)
    joined = join(network, ann, first, second)
    again = JoinUploads(ann, (first, second), "", b"", "", 0)  # the response was lost
    assert network.run(ann, again, Begun).upload == joined
    for others in ((second, first), (first,)):
        refused("conflict", network.run, ann, JoinUploads(ann, others, "", b"", "", 0))
    assert unfinished_uploads(network.rows, ann) == UnfinishedUploads(0, 0)
    network.settle()
    assert network.medium(ann, joined).size == 4 * PART_BYTES
    network.collect_all()
    network.check()
    assert uploads.find(network.rows, ann, joined, network.now) is None  # it has expired


def test_an_attempt_to_finish_can_be_repeated_with_other_parts(network, ann):
    """If the list of the first attempt is deleted, the parts that both lists share must stay."""
    upload = network.begin_upload(ann, 2 * PART_BYTES)
    network.append(ann, upload, "a")
    found = network.resumable(ann, upload)
    network.store_blob(b"x" * 32, found.number, ann, 9, blobs.PART_TYPE)
    join_parts(network, ann, [upload], upload, 1, [(found.number, [Part(b"x" * 32, 9)])])
    network.settle()
    name = finish(network, ann, upload, number=2)
    network.settle()
    network.collect_all()
    network.check()
    assert network.medium(ann, upload).original == name


def test_quotas(network, ann):
    refused("quota_reached", network.begin_upload, ann, 101, bytes_max=100)
    network.photo(ann)  # 1000 bytes
    first = network.begin_upload(ann, 4000, bytes_max=5000)
    detail = refused("quota_reached", network.begin_upload, ann, 1, bytes_max=5000)
    assert "5000 of 5000 bytes" in detail
    network.run(ann, EndUpload(ann, first))
    for _ in range(2):
        network.begin_upload(ann, 2000, bytes_max=5000, uploads_max=2)
    refused("too_many_uploads", network.begin_upload, ann, 1, uploads_max=2)
    for metadata in ("a" * 9000, "alt %", f"alt {b64encode(bytes(2)).decode()}"):
        refused("invalid_field", network.begin_upload, ann, 1, metadata=metadata)
    refused("invalid_field", network.begin_upload, ann, 0)


def test_unfinished_uploads_expire_with_their_parts(network, ann):
    for number in range(uploads.EXPIRED_AT_ONCE_MAX + 1):
        upload = network.begin_upload(ann, 3 * PART_BYTES, uploads_max=1000)
        network.append(ann, upload, number)
        network.append(ann, upload, "same")
    home = partition_of(ann)
    network.run(ann, ExpireResumable())
    assert network.resumable(ann, upload) is not None
    network.now = uploads.next_expiry_ms(network.rows, home) + 1000
    for _ in range(2):
        network.run(ann, ExpireResumable())
    network.settle()
    assert uploads.next_expiry_ms(network.rows, home) is None
    # They were never a part of anything, so they can be deleted at once.
    collectable = {
        blob for part in range(256) for blob in blobs.collectable(network.rows, part, network.now + 1)
    }
    assert len(collectable) == uploads.EXPIRED_AT_ONCE_MAX + 2
    network.collect_all()
    network.run(ann, account_deletion.DeleteAccount(ann))
    network.settle()
    assert not network.leftovers()


def test_the_largest_uploads_change_a_bounded_number_of_rows(network):
    ann = network.run_in(3, SignUp("ann", "", "$", b"", 0), SignedUp).user
    uploads_ = [network.begin_upload(ann, 1 << 32, partial=True, uploads_max=1000) for _ in range(41)]
    table, rows = uploads.UPLOAD_PARTS, Overlay(network.rows)
    full = PartList([Part(b"p" * 32, 1)] * uploads.PARTS_PER_ROW).encode()
    for upload in uploads_:
        found = network.resumable(ann, upload)
        row = uploads.replace(found, offset=found.size, parts=PARTS_MAX)
        uploads.RESUMABLE.put(rows, uploads.ResumableKey(ann, upload), row)
        for number in range(PARTS_MAX // uploads.PARTS_PER_ROW):
            table.put(rows, table.key(ann, upload, number), full)
    rows.flush()
    refused("too_large", network.run, ann, JoinUploads(ann, tuple(uploads_), "", b"b" * 32, JPEG, 5))
    network.now += DAY_MS
    network.run(ann, ExpireResumable())  # an apply with more than ROWS_PER_APPLY_MAX rows is an error
    assert len(list(all_rows(network.rows, uploads.RESUMABLE))) == 1 and ROWS_PER_APPLY_MAX == 2000


def test_types_are_those_that_the_node_detects():
    assert {kind.mime for kind in probe.VIDEO_TYPES} == VIDEO_TYPES | MORE_VIDEO_TYPES


def test_uploads_never_need_more_parts_than_a_list_can_have():
    """Whatever the sizes of the requests, and whether what arrived of a request is kept."""
    rng = random.Random(5)
    for size in [1, PART_BYTES, PART_BYTES + 1, *(rng.randrange(1, 40 * PART_BYTES) for _ in range(60))]:
        parts, offset = [], 0
        while offset < size:
            body = min(size - offset, rng.choice((1000, MIB, 5 * MIB, 9 * MIB, 30 * MIB)))
            offset += body
            if uploads.must_extend_last(size, parts):
                body += parts.pop().size
            while body:
                parts.append(Part(bytes(32), min(body, PART_BYTES)))
                body -= parts[-1].size
            assert sum(part.size for part in parts) == offset
        assert len(parts) <= uploads.parts_max(size)
    assert uploads.parts_max(4 << 30) == PARTS_MAX
