"""Archives have the names and titles that only albums and contests know."""

import json
import zipfile

import pytest

from cluster.members import meta_rows
from node.social.feature_levels import Level
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.contests.clubs import enter, new_contest
from tests.node.features.imports.test_api import planned
from tests.node.features.imports.test_moves import at_terminal, processed, typed
from tests.node.features.member_groups.groups import new_group
from tests.node.node_fixture import running

pytestmark = pytest.mark.slow
POSTS = "posts/0001.json"


async def archive_of(user, folder):
    """Return the files of the user's archive by path."""
    await user.node.settled()
    await typed(await at_terminal(user, folder), "export", "--output", folder / "archive.zip")
    with zipfile.ZipFile(folder / "archive.zip") as archive:
        return {name: archive.read(name) for name in archive.namelist()}


async def test_uploads_to_albums_of_others_have_their_names_and_the_titles_that_their_author_sees(
    node, tmp_path
):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    group = await new_group(node, ada, ben)
    of_group = await new_album(ada, title="Trip <7a>", group_id=group.id)
    await send(ada, of_group, 1, "of-ada.jpg"), await send(ben, of_group, 2, "IMG_<2>.jpg")
    await send(ben, await new_album(ada, title="Fair", open=True), 3, "IMG_3.jpg")

    files = await archive_of(ben, tmp_path / "member")
    albums = json.loads(files["data/albums.json"])
    assert {album["title"]: [photo["name"] for photo in album["photos"]] for album in albums} == {
        "Trip <7a>": ["IMG_<2>.jpg"],
        "Fair": ["IMG_3.jpg"],
    }
    assert b"Trip &lt;7a&gt; \xc2\xb7 IMG_&lt;2&gt;.jpg" in files["index.html"]

    cyd = await node.sign_up("cyd")
    await typed(await at_terminal(cyd, tmp_path / "cyd"), "import", tmp_path / "member" / "archive.zip")
    await processed(cyd)
    imported = json.loads((await archive_of(cyd, tmp_path / "cyd"))["data/albums.json"])
    assert {(one["title"], one["audience"], one["photos"][0]["name"]) for one in imported} == {
        ("Trip <7a>", "me", "IMG_<2>.jpg"),
        ("Fair", "me", "IMG_3.jpg"),
    }

    await ada.call("DELETE", f"{group.path}/members/{ben.id}")
    files = await archive_of(ben, tmp_path / "left")
    posts = json.loads(files[POSTS])["posts"]
    assert {post["media"][0]["name"]: post["albums"] for post in posts} == {
        "IMG_<2>.jpg": [],
        "IMG_3.jpg": ["Fair"],
    }
    assert not any(b"Trip" in content or b"of-ada" in content for content in files.values())


async def test_an_entry_keeps_its_title_and_description(node, tmp_path):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await enter(ben, await new_contest(ada), "Swan <1>", description="At dawn")
    files = await archive_of(ben, tmp_path / "ben")
    assert b">Swan &lt;1&gt;</h2>" in files["index.html"] and b"At dawn" in files["index.html"]

    [post] = json.loads(files[POSTS])["posts"]
    released = {name: value for name, value in post.items() if name not in ("title", "description", "albums")}
    older = {POSTS: json.dumps({"posts": [released]})}
    older["data/post_switches.json"] = json.dumps([{"post": f"/p/{post['id']}", "comments_off": True}])
    for name, changed in (("new", {"data/contest_entries.json": "[]"}), ("old", older)):
        with zipfile.ZipFile(tmp_path / f"{name}.zip", "w") as archive:
            for path, content in (files | changed).items():
                archive.writestr(path, content)
        user = await node.sign_up(name)
        await typed(await at_terminal(user, tmp_path / name), "import", tmp_path / f"{name}.zip")
        [imported] = (await user.call("GET", "/v1/album-uploads"))["posts"]
        assert (imported["caption"], imported["audience"]) == ("Swan <1>\n\nAt dawn", "me")


async def test_no_plan_has_a_choice_that_older_nodes_refuse(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: Level.VERSION_1_2)
    async with running(tmp_path / "node") as node:
        entries = [{"post": "/p/7", "title": "Swan"}]
        plan = await planned(await node.sign_up("ada"), entries, "data/contest_entries.json", "")
        assert plan["changes"] == []
