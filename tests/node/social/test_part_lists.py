"""Large blobs: only their lists refer to the parts, and parts are released exactly once."""

import pytest

from cluster.partition.commands import Deliver, Delivery
from node.features.deletion import commands as account_deletion
from node.operations.backups.missing_photos import photos_of
from node.social import blob_references as blobs
from node.social import records as tables
from node.social.blob_references import PROVISIONAL, CollectSoon, Drop, ReferenceParts, blob_partition
from node.social.state_machine import encode
from storage.part_list import PART_BYTES, PARTS_MAX, PartList, list_name
from tests.node.social.media_fixture import JPEG, MediaNetwork, all_rows, parts
from tests.node.social.social_fixture import DAY_MS, refused

OTHER = 999  # a partition that has sent no messages yet


@pytest.fixture
def network():
    return MediaNetwork()


@pytest.fixture
def ann(network):
    return network.sign_up("ann")


def row(network, blob):
    return tables.BLOBS.get(network.rows, tables.BLOBS.key(blob_partition(blob), blob))


def held_by(network, part):
    return [key.media for key, _ in all_rows(network.rows, tables.BLOB_REFERENCES) if key.hash == part]


def test_a_large_photo_refers_to_its_list_and_the_list_to_its_parts(network, ann):
    listed = parts("a", "b", "a")
    made = network.photo(ann, parts=listed)
    network.settle()
    network.check()
    name = network.medium(ann, made.media[0]).original
    assert name == list_name(listed.encode())
    whole = blobs.served(network.rows, name)
    assert (whole.size, whole.type, whole.public) == (3 * PART_BYTES, JPEG, 0)
    assert blobs.part_list(network.rows, name, whole).parts == listed.parts
    assert not blobs.is_file(network.rows, name, whole)
    for part in listed.hashes():
        assert row(network, part).references == 1 and row(network, part).type == ""
        assert blobs.is_file(network.rows, part, row(network, part))


def test_only_files_are_listed_as_referenced(network, ann):
    listed = parts("a", "b")
    network.photo(ann, parts=listed)
    network.settle()
    found = {
        digest: size for home in range(256) for digest, size in blobs.referenced(network.rows, home, b"", 100)
    }
    assert found == dict(listed.parts)


def test_parts_are_deleted_after_their_list(network, ann):
    listed = parts("a", "b")
    made = network.photo(ann, parts=listed)
    network.settle()
    network.delete(ann, made.post)
    network.settle()
    assert all(row(network, part.hash).references == 1 for part in listed.parts)
    network.now += DAY_MS
    name = list_name(listed.encode())
    network.run_in(blob_partition(name), blobs.Collect(name))
    network.settle()
    assert row(network, name) is None
    for part in listed.hashes():  # they have been unused as long as the list
        network.run_in(blob_partition(part), blobs.Collect(part))
    assert not list(all_rows(network.rows, tables.BLOBS))
    assert network.dead_letters() == 0


def test_the_same_photo_is_stored_once_and_survives_the_deletion_of_one_post(network, ann):
    ben = network.sign_up("ben")
    listed = parts("a", "b")
    first, second = network.photo(ann, parts=listed), network.photo(ben, parts=listed)
    network.settle()
    network.check()
    assert [row(network, part.hash).references for part in listed.parts] == [1, 1]
    assert row(network, list_name(listed.encode())).references == 2
    network.delete(ann, first.post)
    network.settle()
    network.collect_all()
    network.check()
    assert row(network, list_name(listed.encode())).references == 1
    network.delete(ben, second.post)
    network.settle()
    network.collect_all()
    assert not list(all_rows(network.rows, tables.BLOBS))


def test_photos_share_parts(network, ann):
    made = [network.photo(ann, parts=parts(*names)) for names in ("ab", "bc")]
    network.settle()
    network.check()
    shared = parts("b").parts[0].hash
    assert row(network, shared).references == 2
    network.delete(ann, made[0].post)
    network.settle()
    network.collect_all()
    network.check()
    assert row(network, shared).references == 1 and row(network, parts("a").parts[0].hash) is None


def test_the_photos_of_a_missing_part_are_found(network, ann):
    made = [network.photo(ann, parts=parts(*names)) for names in ("ab", "bc")]
    network.settle()
    for names, want in (("a", made[:1]), ("b", made), ("c", made[1:])):
        found = photos_of(network.rows, [part.hash for part in parts(names).parts])
        assert {photo.posts for photo in found} == {(str(one.post),) for one in want}
        assert {photo.username for photo in found} == {"ann"}


def test_a_photo_with_the_bytes_of_a_part_keeps_its_type(network, ann):
    """Otherwise, anybody could hide a public photo by uploading a large one that contains it."""
    listed = parts("a", "b")
    photo = listed.parts[1].hash
    network.store_blob(photo, PROVISIONAL | 5, ann, PART_BYTES)
    network.photo(ann, parts=listed)
    network.settle()
    assert row(network, photo).type == JPEG
    network.store_blob(listed.parts[0].hash, PROVISIONAL | 5, ann, PART_BYTES)
    assert row(network, listed.parts[0].hash).type == JPEG


def test_an_upload_that_ends_before_its_list_is_deleted(network):
    for part in parts("a", "b").parts:
        network.store_blob(part.hash, PROVISIONAL | 5, 0, part.size, blobs.PART_TYPE)
    network.collect_all()
    assert not network.leftovers()


def test_an_upload_that_ends_before_its_post_is_deleted(network):
    network.store_large(parts("a", "b"), PROVISIONAL | 5, 9)
    network.settle()
    network.collect_all()
    assert not network.leftovers() and network.dead_letters() == 0


def test_a_repeated_command_changes_nothing(network):
    listed = parts("a", "b")
    name = network.store_large(listed, PROVISIONAL | 5, 9)
    network.settle()
    home = blob_partition(name)
    before = tables.PART_LISTS.get(network.rows, tables.PART_LISTS.key(home, name))
    network.run_in(home, ReferenceParts(listed.encode(), before.number, PROVISIONAL | 5, 9, JPEG))
    network.settle()
    assert tables.PART_LISTS.get(network.rows, tables.PART_LISTS.key(home, name)) == before
    assert row(network, name).references == 1
    assert all(held_by(network, part.hash) == [before.number] for part in listed.parts)


def test_uploading_a_photo_again_repairs_a_list_that_has_lost_a_part(network, ann):
    listed = parts("a", "b")
    network.photo(ann, parts=listed)
    network.settle()
    name, lost = list_name(listed.encode()), listed.parts[0].hash
    number = tables.PART_LISTS.get(network.rows, tables.PART_LISTS.key(blob_partition(name), name)).number
    message = Delivery(OTHER, 0, 1, encode(Drop(lost, number)))
    network.apply(blob_partition(lost), Deliver(network.now, network.level, bytes(16), (message,)))
    assert row(network, lost).references == 0
    network.photo(ann, parts=listed)
    network.settle()
    network.check()


@pytest.mark.slow
def test_the_longest_list_is_kept_and_released_in_pieces(network, ann):
    listed = parts(*range(PARTS_MAX))
    network.photo(ann, parts=listed)
    network.photo(ann, parts=listed)
    name = list_name(listed.encode())
    assert network.working_partitions() == [blob_partition(name)]
    network.settle()
    network.check()
    network.run(ann, account_deletion.DeleteAccount(ann))
    network.settle()
    network.now += DAY_MS
    network.run_in(blob_partition(name), CollectSoon(name))
    network.settle()
    assert {row(network, part.hash).references for part in listed.parts} == {0}
    network.collect_all()
    assert not network.leftovers()


def test_a_blob_of_at_most_8_mib_is_no_list(network):
    for one in (PartList(), parts("a"), parts("a", "b", size=100)):
        refused("invalid_field", network.store_large, one, PROVISIONAL | 5, 9)
    refused("invalid_field", network.run_in, 0, ReferenceParts(b"no list", 1, 2, 3, JPEG))
