"""A link includes the albums below its own only by choice, and never grows."""

import re

import pytest

from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.guests.test_albums import link_to
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


def id_of(album):
    return album.rpartition("/")[2]


async def below(user, parent, title):
    body = {"title": title, "audience": "me", "parent_id": id_of(parent)}
    return f"/v1/albums/{(await user.call('POST', '/v1/albums', json=body))['id']}"


async def enter(guest, link, album):
    return (await guest.get(f"{link}?album={id_of(album)}", 303)).headers["location"]


async def test_a_link_includes_the_present_albums_and_ends_with_them(node):
    ada = await node.sign_up("ada")
    top = await new_album(ada)
    spring, summer = await below(ada, top, "Spring"), await below(ada, top, "Summer")
    easter = await below(ada, spring, "Easter")
    await send(ada, spring, 1)
    await node.settled()
    plain, whole = await link_to(ada, top), await link_to(ada, top, albums_below=True, password="sesame!")
    later = await below(ada, top, "Later")
    async with Visitor(node) as guest:
        page = (await guest.get(plain)).text
        assert "Spring" not in page and "This link shows no photos" in page
        await guest.get(f"{plain}?album={id_of(spring)}", 404)
        assert "Spring" not in (await guest.get(f"{whole}?album={id_of(spring)}")).text
        await guest.http.post(f"{whole}/open", data={"password": "sesame!"})
        page = (await guest.get(whole)).text
        assert "Spring" in page and "1 photo" in page and "Later" not in page
        await guest.get(
            re.search(r'album-cover">\s*<picture>.*?<img src="([^"]+)"', page)[1].replace("&amp;", "&")
        )
        await guest.get(f"{whole}?album={id_of(later)}", 404)
        to_spring, to_summer = await enter(guest, whole, spring), await enter(guest, whole, summer)
        to_easter = await enter(guest, to_spring, easter)
        assert "Easter" in (await guest.get(to_easter)).text
        async with Visitor(node) as stranger:
            assert "Easter" not in (await stranger.get(to_easter)).text

        await ada.call("PATCH", summer, json={"parent_id": id_of(later)})
        await guest.get(to_summer, 410)
        links = (await ada.call("GET", "/v1/guest-links"))["links"]
        (root,) = (link for link in links if link["url"].endswith(whole))
        await ada.call("DELETE", f"/v1/guest-links/{root['id']}")
        await guest.get(to_easter, 410)
    links = (await ada.call("GET", "/v1/guest-links"))["links"]
    assert [link["works"] for link in links] == [False, True]


async def test_the_form_offers_the_albums_below_and_photos_of_others_await_consent(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    top = await new_album(ada)
    spring = await below(ada, top, "Spring")
    await ada.call("PUT", f"{spring}/contributors/{bob.id}")
    await send(bob, spring, 1)
    await node.settled()
    form = f"/settings/links?album={id_of(top)}"
    async with Visitor(node) as owner, Visitor(node) as guest:
        await owner.sign_in("ada")
        assert 'name="albums_below">' in (await owner.get(form)).text
        made = await owner.send(form, "/settings/links", album=id_of(top), albums_below="on")
        page = (await owner.get(made.headers["location"])).text
        assert "these albums in it: Spring" in page
        link = re.search(r"/p/shared/[\w-]+", page)[0]
        page = (await guest.get(link)).text
        assert "0 photos" in page and "<picture>" not in page
        assert "This link shows no photos" in (await guest.get(await enter(guest, link, spring))).text
