"""Derived files: who may see them, deletion, two nodes that make the same file, and variants made again."""

import pytest
from blake3 import blake3

from node.features.accounts.commands import UpdateProfile
from node.features.deletion.commands import DeleteAccount
from node.features.media import derived_commands as derived
from node.features.media.derived_commands import AddDerived, ReplaceVariants
from node.social import media
from node.social.blob_references import blob_partition
from node.social.media import ORIGINAL
from node.social.records import BLOBS, USERS, DerivedBlob, MediaMore
from tests.node.social.social_fixture import refused


def add(network, owner, media_id, *names, mark=b""):
    """Store files and report them. Returns their hashes."""
    original = network.medium(owner, media_id).original
    files = tuple(DerivedBlob(name, blake3(original + name.encode() + mark).digest()) for name in names)
    for one in files:
        network.store_blob(one.blob, media_id, owner, 10, "image/webp")
    network.run(media_id, AddDerived(owner, media_id, original, files))
    return [one.blob for one in files]


def is_public(network, blob):
    row = BLOBS.get(network.rows, BLOBS.key(blob_partition(blob), blob))
    return row is not None and row.public > 0


def test_derived_files_are_as_visible_as_their_post(network, ann):
    post = network.post(ann)
    media_id = network.row(post).media[0].media
    large, original = add(network, ann, media_id, "xlarge.webp", ORIGINAL)
    network.settle()
    network.check()
    assert (is_public(network, large), is_public(network, original)) == (True, False)
    assert [one.name for one in network.row(post).more.media[0].derived] == ["xlarge.webp"]
    network.run(ann, UpdateProfile(ann, private=True))
    network.settle()
    network.check()
    assert not is_public(network, large)


def test_the_first_of_two_equal_files_counts(network, ann):
    post = network.post(ann)
    media_id = network.row(post).media[0].media
    (first,) = add(network, ann, media_id, "xlarge.webp")
    (second,) = add(network, ann, media_id, "xlarge.webp", mark=b"other encoder")
    add(network, ann, media_id, "xlarge.webp")
    assert media.derived_blobs(network.medium(ann, media_id)) == {"xlarge.webp": first}
    network.settle()
    network.collect_all()
    network.check()
    assert BLOBS.get(network.rows, BLOBS.key(blob_partition(second), second)) is None
    assert is_public(network, first)


def test_derived_files_are_deleted_with_their_post_and_account(network, ann):
    first, second = network.post(ann), network.post(ann)
    for post in (first, second):
        add(network, ann, network.row(post).media[0].media, "xlarge.webp", "xlarge.avif")
    network.delete(ann, first)
    network.settle()
    network.check()
    network.run(ann, DeleteAccount(ann))
    network.settle()
    network.collect_all()
    assert network.leftovers() == set()


def test_stale_reports_are_refused(network, ann):
    media_id = network.photo(ann).media[0]
    original = network.medium(ann, media_id).original
    refused("conflict", network.run, ann, AddDerived(ann, media_id, original, ()))
    network.make_ready(media_id)
    refused("conflict", network.run, ann, AddDerived(ann, media_id, b"x" * 32, ()))
    refused("not_found", network.run, ann, AddDerived(ann, media_id + 1, original, ()))
    many = tuple(DerivedBlob(str(number), bytes(32)) for number in range(derived.DERIVED_MAX + 1))
    refused("invalid_field", network.run, ann, AddDerived(ann, media_id, original, many))


def test_new_variants_replace_the_old_ones_everywhere(network, ann):
    post = network.post(ann)
    media_id = network.row(post).media[0].media
    network.run(ann, UpdateProfile(ann, avatar_media=media_id))
    old, download = add(network, ann, media_id, "xlarge.webp", ORIGINAL)
    medium = network.medium(ann, media_id)
    variants = network.variants(media_id, ann, b"again")
    command = ReplaceVariants(ann, media_id, medium.original, "L00000fR", variants, MediaMore(settings=7))
    network.run(ann, command)
    network.settle()
    network.check()
    shown, after = network.row(post).media[0], network.medium(ann, media_id)
    assert (shown.variants, shown.placeholder) == (variants, "L00000fR")
    assert (after.more.settings, media.derived_blobs(after)) == (7, {ORIGINAL: download})
    avatar = USERS.get(network.rows, USERS.key(ann)).avatar
    assert (avatar.webp, avatar.jpeg) == (variants[0].webp, variants[0].jpeg)
    network.collect_all()
    assert BLOBS.get(network.rows, BLOBS.key(blob_partition(old), old)) is None


@pytest.mark.slow
def test_media_with_many_files_are_deleted_in_smaller_pieces(network, ann):
    names = [f"{number}.webp" for number in range(derived.DERIVED_MAX)]
    for _ in range(media.MEDIA_PER_PIECE + 1):
        post = network.post(ann)
        add(network, ann, network.row(post).media[0].media, *names)
    network.run(ann, UpdateProfile(ann, private=True))
    network.settle()
    network.check()
    network.run(ann, DeleteAccount(ann))
    network.settle()
    network.collect_all()
    assert network.leftovers() == set()
