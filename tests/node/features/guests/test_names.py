"""A guest's name reaches the photos that were sent before it, and no others."""

import pytest

from cluster.members import meta_rows
from tests.node.features.albums.test_uploads import new_album
from tests.node.features.checks.test_site_checks import WORDS
from tests.node.features.guests.test_albums import decide, link_to, offer, revoke_newest, waiting
from tests.node.node_fixture import running
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow
EVE, MAL = "e" * 32, "m" * 32


async def rename(guest, link, key, name):
    return (await guest.http.post(f"{link}/name", data={"guest_key": key, "guest_name": name})).status_code


def names(photos):
    return [photo["guest"] for photo in photos]


async def test_a_later_name_reaches_only_the_senders_photos(node):
    ada = await node.sign_up("ada")
    album = await new_album(ada)
    link, other_link = [await link_to(ada, album, may_add=True) for _ in range(2)]
    async with Visitor(node) as guest:
        for number in (0, 2):
            await offer(guest, link, number, guest_key=EVE, batch="b", index=str(number))
        await offer(guest, link, 3)
        await offer(guest, link, 0, guest_key=MAL)  # Eve's file
        await offer(guest, link, 4, 422, guest_key="short")
        assert await decide(ada, album, "accept", (await waiting(ada, album))[1:]) == 204  # as they are

        assert await rename(guest, link, MAL, "Mal") == await rename(guest, other_link, EVE, "Mal") == 204
        assert await rename(guest, link, "", "Mal") == 422
        assert names(await waiting(ada, album)) == [""]

        assert await rename(guest, link, EVE, " Eve  M. ") == 204
        assert names(await waiting(ada, album)) == ["Eve M."]
        await decide(ada, album, "accept", await waiting(ada, album))
        photos = (await ada.call("GET", f"{album}/photos"))["photos"]
        assert [(photo["name"], photo["guest"]) for photo in photos] == [
            ("2.jpg", ""), ("a.jpg", ""), ("0.jpg", "Eve M."),
        ]  # fmt: skip
        assert (await ada.call("GET", f"/v1/library/{photos[2]['id']}"))["guest"] == "Eve M."

        await revoke_newest(ada)
        await revoke_newest(ada)
        assert await rename(guest, link, EVE, "Late") == 410


async def test_a_forbidden_word_keeps_the_name(node):
    ada = await node.sign_up("ada")
    album = await new_album(ada)
    link = await link_to(ada, album, may_add=True)
    (await node.admin.post(WORDS, json={"words": [{"entry": "rude", "action": "reject"}]})).raise_for_status()
    async with Visitor(node) as guest:
        await offer(guest, link, 0, guest_key=EVE, guest_name="Eve")
        assert await rename(guest, link, EVE, "rude") == 422
        assert names(await waiting(ada, album)) == ["Eve"]


async def test_during_an_upgrade_uploads_work_but_later_names_are_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 13)
    async with running(tmp_path / "node") as node, Visitor(node) as guest:
        ada = await node.sign_up("ada")
        link = await link_to(ada, await new_album(ada), may_add=True)
        await offer(guest, link, 0, guest_key=EVE)
        assert await rename(guest, link, EVE, "Eve") == 409
