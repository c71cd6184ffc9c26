"""The compact form of posts, and compressed JSON."""

import msgspec
import pytest

from node.features.posts.compact import CompactPhotos, CompactPostList
from tests.node.node_fixture import picture


@pytest.mark.slow
async def test_the_compact_form_leads_to_the_same_files_also_of_private_accounts(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    await ada.post_photo(caption='"urls":{"thumbnail":')
    for is_private in (False, True):
        await ada.call("PATCH", "/v1/users/me", json={"private": is_private})
        await node.settled()
        for path, name in (("/v1/feed", "posts"), (f"/v1/users/{ada.id}/photos", "photos")):
            (full,) = (await bob.call("GET", path))[name]
            (compact,) = (await bob.call("GET", path, params={"form": "compact"}))[name]
            all_urls, urls = full["media"][0].pop("urls"), compact["media"][0].pop("urls")
            assert compact == full
            assert urls["sizes"] == ["thumbnail", "small", "medium", "large"]
            assert urls["formats"] == ["webp", "jpeg", "avif"] and urls["original"] is None
            url = urls["template"].format(size="small", format="webp")
            assert (await node.http.get(url)).headers["location"] == all_urls["small"]["webp"]
            assert (await node.http.get(url.partition("?")[0])).status_code == (404 if is_private else 302)


@pytest.mark.slow
async def test_the_openapi_document_describes_the_compact_form(node):
    ada = await node.sign_up("ada")
    await ada.post_photo()
    await node.settled()
    paths = (await node.http.get("/openapi.json")).json()["paths"]
    for path, kind in (("/v1/feed", CompactPostList), ("/v1/users/{user_id}/photos", CompactPhotos)):
        schema = paths[path]["get"]["responses"]["200"]["content"]["application/json"]["schema"]
        assert {"$ref": f"#/components/schemas/{kind.__name__}"} in schema["anyOf"]
        page = await ada.call("GET", path.format(user_id=ada.id), params={"form": "compact"})
        (post,), _ = msgspec.structs.astuple(msgspec.convert(page, kind))
        assert "{size}" in post.media[0].urls.template


@pytest.mark.slow
async def test_json_is_compressed_for_clients_that_ask_unless_another_site_made_them(node):
    ada = await node.sign_up("ada")
    await ada.post_photo(picture())
    plain = await ada.ask("GET", "/v1/feed", headers={"Accept-Encoding": "gzip;q=0, br"})
    packed = await ada.ask("GET", "/v1/feed", headers={"Accept-Encoding": "gzip"})
    assert "content-encoding" not in plain.headers and packed.headers["content-encoding"] == "gzip"
    assert packed.content == plain.content and int(packed.headers["content-length"]) < len(plain.content)
    for site, encoding in (("same-origin", "gzip"), ("cross-site", None), ("same-site", None)):
        headers = {"Cookie": f"heliograph-session={ada.access_token}~", "Sec-Fetch-Site": site}
        answer = await node.http.get("/v1/feed", headers=headers)
        assert (answer.status_code, answer.headers.get("content-encoding")) == (200, encoding)
