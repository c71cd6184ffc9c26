"""Comments with a restricted audience, between servers."""

import pytest

from tests.node.features.comments.test_audiences import audiences_of, set_audience
from tests.node.features.federation.peers import actor_of, federating, note_of
from tests.node.features.federation.test_delivery import followed

pytestmark = pytest.mark.slow


async def test_a_third_server_cannot_delete_a_restricted_comment(tmp_path):
    async with federating(tmp_path, peers=2) as (node, peer, other):
        (ada, sam), tom = await followed(node, peer), other.actor("tom")
        post = await ada.post_photo(audience="followers")
        restricted = sam.note(inReplyTo=note_of(node, post), to=f"{actor_of(node, ada)}/followers", cc=[])
        await sam.send(node, "Create", restricted)
        await set_audience(ada, post, "everyone")
        public = sam.note(inReplyTo=note_of(node, post))
        await sam.send(node, "Create", public)
        for note in (restricted, public):
            del peer.pages[note["id"].removeprefix(peer.url)]
            await tom.post(node, sam.activity("Delete", note["id"]))
        await node.settled()
        assert await audiences_of(ada, post) == ["followers"]
