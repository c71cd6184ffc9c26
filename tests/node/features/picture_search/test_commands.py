"""Vectors exist only for the present picture of a published photo whose owner allows them."""

import pytest
from msgspec.structs import replace

from node.features.accounts.commands import UpdateProfile
from node.features.deletion.commands import DeleteAccount
from node.features.media.edit_commands import EditPhoto
from node.features.picture_search import commands
from node.features.picture_search.commands import VECTOR_BYTES_MAX, ChoosePictureSearch, StoreVector
from node.features.posts.commands import DeletePost, RetractPost
from node.social.picture_vectors import PICTURE_OPT_OUTS, PICTURE_VECTORS, PictureVector, picture_of
from node.social.records import PhotoEdit
from storage.ids import partition_of
from tests.node.features.stories.test_commands import post_story
from tests.node.social.media_fixture import all_rows
from tests.node.social.social_fixture import refused

VECTOR = PictureVector("model", bytes(772))


def report_for(network, owner, media_id):
    return StoreVector(owner, media_id, picture_of(network.medium(owner, media_id)), VECTOR)


def indexed_post(network, owner):
    post_id = network.post(owner)
    media_id = network.row(post_id).media[0].media
    network.run(owner, report_for(network, owner, media_id))
    return post_id, media_id


def indexed(network):
    return {key.media for key, _ in all_rows(network.rows, PICTURE_VECTORS)}


def test_a_crop_deletes_the_vector_and_refuses_one_of_the_old_picture(network, ann):
    _, media_id = indexed_post(network, ann)
    late = report_for(network, ann, media_id)
    network.run(ann, UpdateProfile(ann, private=True))
    assert indexed(network) == {media_id}
    variants = network.variants(media_id, ann, network.picture())
    network.run(ann, EditPhoto(ann, media_id, PhotoEdit(turns=1), None, 3, 4, "", variants, None))
    refused("conflict", network.run, ann, late)
    assert not indexed(network)
    network.run(ann, report_for(network, ann, media_id))
    assert indexed(network) == {media_id}


@pytest.mark.parametrize("deletion", [DeletePost, RetractPost])
@pytest.mark.parametrize("has_story", [False, True])
def test_a_vector_ends_with_the_last_post_even_if_the_photo_stays(network, ann, deletion, has_story):
    first, media_id = indexed_post(network, ann)
    second, late = network.album(ann, media_id).post, report_for(network, ann, media_id)
    if has_story:
        post_story(network, ann, medium=media_id)
    network.run(ann, deletion(ann, first))
    assert indexed(network) == {media_id}
    network.run(ann, deletion(ann, second))
    refused("conflict" if network.medium(ann, media_id) else "not_found", network.run, ann, late)
    assert not indexed(network)


def test_only_media_of_published_posts_get_vectors_of_a_bounded_size(network, ann):
    unposted, in_story, unfinished = (network.ready_medium(ann) for _ in range(3))
    post_story(network, ann, medium=in_story)
    network.album(ann, unfinished, network.photo(ann).media[0])
    for media_id in (unposted, in_story, unfinished):
        refused("conflict", network.run, ann, report_for(network, ann, media_id))
    network.album(ann, unposted)
    for size in (0, VECTOR_BYTES_MAX + 1):
        report = replace(report_for(network, ann, unposted), vector=PictureVector("model", bytes(size)))
        refused("invalid_field", network.run, ann, report)
    assert not indexed(network)


@pytest.mark.parametrize("returns", [False, True])
def test_opting_out_deletes_the_members_vectors_until_they_return(network, ann, returns):
    _, of_neighbour = indexed_post(network, network.sign_up("neighbour", partition=partition_of(ann)))
    own = [indexed_post(network, ann)[1] for _ in range(commands.DELETED_PER_PIECE + 1)]
    network.run(ann, ChoosePictureSearch(ann, is_allowed=False))
    refused("conflict", network.run, ann, report_for(network, ann, own[0]))
    if returns:
        network.run(ann, ChoosePictureSearch(ann, is_allowed=True))
        network.run(ann, report_for(network, ann, own[0]))
    network.settle()
    assert indexed(network) == ({of_neighbour, own[0], own[-1]} if returns else {of_neighbour})


@pytest.mark.parametrize("is_allowed", [False, True])
def test_a_deleted_account_keeps_no_vector_and_gets_none(network, ann, is_allowed):
    late = report_for(network, ann, indexed_post(network, ann)[1])
    network.run(ann, ChoosePictureSearch(ann, is_allowed))
    network.run(ann, DeleteAccount(ann))
    refused("conflict", network.run, ann, late)
    refused("unauthenticated", network.run, ann, ChoosePictureSearch(ann, is_allowed=False))
    network.settle()
    assert not indexed(network) and not any(all_rows(network.rows, PICTURE_OPT_OUTS))
