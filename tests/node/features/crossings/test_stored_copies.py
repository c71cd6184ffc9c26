"""Crops, holds, archives and deleted accounts, with a bucket and a CDN."""

from urllib.parse import urlsplit

import pytest

from tests.node.features.archives.test_api import made, opened, quick  # noqa: F401  (a fixture)
from tests.node.features.cdn import test_cdn
from tests.node.features.cdn.test_cdn import cdn, with_post  # noqa: F401  (a fixture)
from tests.node.features.crossings.steps import admin, crop, decide
from tests.node.features.federation.test_delivery import eventually
from tests.node.features.moderation.test_legal_api import unpacked
from tests.node.features.offload.test_offload import AT_ONCE, files, names, store, sweep, until  # noqa: F401
from tests.node.node_fixture import PASSWORD, picture


@pytest.mark.slow
async def test_a_bucket_and_a_cdn_keep_only_what_is_shown_or_held(tmp_path, store, cdn):  # noqa: F811
    async with with_post(tmp_path, cdn, *store.flags, *AT_ONCE) as (node, ada, post):

        async def objects():
            await node.settled()
            await sweep(node)
            return names(store)

        async def until_objects(condition):
            async def read():
                return condition(await objects())

            await eventually(read)

        await until(lambda: not files(node))
        uncropped, originals = names(store, "pages/"), names(store, "originals/")
        assert uncropped and len(originals) == 1
        await crop(ada, post["media"][0]["id"])
        await test_cdn.until(lambda: post["photo_url"] in cdn.purged)
        assert (await node.http.get(urlsplit(post["photo_url"]).path)).status_code == 404
        await until_objects(lambda stored: not stored & uncropped)
        with await opened(ada.ask, await made(ada.ask, "/v1/archives")) as archive:
            assert picture() in map(archive.read, archive.namelist())

        cropped = (await ada.call("GET", f"/v1/posts/{post['id']}"))["photo_url"]
        await decide(node, "post", post["id"], "hide")
        await test_cdn.until(lambda: cropped in cdn.purged)
        assert (await node.http.get(urlsplit(cropped).path)).status_code == 404

        hold = (await admin(node, "holds", kind="user", id=ada.id, reason="A court")).json()
        await ada.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
        await until_objects(lambda stored: stored == originals)
        (kept,) = (await unpacked(node, hold["id"], tmp_path / "package"))("posts")
        assert (tmp_path / "package" / kept["files"][0]["file"]).read_bytes() == picture()
        await admin(node, f"holds/{hold['id']}/end")
        await until_objects(lambda stored: not stored)
