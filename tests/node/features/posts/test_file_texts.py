"""Captions and keywords of files: who sees them when, and what downloads contain."""

from base64 import b64encode
from io import BytesIO
from xml.etree import ElementTree
from zipfile import ZipFile

import pytest
import trio
from PIL import Image

from node.features.album_access.rows import AlbumPhotoMore
from node.features.discovery.index import DiscoveryIndex
from node.features.library import album_actions
from node.features.posts.text_actions import publish_file_texts, set_keywords
from node.runtime.caller import Caller
from tests.node.features.albums.test_uploads import new_album
from tests.node.node_fixture import running

pytestmark = pytest.mark.slow

CAPTION = "Mayor @ben opens <the> #bridge & more"
DC, RDF = "http://purl.org/dc/elements/1.1/", "http://www.w3.org/1999/02/22-rdf-syntax-ns#"


def described(number=0, caption=CAPTION, keywords=("Zürich", "viaduct"), size=(300, 200)):
    def element(name, kind, texts):
        items = "".join(f"<r:li>{text.replace('&', '&amp;').replace('<', '&lt;')}</r:li>" for text in texts)
        return f"<dc:{name}><r:{kind}>{items}</r:{kind}></dc:{name}>"

    inner = element("description", "Alt", [caption]) + element("subject", "Bag", keywords)
    inner += element("creator", "Seq", ["Ada L."])
    xmp = f'<r:RDF xmlns:r="{RDF}" xmlns:dc="{DC}"><r:Description>{inner}</r:Description></r:RDF>'
    picture, file = Image.effect_noise(size, 60 + number).convert("RGB"), BytesIO()
    picture.save(file, "JPEG", xmp=f'<x:xmpmeta xmlns:x="adobe:ns:meta/">{xmp}</x:xmpmeta>'.encode())
    return file.getvalue()


def texts_in(data):
    picture = Image.open(BytesIO(data))
    picture.load()
    tree = ElementTree.fromstring(picture.info.get("xmp", b"<none/>"))
    names = ("description", "subject", "creator")
    return [[item.text for item in tree.iterfind(f".//{{{DC}}}{name}/*/*")] for name in names]


async def post(user, data, **fields):
    files = {"photo": ("DCIM/IMG_1.jpg", data)}
    created = (await user.call("POST", "/v1/photos", files=files, data=fields))["post"]
    return f"/v1/posts/{created['id']}", int(created["media"][0]["id"])


async def shown(node, user, path):
    await node.settled()
    view = await user.call("GET", path)
    return view["caption"], view["media"][0].get("keywords")


@pytest.fixture
async def node(tmp_path, started_nodes):
    async with running(tmp_path / "data") as started:
        started.services = started_nodes[0]
        yield started


async def matches(node, user, text):
    await node.settled()
    index = node.services.get(DiscoveryIndex)
    with trio.fail_after(60):
        while (state := index.statistics()).behind_s or state.building or index.version is None:
            await trio.sleep(0.02)
    return len((await user.call("GET", "/v1/search", params={"q": text}))["posts"])


def caller_of(node, user):
    return Caller.on_behalf_of(node.services, int(user.id))


async def test_only_a_choice_publishes_texts_and_it_notifies_nobody(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    path, media = await post(ada, described())
    assert await shown(node, ben, path) == ("", None) and not await matches(node, ben, "viaduct")
    own = await ada.call("GET", f"/v1/media/{media}")
    assert (own["name"], own["keywords"]) == ("IMG_1.jpg", ["Zürich", "viaduct"])

    await ada.call("PATCH", "/v1/users/me/preferences", json={"file_texts": True})
    assert await shown(node, ben, (await post(ada, described(1), file_texts="false"))[0]) == ("", None)
    path, _ = await post(ada, described(2))
    assert await shown(node, ben, path) == (CAPTION, ["Zürich", "viaduct"])
    view = await ben.call("GET", path)
    assert (view["hashtags"], view["unlinked_mentions"], view["edited_at"]) == ([], ["ben"], None)
    assert (await ben.call("GET", "/v1/notifications"))["notifications"] == []
    assert await matches(node, ben, "viaduct") == 1
    page = await node.http.get(f"/p/{view['id']}", headers={"Accept": "text/html"})
    assert 'href="/search?q=Z%C3%BCrich"' in page.text and "IMG_1" not in page.text

    await ada.call("PATCH", path, json={"file_texts": False})
    assert await shown(node, ben, path) == (CAPTION, None) and not await matches(node, ben, "viaduct")
    again = await ada.call("POST", "/v1/posts", json={"media_ids": [str(media)], "caption": "Mine"})
    assert (again["caption"], again["media"][0]["keywords"]) == ("Mine", ["Zürich", "viaduct"])


async def test_a_post_that_waits_for_its_file_gets_the_texts_with_it(node):
    ada, data = await node.sign_up("ada"), described()
    body = {"content_type": "image/jpeg", "size": len(data), "file_texts": True, "name": "late.jpg"}
    promise = await ada.call("POST", "/v1/posts", json=body)
    stored = await ada.call("PUT", promise["upload_url"], content=data)
    assert await shown(node, ada, f"/v1/posts/{promise['post_id']}") == (CAPTION, ["Zürich", "viaduct"])
    assert (await ada.call("GET", f"/v1/media/{stored['media_id']}"))["name"] == "late.jpg"


async def test_every_upload_keeps_its_name(node):
    ada, data = await node.sign_up("ada"), described()
    body = {"content_type": "image/jpeg", "size": len(data), "name": "C:\\a\u202e.jpg"}
    promised = (await ada.call("POST", "/v1/media/upload", json=body))["media_id"]
    of_app = (await ada.call("POST", "/api/v2/media", files={"file": ("b.jpg", data)}))["id"]
    headers = {
        "Tus-Resumable": "1.0.0", "Upload-Length": str(len(data)),
        "Upload-Metadata": f"filename {b64encode(b'c.jpg').decode()}",
        "Content-Type": "application/offset+octet-stream",
    }  # fmt: skip
    resumed = (await ada.ask("POST", "/v1/uploads", headers=headers, content=data)).headers["location"]
    uploaded = await ada.call("POST", f"{await new_album(ada)}/uploads", files={"photo": ("d.jpg", data)})
    await node.settled()
    media = promised, of_app, resumed.rpartition("/")[2], uploaded["id"]
    names = [(await ada.call("GET", f"/v1/media/{id}"))["name"] for id in media]
    assert names == ["a.jpg", "b.jpg", "c.jpg", "d.jpg"]


async def test_a_forbidden_word_fails_only_its_photo(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await node.admin.post("/v1/admin/forbidden-words", json={"words": [{"entry": "grift"}]})
    (good, first), (bad, second) = await post(ada, described()), await post(ada, described(1, "", ["grift"]))
    others, caller = (await post(ben, described(2)))[1], caller_of(node, ada)
    failures = await publish_file_texts(caller, [second, first, others], True)
    assert {id: each.code for id, each in failures.items()} == {
        second: "text_not_allowed",
        others: "not_found",
    }
    assert [await shown(node, ben, path) for path in (good, bad)] == [
        (CAPTION, ["Zürich", "viaduct"]),
        ("", None),
    ]

    assert [*await set_keywords(caller, [first, second], ["Grift"], "add")] == [
        first
    ]  # the second is private
    assert not await set_keywords(caller, [first, second], ["ZÜRICH"], "remove")
    assert not await set_keywords(caller, [first, second], [" river ", "Viaduct"], "add")
    assert (await shown(node, ben, good))[1] == ["viaduct", "river"]
    assert (await ada.call("GET", f"/v1/media/{second}"))["keywords"] == ["grift", "river", "Viaduct"]
    path, _ = await post(ada, described(3, "A grift", ["grift", "fine"]), file_texts="true")
    assert await shown(node, ben, path) == ("", ["fine"])

    await ben.call(
        "POST", "/v1/reports", json={"kind": "post", "id": good.rpartition("/")[2], "category": "spam"}
    )
    await node.settled()
    assert (await set_keywords(caller, [first], [], "set"))[first].code == "edit_locked"
    assert (await publish_file_texts(caller, [first], False))[first].code == "edit_locked"


@pytest.mark.parametrize("credits", [False, True])
async def test_downloads_get_the_present_texts(node, credits):
    ada, ben, data = await node.sign_up("ada"), await node.sign_up("ben"), described(size=(600, 400))
    choices = {"keep_credits": credits, "original_download": True}
    await ada.call("PATCH", "/v1/users/me/preferences", json=choices)
    album = await new_album(ada)
    photo = await ada.call(
        "POST", f"{album}/uploads", files={"photo": ("a.jpg", data)}, data={"file_texts": "true"}
    )
    path, single = f"/v1/posts/{photo['post_id']}", f"{album}/photos/{photo['id']}/download"
    assert await matches(node, ben, "viaduct") == 1
    before = await ben.ask("GET", single)
    await ada.call("PATCH", path, json={"caption": "Corrected ]]> \x0b"})
    expected = [["Corrected ]]> "], ["Zürich", "viaduct"], ["Ada L."] if credits else []]
    for url in (single, f"/media/{photo['post_id']}/{photo['id']}/original", f"{album}/download"):
        whole = await ben.ask("GET", url)
        content = whole.content
        assert int(whole.headers["content-length"]) == len(content)
        assert whole.headers["etag"] != before.headers["etag"]
        for first, last in ((0, 9), (100, 40_000), (33_000, 33_400), (50_000, len(content) - 1)):
            part = await ben.ask("GET", url, headers={"Range": f"bytes={first}-{last}"})
            assert (part.status_code, part.content) == (206, content[first : last + 1])
        if url == f"{album}/download":
            content = ZipFile(BytesIO(content)).read("0001-ada.jpg")
        assert texts_in(content) == expected
    assert (await ada.ask("GET", single)).content == data


async def test_readers_of_a_reduced_photo_neither_see_nor_find_its_keywords(node, monkeypatch):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    monkeypatch.setattr(album_actions, "details_of", lambda *_: AlbumPhotoMore(is_listed=True))  # as of 1.0
    form = {"files": {"photo": ("a.jpg", described())}, "data": {"file_texts": "true"}}
    photo = await ada.call("POST", f"{await new_album(ada)}/uploads", **form)
    assert await shown(node, ben, f"/v1/posts/{photo['post_id']}") == (CAPTION, None)
    searches = (ben, "mayor"), (ben, "viaduct"), (ben, "mayor viaduct"), (ada, "viaduct")
    assert [await matches(node, user, text) for user, text in searches] == [1, 0, 0, 1]
