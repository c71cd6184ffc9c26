"""Apps know no albums, so they show what happens in one only to the author of the upload."""

import pytest

from tests.node.features.albums.test_pages import upload
from tests.node.features.moderation.test_albums import private_album


@pytest.mark.slow
async def test_reactions_in_an_album_stay_there(node):
    stranger, eve, ada, album_id = await private_album(node)
    post = (await upload(eve, f"/v1/albums/{album_id}", 0))["post_id"]
    for user in (eve, ada):
        await stranger.follow(user)
    await ada.call("POST", f"/v1/posts/{post}/like")
    comment = await ada.call("POST", f"/v1/posts/{post}/comments", json={"text": "Secret @mod"})
    await eve.call("POST", f"/v1/posts/{post}/comments", json={"text": "Secret", "reply_to": comment["id"]})
    await node.settled()
    news = {one["type"]: one for one in await eve.call("GET", "/api/v1/notifications")}
    statuses = [f"statuses/{news[kind]['status']['id']}" for kind in ("favourite", "mention")]
    assert len((await eve.call("GET", f"/api/v1/{statuses[0]}/context"))["descendants"]) == 2
    paths = [
        *("notifications", "favourites", "conversations", "timelines/home", "timelines/public"),
        *(f"accounts/{user.id}/statuses" for user in (eve, ada)),
        *(status + end for status in statuses for end in ("", "/context", "/favourited_by")),
    ]
    for audience in ("me", "everyone"):
        await eve.call("PATCH", f"/v1/posts/{post}", json={"audience": audience})
        await node.settled()
        for path in paths:
            for user in (eve, ada, stranger):
                response = await user.ask("GET", f"/api/v1/{path}")
                assert response.status_code in (200, 404), path
            assert "Secret" not in response.text, path
            assert audience != "me" or "media_attachments" not in response.text, path
