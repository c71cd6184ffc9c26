"""Authors get raw files back under the names and types by which programs know them."""

from io import BytesIO
from zipfile import ZipFile

import pytest
import trio

from cluster.members import meta_rows
from node.images import variant_specs
from node.social.feature_levels import Level
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.archives.test_api import made, opened
from tests.node.images.test_raw import camera_file
from tests.node.node_fixture import running


@pytest.mark.slow
async def test_a_raw_file_keeps_its_type(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await ada.call("PATCH", "/v1/users/me/preferences", json={"original_download": True})
    album, data = await new_album(ada), camera_file("NIKON CORPORATION")
    photo = await send(ada, album, data, "_DSC1.NEF")
    await node.settled()
    with ZipFile(BytesIO((await ada.ask("GET", f"{album}/download")).content)) as archive:
        assert archive.read("0001-ada-_DSC1.nef") == data
    post = await ada.call("POST", "/v1/posts", json={"media_ids": [photo["id"]]})
    await node.settled()
    own = await node.http.get(post["media"][0]["urls"]["original"])
    assert own.url.path.endswith(".nef") and own.content == data
    assert own.headers["content-type"] == post["media"][0]["type"] == "image/x-nikon-nef"
    seen = await ben.call("GET", f"/v1/posts/{post['id']}")
    offered = await ben.ask("GET", seen["media"][0]["urls"]["original"])
    assert offered.headers["content-type"] == "image/jpeg"
    archive = await opened(ada.ask, await made(ada.ask, "/v1/archives"))
    assert {name[-4:] for name in archive.namelist() if name.startswith("media/")} == {".nef", ".jpg"}


@pytest.mark.slow
async def test_below_level_12_a_raw_file_stays_tiff_until_it_is_remade(tmp_path, monkeypatch):
    with monkeypatch.context() as older:
        older.setattr(meta_rows, "supported_level", lambda _: Level.VERSION_1_1)
        older.setattr(variant_specs, "ENCODING_SETTINGS", 4)
        async with running(tmp_path / "node") as node:
            post = await (await node.sign_up("ada")).post_photo(camera_file("SONY"))
            assert post["media"][0]["type"] == "image/tiff"
    async with running(tmp_path / "node") as node:
        await node.admin.post("/v1/admin/media/remake", json={})
        with trio.fail_after(60):
            while (await node.admin.get("/v1/admin/media/remake")).json()["state"] == "running":
                await trio.sleep(0.05)
        again = (await node.http.get(f"/v1/posts/{post['id']}")).json()
        assert again["media"][0]["type"] == "image/x-sony-arw"
