"""An archive brings back the names of files, and their keywords as private or as published as they were."""

import pytest

from tests.node.features.imports.test_moves import at_terminal, processed, soon, typed
from tests.node.features.posts.test_file_texts import CAPTION, described, post

__all__ = ["soon"]


@pytest.mark.slow
async def test_names_and_keywords_come_back(node, tmp_path):
    ada, new = await node.sign_up("ada"), await node.sign_up("new")
    await post(ada, described(), caption="Private")
    await post(ada, described(1), file_texts="true")
    cleared, _ = await post(ada, described(2, keywords=["river"]), file_texts="true")
    await ada.call("PATCH", cleared, json={"caption": ""})
    await typed(await at_terminal(ada, tmp_path / "ada"), "export", "--output", tmp_path / "ada.zip")
    await typed(await at_terminal(new, tmp_path / "new"), "import", tmp_path / "ada.zip")
    await processed(new)
    posts = (await new.call("GET", f"/v1/users/{new.id}/photos"))["photos"]
    published = {each["caption"]: each["media"][0].get("keywords") for each in posts}
    assert published == {"Private": None, CAPTION: ["Zürich", "viaduct"], "": ["river"]}
    media = [await new.call("GET", f"/v1/media/{each['media'][0]['id']}") for each in posts]
    assert all(medium["name"] == "IMG_1.jpg" and medium["keywords"] for medium in media)
