"""An archive shows of other people only what the API shows to its owner."""

import json

import pytest

from node.features.archives import documents
from node.features.blocks.commands import BlockUser
from node.features.finding import modules_named
from node.features.follows.mute_commands import MuteUser
from node.features.messages.commands import DeleteMessage
from node.features.posts.comment_commands import AddComment
from node.features.posts.like_commands import Like
from node.social.sections import SECTIONS
from tests.node.features.messages.test_commands import send, talk
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.moderation_fixture import decide


@pytest.mark.parametrize("why", ["block", "suspension"])
def test_nothing_names_somebody_who_is_hidden_from_the_owner(why):
    network = MediaNetwork()
    ann, bob = network.sign_up("ann"), network.sign_up("bobby")
    send(network, bob, talk(network, ann, bob))
    own, other = network.post(ann), network.post(bob)
    network.run(own, AddComment(bob, own, "Nice"))
    network.run(other, AddComment(ann, other, "Nice"))
    network.run(other, Like(ann, other))
    network.run(ann, MuteUser(ann, bob))
    network.settle()

    def archived():
        modules_named("export")
        content = {one.name: list(one.collect(network.rows, ann)) for one in SECTIONS}
        content["posts"] = [one.username for one in documents.comments_of(network.rows, own)]
        return {name for name, entries in content.items() if "bobby" in json.dumps(entries)}

    assert archived() == {"posts", "messages", "comments", "likes", "muted", "followers", "following"}
    if why == "block":
        network.run(bob, BlockUser(bob, ann))
    else:
        decide(network, bob, "suspend", ("user", bob))
    network.settle()
    assert archived() == set()


def test_the_photo_of_a_message_that_the_owner_deleted_is_left_out():
    network = MediaNetwork()
    ann, bob = network.sign_up("ann"), network.sign_up("bob")
    conversation = talk(network, ann, bob)
    message = send(network, ann, conversation, "", (network.ready_medium(ann),))
    network.settle()
    assert documents.sent_photos(network.rows, ann, 0, 10)[0]
    network.run(conversation, DeleteMessage(ann, conversation, message, False))
    assert not documents.sent_photos(network.rows, ann, 0, 10)[0]
