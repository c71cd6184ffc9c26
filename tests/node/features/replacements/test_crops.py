"""A new file gets the crop of the old one if it has the same frame, and else needs one of its own."""

import json
from io import BytesIO

import pytest
from PIL import Image, ImageEnhance, ImageOps

from cli.drawings import landscape
from node.features.replacements.frames import is_same_frame
from node.images.outlines import make_outline
from tests.node.web.visitors import Visitor, csrf_of

LEFT = {"crop": {"x": 0, "y": 0, "width": 0.5, "height": 1}}
SCENE = Image.open(BytesIO(landscape(3, (600, 400))))
SAME = {
    "brighter": ImageEnhance.Brightness(SCENE).enhance(1.3),
    "darker": ImageEnhance.Brightness(SCENE).enhance(0.5),
    "grey": SCENE.convert("L"),
    "smaller": SCENE.resize((451, 300)),
}
OTHER = {
    "tighter": SCENE.crop((0, 0, 480, 320)),
    "square": SCENE.crop((0, 0, 400, 400)),
    "mirrored": ImageOps.mirror(SCENE),
    "turned": SCENE.rotate(90, expand=True),
    "blank": Image.new("RGB", SCENE.size),
}


def saved(image):
    image.save(file := BytesIO(), "JPEG", quality=90)
    return file.getvalue()


def test_frames_are_told_apart_by_their_outlines(tmp_path):
    def outline(image):
        (tmp_path / "file").write_bytes(saved(image))
        return make_outline(tmp_path / "file")

    same = [name for name, image in (SAME | OTHER).items() if is_same_frame(outline(SCENE), outline(image))]
    assert same == [*SAME]
    assert is_same_frame(*(outline(Image.new("RGB", (60, 40), colour)) for colour in ("red", "pink")))


@pytest.mark.slow
async def test_a_crop_stays_or_must_be_chosen_again(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo(saved(SCENE))
    path = f"/v1/media/{post['media'][0]['id']}"

    async def replaced(image, **fields):
        answer = await ada.ask("PUT", f"{path}/file", files={"photo": ("a.jpg", saved(image))}, data=fields)
        [shown] = (await node.http.get(f"/v1/posts/{post['id']}")).json()["media"]
        return answer.json().get("code"), shown["width"], shown["height"]

    await ada.call("PUT", f"{path}/edit", json=LEFT)
    assert await replaced(SAME["brighter"]) == (None, 300, 400)
    assert await replaced(OTHER["tighter"]) == await replaced(OTHER["mirrored"]) == ("crop_needed", 300, 400)
    assert await replaced(OTHER["square"], edit="{") == ("invalid_field", 300, 400)
    assert await replaced(OTHER["square"], edit=json.dumps(LEFT)) == (None, 200, 400)
    assert await replaced(SCENE, edit="{}") == (None, 600, 400)
    await ada.call("PUT", f"{path}/edit", json={"rotate": 90})
    assert await replaced(SAME["darker"]) == await replaced(OTHER["turned"]) == (None, 400, 600)


@pytest.mark.slow
async def test_the_form_explains_another_frame_and_can_show_it_whole(node):
    ada = await node.sign_up("ada")
    media_id = (await ada.post_photo(saved(SCENE)))["media"][0]["id"]
    await ada.call("PUT", f"/v1/media/{media_id}/edit", json=LEFT)
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        page, files = f"/library/{media_id}/replace", {"photo": ("a.jpg", saved(OTHER["square"]))}
        fields = {"csrf": csrf_of((await browser.get(page)).text, page), "edit": ""}
        assert "has another frame" in (await browser.http.post(page, data=fields, files=files)).text
        assert (await browser.http.post(page, data=fields | {"whole": "on"}, files=files)).status_code == 303
    assert (await ada.call("GET", f"/v1/library/{media_id}"))["width"] == 400


@pytest.mark.slow
async def test_the_present_file_gets_the_crop_that_is_sent_with_it(node):
    ada, file = await node.sign_up("ada"), saved(SCENE)
    media_id = (await ada.post_photo(file))["media"][0]["id"]
    for fields, width in (({"edit": json.dumps(LEFT)}, 300), ({}, 300), ({"edit": "{}"}, 600)):
        await ada.call("PUT", f"/v1/media/{media_id}/file", files={"photo": file}, data=fields)
        assert (await ada.call("GET", f"/v1/library/{media_id}"))["width"] == width
