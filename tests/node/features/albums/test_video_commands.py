"""Uploads of videos to albums on the state machine."""

from node.features.albums.commands import CreateAlbumPost
from node.social.feature_levels import Level
from node.social.keys import PostKey
from node.social.post_kinds import is_upload
from node.social.records import POSTS
from tests.node.social.social_fixture import refused


def test_an_upload_can_be_a_video_from_level_12_on(network, ann):
    blob = network.picture()
    network.store_blob(blob, 77, ann)
    command = CreateAlbumPost(ann, blob, "video/mp4", 1000, 77, "")
    network.level = Level.VERSION_1_1
    refused("unsupported_media", network.run, ann, command)
    network.level = Level.VERSION_1_2
    post_id, _ = network.run(ann, command)
    post = POSTS.get(network.rows, PostKey(post_id))
    assert is_upload(post) and post.media[0].type == "video/mp4"
