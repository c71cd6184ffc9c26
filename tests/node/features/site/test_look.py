"""The site's logos and its own accent, through the API and the admins' form."""

from io import BytesIO

import pytest
from PIL import Image, ImageDraw, ImageFont

from cluster.members import meta_rows
from node.images.logos import DARK_PAPER, LIGHT_PAPER, make_logo
from node.social.feature_levels import Level
from tests.node.features.sign_up.test_pages import admin_visitor, send_form
from tests.node.node_fixture import running
from tests.node.web.visitors import Visitor

SITE, LOOK = "/v1/admin/site", "/admin/look"
SVG = b'<?xml version="1.0"?>\n<!-- a drawing -->\n<svg xmlns="http://www.w3.org/2000/svg"/>'


def lettering(colour, background=0, text="RIVERSIDE"):
    """Return a logo as a PNG file."""
    logo, file = Image.new("RGBA", (600, 120), background), BytesIO()
    ImageDraw.Draw(logo).text((10, 0), text, colour, ImageFont.load_default(100))
    logo.save(file, "PNG")
    return file.getvalue()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("colour", "background", "plate"),
    [
        ("black", 0, LIGHT_PAPER), ("navy", 0, LIGHT_PAPER), ("white", 0, DARK_PAPER), ("red", 0, None),
        ("red", "black", None), ("#0000", 0, None),
    ],
)  # fmt: skip
def test_only_a_logo_that_would_vanish_gets_a_plate(tmp_path, colour, background, plate):
    (tmp_path / "source").write_bytes(lettering(colour, background))
    make_logo(tmp_path / "source", tmp_path)
    with Image.open(tmp_path / "logo.png") as logo, Image.open(tmp_path / "maskable-512.png") as icon:
        edge = logo.getpixel((logo.width // 2, 0))
        assert edge == plate if plate else edge not in (LIGHT_PAPER, DARK_PAPER)
        assert (icon.getpixel((0, 0)) == DARK_PAPER) == (colour == "white")


@pytest.mark.slow
async def test_uploads_keep_the_logos_that_pages_show(node):
    async def upload(route, colour):
        version = (await node.admin.put(f"{SITE}/{route}", content=lettering(colour))).json()["logo"]
        return f"/media/site/{version}/logo.png"

    dark = await upload("dark-logo", "white")
    assert dark in (await node.http.get("/")).text
    replaced, light = await upload("logo", "red"), await upload("logo", "black")
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        files = {"picture": lettering("green"), "dark_picture": lettering("pink")}
        assert (await send_form(root, LOOK, LOOK, files, do="preview")).status_code == 200
        statuses = [(await node.http.get(path)).status_code for path in (light, dark, replaced)]
        assert statuses == [200, 200, 404]
        await send_form(root, LOOK, LOOK, do="save", no_dark_logo="on")
    page = (await node.http.get("/")).text
    assert light in page and dark not in page


@pytest.mark.slow
async def test_svg_and_wrong_colours_are_refused(node):
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        for route, field in (("logo", "picture"), ("dark-logo", "dark_picture")):
            for response in (
                await node.admin.put(f"{SITE}/{route}", content=SVG),
                await send_form(root, LOOK, LOOK, {field: SVG}, do="save"),
            ):
                assert response.status_code == 422
                assert "can contain scripts" in response.text and "as a PNG" in response.text
        for accent in ("red", "#12345", "#12345g", "\n"):
            assert (await node.admin.post(SITE, json={"accent": accent})).json()["code"] == "invalid_field"
            assert (await send_form(root, LOOK, LOOK, colours="own", accent=accent)).status_code == 422
    assert "/accent-" not in (await node.http.get("/")).text


@pytest.mark.slow
async def test_level_11_has_only_one_logo_and_the_palettes(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: Level.VERSION_1_1)
    async with running(tmp_path / "node") as node, Visitor(node) as root:
        await admin_visitor(node, root)
        files = {"picture": lettering("black")}
        saved = await send_form(root, LOOK, LOOK, files, do="save", colours="sea", accent="#ff0000")
        assert saved.status_code == 303
        assert (await node.admin.put(f"{SITE}/dark-logo", content=lettering("white"))).status_code == 409
        assert (await node.admin.post(SITE, json={"accent": "#ff0000"})).status_code == 409
        assert "being upgraded" in (await send_form(root, LOOK, LOOK, do="save", logo_only="on")).text
