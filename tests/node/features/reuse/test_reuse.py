"""Posts, stories and entries from photos of the library, over the API and without scripts."""

from io import BytesIO

import pytest
from PIL import Image

from node.features.reuse import pages
from tests.node.features.contests.entrants import club, credited, entries_of, moderate
from tests.node.node_fixture import picture
from tests.node.web.visitors import Elements, Visitor

CROP = {"crop": {"x": 0, "y": 0, "width": 0.5, "height": 1}}


def photo_of(post):
    return post["media"][0]["id"]


def fields_of(response):
    """Return the hidden and the ticked inputs of a page, without its token."""
    inputs = [field for field in Elements(response.text).named("input") if field.get("name") != "csrf"]
    sent = [field for field in inputs if field.get("type") == "hidden" or "checked" in field]
    return [(field["name"], field["value"]) for field in sent]


async def test_a_post_without_scripts_brings_nothing_along(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    secret = await ada.post_photo(caption="Our secret", location="Home", alt="Eve asleep", audience="me")
    await ada.call("POST", f"/v1/posts/{secret['id']}/comments", json={"text": "Hush"})
    photo, foreign = photo_of(secret), photo_of(await ben.post_photo())
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        path = f"/new?media={photo}&media={foreign}"
        form = await browser.get(path)
        assert "1 photo was left out" in form.text and foreign not in form.text
        refused = await browser.send(path, "/new", caption="Mine", **{f"media_{foreign}": foreign})
        assert refused.status_code == 422 and ">Mine<" in refused.text
        fields = {f"media_{photo}": photo, f"alt_{photo}": "A nap", "audience": "everyone"}
        sent = await browser.send(path, "/new", **fields)
    post = await ben.call("GET", sent.headers["location"].replace("/p/", "/v1/posts/"))
    assert (post["caption"], post["location"], post["comment_count"]) == ("", "", 0)
    assert (photo_of(post), post["media"][0]["alt"], post["show_facts"]) == (photo, "A nap", [])


@pytest.mark.slow
async def test_a_story_has_its_own_medium_with_the_crop_and_can_be_entered(node):
    _, ada, contest = await club(node)
    post = await ada.post_photo(credited(size=(64, 48)), alt="Eve asleep")
    await ada.call("PUT", f"/v1/media/{photo_of(post)}/edit", json=CROP)
    path, key = f"/v1/library/{photo_of(post)}/copies", {"Idempotency-Key": "a" * 20}
    copy = await ada.call("POST", path, headers=key)
    assert await ada.call("POST", path, headers=key) == copy
    story = await ada.call("POST", "/v1/stories", json={"media_id": copy["id"]})
    assert story["media"]["id"] != photo_of(post)
    assert (story["media"]["width"], story["media"]["alt"]) == (32, "")
    assert [photo["id"] for photo in (await ada.call("GET", "/v1/library"))["photos"]] == [photo_of(post)]

    entry = await ada.call("POST", f"{contest}/entries", json={"title": "Nap", "media_id": copy["id"]})
    file = (await ada.ask("GET", entry["photo_url"])).content
    width, height = Image.open(BytesIO(file)).size
    assert width < height and b"Quirinus" not in file
    assert len((await ada.call("GET", "/v1/library"))["photos"]) == 1


@pytest.mark.slow
async def test_foreign_and_withheld_photos_are_not_copied(node):
    host, ada, contest = await club(node)
    removed, foreign = await ada.post_photo(), await host.post_photo()
    await moderate(node, "remove", removed["id"])
    for photo in map(photo_of, (removed, foreign)):
        assert (await ada.ask("POST", f"/v1/library/{photo}/copies")).status_code == 404
        entered = await ada.ask("POST", f"{contest}/entries", json={"title": "Nap", "media_id": photo})
        assert entered.status_code == 404
    assert (await ada.ask("POST", f"{contest}/entries", json={"title": "Nap"})).status_code == 422
    assert not await entries_of(ada, contest)


@pytest.mark.slow
async def test_the_menu_of_a_photo_leads_to_albums_and_open_contests(node):
    host, ada, contest = await club(node)
    post = await ada.post_photo()
    choice, form = f"/contests/enter?media={photo_of(post)}", f"{contest.removeprefix('/v1')}/enter"
    async with Visitor(node) as browser, Visitor(node) as other:
        await browser.sign_in("ada"), await other.sign_in("host")
        html = (await browser.get(f"/p/{post['id']}")).text
        assert choice in html and f"/library/add?media={photo_of(post)}" in html
        assert choice not in (await other.get(f"/p/{post['id']}")).text
        assert form in (await browser.get(choice)).text and form not in (await other.get(choice)).text
        assert ("media_id", photo_of(post)) in fields_of(await browser.get(f"{form}?media={photo_of(post)}"))
        await host.call("POST", f"{contest}/close")
        assert form not in (await browser.get(choice)).text


@pytest.mark.slow
async def test_the_picker_without_scripts_keeps_its_ticks(node, monkeypatch):
    monkeypatch.setattr(pages, "PICKER_PAGE", 1)
    ada = await node.sign_up("ada")
    heron = photo_of(await ada.post_photo(picture((1, 2, 3)), caption="Heron"))
    stork = photo_of(await ada.post_photo(picture((90, 2, 3)), caption="Stork"))
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        first = await browser.get("/library/pick?to=//elsewhere.example")
        buttons = Elements(first.text).named("button")
        assert heron not in first.text and buttons[-1]["formaction"] == "/"
        for query in (f"cursor={buttons[-2]['value']}", "q=heron"):
            page = await browser.get(f"/library/pick?to=/new&media={stork}&{query}")
            assert heron in page.text and ("media", stork) in fields_of(page)
