"""The preview of a deletion says what the deletion then does."""

import pytest

from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.features.contests.clubs import enter, new_contest
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.features.member_groups.groups import code_of, new_event, new_group, page_of


@pytest.mark.slow
async def test_the_preview_counts_what_goes_and_what_stays(node, monkeypatch):
    monkeypatch.setattr("node.features.deletion.reads.SHARED_AT_ONCE", 2)
    monkeypatch.setattr("node.features.deletion.reads.MEDIA_AT_ONCE", 2)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    group = await new_group(node, bob, ada)
    staying, alone = [await new_album(ada, group_id=group.id) for _ in range(2)]
    public = await new_album(ada, title="Open day", open=True)
    booked, unbooked = [await new_event(ada, group_id=group.id) for _ in range(2)]
    await bob.call("POST", f"{booked}/reservations", json={"count": 1})
    await ada.post_photo()
    await send(ada, alone, 1)
    await send(bob, public, 2)
    for album, count in ((staying, 2), (public, 1)):
        link = await link_to(ada, album, may_add=True)
        for number in range(count):
            await offer(node, link, number)
        await decide(ada, album, "accept", await waiting(ada, album))
    before = await ids(bob, staying)

    preview = await ada.call("GET", "/v1/users/me/deletion")
    assert preview["deleted"] == {"photos": 2, "guest_photos": 1, "albums": 2, "events": 1, "seasons": 0}
    assert preview["kept"] == {"photos": 0, "guest_photos": 2, "albums": 1, "events": 1, "seasons": 0}
    account = f"/v1/admin/accounts/{ada.id}"
    assert (await node.admin.get(f"{account}/deletion")).json() == {**preview, "can_hand_over": []}
    assert await code_of(bob, "GET", f"{account}/deletion") == "forbidden"
    dialog = (await page_of(ada, "/settings/deletion")).text
    assert all(text in dialog for text in ("2 photos of guests", f"{public[3:]}/hand-over", "retire"))
    assert f'"{staying[3:]}"' in dialog and f'"{alone[3:]}"' not in dialog
    await enter(ada, await new_contest(bob), "Dawn")
    await ada.call("POST", "/v1/conversations", json={"user_ids": [bob.id]})
    await node.settled()
    dialog = (await page_of(ada, "/settings/deletion")).text
    assert "1 conversation" in dialog and "1 contest entry" in dialog

    await node.admin.post(f"{account}/delete")
    await node.settled()
    assert await ids(bob, staying) == before and await code_of(bob, "GET", booked) is None
    assert [await code_of(bob, "GET", path) for path in (alone, public, unbooked)] == ["not_found"] * 3
    (news,) = (await bob.call("GET", "/v1/notifications"))["notifications"][:1]
    assert (news["type"], news["text"]) == ("album_deleted", "Open day")
    assert "/library?in_no_album=true" in (await page_of(bob, "/notifications")).text
