"""Authors edit the details of their photos, and nothing else changes what a post shows of them."""

import json
import zipfile

import pytest
import trio

from cli.user import import_archive
from cluster.members import meta_rows
from node.features.media.fact_commands import SetFacts
from node.features.media.typed_facts import TypedFacts, stored_values
from node.features.posts.choices import ALL_FACTS, FACTS, Choices
from node.social.records import PhotoFacts
from tests.node.features.answers import problem
from tests.node.features.imports.test_api import planned
from tests.node.features.imports.test_moves import at_terminal, soon, typed
from tests.node.features.imports.test_restoring import POST, posts_of
from tests.node.features.moderation.test_legal_holds import hold, kept
from tests.node.images.test_metadata import LENS, XMP, jpeg
from tests.node.images.test_photo_facts import tags
from tests.node.node_fixture import running
from tests.node.social.social_fixture import refused

__all__ = ["soon"]

SCAN = jpeg(exif=tags(x0110="Scanner"), xmp=XMP)
EVERYTHING = ",".join(ALL_FACTS)


def known(medium):
    return {name: value for name, value in (medium["facts"] or {}).items() if value}


async def shown(user, post):
    return known((await user.call("GET", f"/v1/posts/{post['id']}"))["media"][0])


def path_of(post):
    return f"/v1/media/{post['media'][0]['id']}"


@pytest.mark.parametrize(("name", "stored", "values"), [
    ("aperture", "2.8", ["f/2,8", "F2.8", "ƒ/2.8", "1:2,8", 2.8]),
    ("aperture", "", [None, " "]),
    ("shutter_speed", "1/125", ["1/125 s", "1 / 125 Sek.", "1/125th", 0.008, "8 ms"]),
    ("shutter_speed", "1/1000", ["1/1,000"]),
    ("shutter_speed", "1/2", ["½ s"]),
    ("shutter_speed", "1.5", ["1½ s", "1 ½"]),
    ("shutter_speed", "120", ["2 min", '120"', "120″", 120.0]),
    ("focal_length", "50", ["50mm", "５０ MM", "5 cm", 50.0]),
    ("iso", 1600, ["ISO 1600", "1.600", "1600 ASA", "ISO 1600/33°"]),
    ("taken", "1998-07", ["1998/7"]),
    ("taken", "1998-07-12T18:30:00", ["12.7.1998, 18:30", "1998:07:12 18:30:00"]),
    ("film", "Tri-X 400", [" Tri-X\n400\0"]),
])  # fmt: skip
def test_what_people_type(name, stored, values):
    for value in (*values, stored):
        assert stored_values(TypedFacts(**{name: value})) == {name: stored}


@pytest.mark.parametrize("name", ["aperture", "shutter_speed", "focal_length", "iso", "taken"])
def test_impossible_values_are_refused(name):
    for value in (
        "0",
        "-1",
        "1/0",
        "nan",
        "9" * 100,
        "1998-02-30",
        "3 apples",
        "1,000 mm",
        "1.200mm",
        "1,000 s",
    ):
        refused("invalid_field", stored_values, TypedFacts(**{name: value}))


def test_only_the_owner_sets_facts_and_only_chosen_ones_are_shown(network, ann, bob):
    facts = PhotoFacts(camera="F3", film="HP5")
    post = network.import_post(
        ann, "a", network.now - 1, choices=Choices(shows=("film",)), facts=((0, facts),)
    ).post
    medium = network.row(post).media[0].media
    refused("conflict", network.run, ann, SetFacts(ann, medium, ("film",), facts))
    network.start_imported(ann)
    refused("not_found", network.run, bob, SetFacts(bob, medium, ("film",), facts))
    hold(network, "post", post, ann)
    before = network.row(post)
    assert before.more.media[0].facts == PhotoFacts(film="HP5")
    network.run(ann, SetFacts(ann, medium, ("camera",), PhotoFacts()))
    assert network.row(post) == before
    network.run(ann, SetFacts(ann, medium, ("film",), PhotoFacts(film="FP4")))
    assert network.row(post).more.media[0].facts == PhotoFacts(film="FP4") and network.row(post).edited_ms
    network.delete(ann, post)
    assert kept(network, "facts") == [("changed", "photo 1, film: HP5"), ("deleted", "photo 1, film: FP4")]


async def remake_and_crop(user, post):
    await user.call("PATCH", path_of(post), json={"focus": {"x": 0, "y": 0}})
    thumbnail = post["media"][0]["urls"]["thumbnail"]["jpeg"].partition("?")[0]
    with trio.fail_after(30):
        while thumbnail in (await user.ask("GET", f"/v1/posts/{post['id']}")).text:
            await trio.sleep(0.05)
    await user.call("PUT", f"{path_of(post)}/edit", json={"rotate": 90})
    await user.call("PATCH", f"/v1/posts/{post['id']}", json={"caption": "Again"})


@pytest.mark.slow
async def test_edited_facts_reach_readers_and_outlast_new_variants(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    post = await ada.post_photo(SCAN, show_facts=EVERYTHING)
    await node.settled()
    assert known((await bob.call("GET", "/v1/feed"))["posts"][0]["media"][0])["camera"] == "Scanner"
    await ada.call("PATCH", path_of(post), json={"facts": {"camera": None, "film": "<b>HP5"}})
    edited = {"lens": LENS, "focal_length": 135, "film": "<b>HP5"}
    assert known((await bob.call("GET", "/v1/feed"))["posts"][0]["media"][0]) == edited
    assert f"{LENS} · 135 mm · &lt;b&gt;HP5" in (await bob.ask("GET", f"/p/{post['id']}")).text
    assert (await ada.call("GET", f"{path_of(post)}/file-facts"))["camera"] == "Scanner"
    problem(await bob.ask("GET", f"{path_of(post)}/file-facts"), 404, "not_found")
    await remake_and_crop(ada, post)
    assert await shown(bob, post) == edited


@pytest.mark.slow
async def test_facts_are_moderated(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    words = [{"entry": "numbat", "action": "reject"}, {"entry": "casino", "action": "hold"}]
    (await node.admin.post("/v1/admin/forbidden-words", json={"words": words})).raise_for_status()
    await node.settled()
    photo = jpeg(exif=tags(x0110="numbat"), xmp=XMP)
    post = await ada.post_photo(photo, show_facts=EVERYTHING)
    assert await shown(bob, post) == {"lens": LENS, "focal_length": 135}
    await ada.call("PATCH", path_of(post), json={"facts": {"film": "An insult"}})
    for facts in ({"film": "numbat"}, {"lens": "casino"}):
        assert (await ada.ask("PATCH", path_of(post), json={"facts": facts})).json()[
            "code"
        ] == "text_not_allowed"
    await bob.call("POST", "/v1/reports", json={"kind": "post", "id": post["id"], "category": "spam"})
    await node.settled()
    problem(await ada.ask("PATCH", path_of(post), json={"facts": {"iso": 100}}), 409, "edit_locked")
    problem(await ada.ask("PATCH", f"/v1/posts/{post['id']}", json={"show_facts": []}), 409, "edit_locked")
    await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"show_facts": ["film"]})


@pytest.mark.slow
@pytest.mark.parametrize("is_resumable", [False, True])
async def test_an_import_shows_what_the_post_showed(node, tmp_path, monkeypatch, soon, is_resumable):
    if is_resumable:
        monkeypatch.setattr(import_archive, "RESUMABLE_BYTES", 0)
        monkeypatch.setattr(import_archive, "BATCH_BYTES", 0)
    ada = await node.sign_up("ada")
    for camera in ("F3", ""):
        post = await ada.post_photo(SCAN, caption=camera, show_facts="camera,lens,iso,film")
        await ada.call("PATCH", path_of(post), json={"facts": dict.fromkeys(ALL_FACTS) | {"camera": camera}})
    await typed(await at_terminal(ada, tmp_path / "ada"), "export", "--output", tmp_path / "new.zip")
    with zipfile.ZipFile(tmp_path / "new.zip") as new, zipfile.ZipFile(tmp_path / "old.zip", "w") as old:
        for archived in json.loads(new.read("posts/0001.json"))["posts"]:
            assert archived["show_facts"] == ["iso"]  # all that older nodes would show rightly
        for name in new.namelist():
            content = new.read(name)
            old.writestr(name, content.replace(b'"facts"', b'"other"') if name.endswith(".json") else content)
    for name, facts in (("new", [{"camera": "F3"}, {}]), ("old", [{"camera": "Scanner"}] * 2)):
        user = await node.sign_up(name)
        await typed(await at_terminal(user, tmp_path / name), "import", tmp_path / f"{name}.zip")
        posts = await posts_of(user)
        assert [await shown(user, posts[caption]) for caption in ("F3", "")] == facts


WITH_FACTS = POST | {"show_facts": ["camera", "film"], "media": [{"file": "a.jpg", "facts": {}}]}


@pytest.mark.slow
async def test_a_client_that_drops_facts_imports_posts_that_show_none(node):
    ada = await node.sign_up("ada")
    [plan] = (await planned(ada, [WITH_FACTS], "posts/0001.json", "posts", restores=True))["posts"]
    post = {name: plan[name] for name in ("key", "created_at", "show_facts", "choices")}
    post["files"] = [{"file": (await ada.call("POST", "/v1/imports/files", content=SCAN))["file"]}]
    [result] = (await ada.call("POST", "/v1/imports/posts", json={"posts": [post]}))["results"]
    assert (await ada.call("GET", f"/v1/posts/{result['post_id']}"))["show_facts"] == []


@pytest.mark.slow
async def test_a_post_of_level_10_reveals_nothing_new(tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(meta_rows, "supported_level", lambda _: 10)
        async with running(tmp_path) as node:
            ada = await node.sign_up("ada")
            post = await ada.post_photo(SCAN, show_facts=",".join(FACTS))
            assert known(await ada.call("GET", path_of(post))) == {"camera": "Scanner"}
            for path in (f"/v1/posts/{post['id']}", "/v1/users/me/preferences"):
                assert "upgraded" in (await ada.ask("PATCH", path, json={"show_facts": ["film"]})).text
            assert "upgraded" in (await ada.ask("PATCH", path_of(post), json={"facts": {"iso": 1}})).text
            [plan] = (await planned(ada, [WITH_FACTS], "posts/0001.json", "posts", restores=True))["posts"]
            assert (plan["show_facts"], plan["files"][0]["facts"]) == ([], None)
    async with running(tmp_path) as node:
        ada = await node.sign_in("ada")
        with trio.fail_after(30):
            while (await ada.ask("PATCH", path_of(post), json={"facts": {}})).is_error:
                await trio.sleep(0.05)
        await remake_and_crop(ada, post)
        assert await shown(ada, post) == {"camera": "Scanner"}
