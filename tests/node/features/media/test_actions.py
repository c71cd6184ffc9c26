"""Media that arrive without a promise, as those of other protocols do."""

import pytest
import trio

from node.app import open_node
from node.blobs.receiver import UploadReceiver
from node.features.accounts.commands import SignedUp, SignUp
from node.features.media.accepted_types import TypeNotAccepted
from node.features.media.actions import add_media
from node.images.canary_image import good_picture
from node.runtime.caller import Caller
from node.runtime.settings import load
from node.social import media
from node.social.people import Signed
from storage.directory import DataDirectory
from tests.node.node_fixture import SMALL


async def received(node, data):
    async def chunks():
        yield data

    return await node.get(UploadReceiver).receive(chunks(), len(data))


async def test_a_received_file_becomes_a_medium_if_its_type_is_accepted(tmp_path):
    with DataDirectory.open(tmp_path / "node", now=0) as data:
        async with open_node(data, load(flags=SMALL, environment={}), trio.Event()) as node:
            command = SignUp("ada", "", "hash", b"", 0)
            ada = (await node.database.do(node.partition_of_name("ada"), command, SignedUp)).result
            caller = Caller(node, Signed(ada.user, ada.session, "user", 0))
            media_id = await add_media(caller, await received(node, good_picture()), "a test card")
            await node.database.require_visible(caller.home)
            with node.database.read() as rows:
                medium = media.get(rows, ada.user, media_id)
            assert medium.alt == "a test card" and medium.original
            with pytest.raises(TypeNotAccepted):
                await add_media(caller, await received(node, b"no picture"))
