"""The rows of a remake: which photos it finds, in which order, and what ends it."""

from node.features.media import remake_commands as remakes
from node.features.media.derived_commands import ReplaceVariants
from node.features.media.remake_commands import BeginRemake, RecordRemake, StopRemake, next_old
from node.social.records import MediaMore
from storage.ids import ID_MAX, partition_of
from tests.node.social.social_fixture import refused

SETTINGS = 7
VIDEO_SETTINGS = 1


def begin(network, partition, since_ms=0, user=0):
    network.run_in(partition, BeginRemake(network.now, since_ms, user, SETTINGS))
    return remakes.remake_of(network.rows, partition)


def found(network, partition, remake):
    """Return all photos that the remake finds, as (owner, medium)."""
    place, photos = (0, 0), []
    while True:
        owner, media, medium = next_old(network.rows, partition, remake, *place, VIDEO_SETTINGS)
        if owner == ID_MAX:
            return photos
        if medium is not None:
            photos.append((owner, media))
        place = owner, media


def test_all_old_photos_of_a_partition_are_found_once(network, monkeypatch):
    monkeypatch.setattr(remakes, "ROWS_READ_MAX", 2)
    users = [network.sign_up(name, 3) for name in ("ann", "ben", "cat")]
    other = network.sign_up("dan", 4)
    photos = [(user, network.ready_medium(user)) for user in (*users, *users, other)]
    network.promise(users[0])  # never uploaded
    remake = begin(network, 3)
    assert found(network, 3, remake) == sorted(photos[:-1])
    middle = network.medium(*photos[4]).created_ms
    assert found(network, 3, begin(network, 3, since_ms=middle)) == sorted(photos[4:-1])
    assert found(network, 3, begin(network, 3, user=users[1])) == [photos[1], photos[4]]
    owner, media = photos[0]
    medium = network.medium(owner, media)
    variants = network.variants(media, owner, b"again")
    more = MediaMore(settings=SETTINGS)
    network.run(owner, ReplaceVariants(owner, media, medium.original, "L00000fR", variants, more))
    assert (owner, media) not in found(network, 3, begin(network, 3))


def test_progress_counts_only_for_the_remake_that_made_it(network, ann):
    home = partition_of(ann)
    first = begin(network, home)
    record = RecordRemake(first.begun_ms, ann, 5, 3, 1, is_complete=False)
    network.run_in(home, record)
    network.run_in(home, record)
    after = remakes.remake_of(network.rows, home)
    assert (after.owner, after.media, after.made, after.failed, after.ended_ms) == (ann, 5, 6, 2, 0)
    second = begin(network, home)
    assert (second.owner, second.made) == (0, 0)
    refused("conflict", network.run_in, home, record)
    complete = RecordRemake(second.begun_ms, ID_MAX, 0, 0, 0, is_complete=True)
    network.run_in(home, complete)
    refused("conflict", network.run_in, home, complete)
    network.run_in(home, StopRemake())
    assert not remakes.remake_of(network.rows, home).stopped


def test_a_stopped_remake_accepts_no_progress(network, ann):
    home = partition_of(ann)
    remake = begin(network, home)
    network.run_in(home, StopRemake())
    assert remakes.remake_of(network.rows, home).stopped
    refused("conflict", network.run_in, home, RecordRemake(remake.begun_ms, 1, 1, 1, 0, is_complete=False))
