"""An upload has likes, comments, tags and all sizes for exactly those who see it in an album."""

from io import BytesIO

import pytest
import trio
from PIL import Image

from cluster.members import meta_rows
from node.features.album_access.reads import find_open_post
from node.features.albums import upload_actions
from node.features.albums.commands import RemoveAlbumPhoto
from node.features.albums.consent_commands import AgreeToFullSize
from node.features.albums.consent_reads import count_reduced
from node.features.albums.photographer_reads import added_by, read_contributions
from node.features.comments.commands import EditComment, LikeComment
from node.features.notifications.reads import all_events
from node.features.posts.commands import DeletePost
from node.features.posts.comment_commands import AddComment
from node.features.posts.like_commands import Like, Unlike
from node.social.audiences import ME, InAlbum
from storage.ids import ID_MAX
from tests.node.cluster_fixture import distributed_cluster
from tests.node.features.albums.test_consent import Shared
from tests.node.features.albums.test_pages import news, upload
from tests.node.node_fixture import picture, running
from tests.node.social.social_fixture import refused, rows_with
from tests.node.web.visitors import Visitor


async def new_album(owner, *contributors, audience="me"):
    album = await owner.call("POST", "/v1/albums", json={"title": f"For {audience}", "audience": audience})
    for user in contributors:
        await owner.call("PUT", f"/v1/albums/{album['id']}/contributors/{user.id}")
    return f"/v1/albums/{album['id']}"


async def status(user, method, path, **request):
    return (await user.ask(method, path, **request)).status_code


async def texts(user, post):
    await user.node.settled()
    return [comment["text"] for comment in (await user.call("GET", f"{post}/comments"))["comments"]]


async def width_at(node, url):
    """Return the width of a photo once the requested size exists."""
    with trio.fail_after(60):
        while (redirect := await node.http.get(url)).headers["cache-control"] == "no-store":
            assert redirect.status_code == 302
            await trio.sleep(0.05)
    return Image.open(BytesIO((await node.http.get(redirect.headers["location"])).content)).width


def test_the_state_machine_checks_the_album(network, ann, bob, cat):
    album = Shared(network, ann, bob, ME)
    media, within = album.upload(), InAlbum(album.id, ME)
    post = album.post
    refused("not_found", network.run, post, Like(ann, post))
    refused("not_found", network.run, post, Like(ann, post, InAlbum(album.id + 1, ME)))
    assert network.run(post, Like(ann, post, within)) == [1, True]
    assert network.run(post, Unlike(ann, post, within)) == [0, False]
    comment, *_ = network.run(post, AddComment(ann, post, "Fine", audience=ME, album=within))
    network.run(post, EditComment(ann, comment, "Very fine", None, (), within))
    assert network.run(post, LikeComment(ann, comment, True, within)) == 1
    assert {event.post for event in all_events(network.rows, bob, ID_MAX)} >= {post}
    album.run(RemoveAlbumPhoto(ann, album.id, media))
    refused("not_found", network.run, post, Like(ann, post, within))
    network.run(post, DeletePost(bob, post))
    network.settle()
    assert not rows_with(network.rows, post)
    own = Shared(network, ann, ann, ME)
    own.upload()
    refused("not_found", network.run, own.post, Like(cat, own.post, InAlbum(own.id, ME)))


def test_only_its_author_agrees_to_the_full_size_of_an_earlier_upload(network, ann, bob, cat):
    album = Shared(network, ann, bob, ME)
    album.upload()
    refused("not_found", network.run, ann, AgreeToFullSize(cat, album.id, True))
    for user, agrees, reduced in ((ann, True, 1), (bob, True, 0), (bob, False, 1)):
        album.run(AgreeToFullSize(user, album.id, agrees))
        own = added_by(read_contributions(network.rows, album.id), bob)
        assert count_reduced(network.rows, own) == reduced
    assert find_open_post(network.rows, album.post, ann) and not find_open_post(network.rows, album.post, cat)


@pytest.mark.slow
async def test_viewers_of_the_album_react_until_they_lose_it(node):
    ada, ben, cem, dan = [await node.sign_up(name) for name in ("ada", "ben", "cem", "dan")]
    await cem.follow(ada)
    await dan.follow(ben)
    album = await new_album(ada, ben, audience="followers")
    photo = await upload(ben, album, 0)
    post = f"/v1/posts/{photo['post_id']}"
    await ben.call("PATCH", post, json={"caption": "With @cem and @dan"})
    people = [{"user_id": user.id, "media_id": photo["id"], "x": 1, "y": 1} for user in (cem, dan)]
    await ben.call("PUT", f"{post}/people", json={"people": people})
    for _ in range(2):
        key = {"Idempotency-Key": "the-same-comment-1"}
        first = await cem.call("POST", f"{post}/comments", json={"text": "Fine"}, headers=key)
        assert (await cem.call("POST", f"{post}/like"))["like_count"] == 1
    assert album.endswith(first["album_id"]) and "audience" not in first
    reply = await ben.call("POST", f"{post}/comments", json={"text": "Thanks @dan", "reply_to": first["id"]})
    await cem.call("POST", f"/v1/comments/{reply['id']}/like")
    await cem.call("PATCH", f"/v1/comments/{first['id']}", json={"text": "Very fine"})
    assert await texts(ada, post) == await texts(cem, post) == ["Thanks @dan", "Very fine"]
    assert {"like", "comment", "comment_like"} <= {*await news(ben)}
    assert {*await news(cem)} == {"mention", "tag", "reply"} and await news(dan) == []
    assert [tag["user"]["id"] for tag in (await ada.call("GET", f"{post}/people"))["people"]] == [cem.id]
    [seen] = (await cem.call("GET", f"{album}/photos"))["photos"]
    assert (seen["like_count"], seen["liked_by_me"], seen["comment_count"], seen["name"]) == (1, True, 2, "")
    assert [named["title"] for named in (await cem.call("GET", post))["albums"]] == ["For followers"]
    assert await status(cem, "PUT", f"{post}/repost") == 404
    async with Visitor(node) as browser:
        await browser.sign_in("cem")
        for page in (f"{album[3:]}/{photo['id']}", f"/p/{photo['post_id']}"):
            html = (await browser.get(page)).text
            assert "Very fine" in html and "For followers" in html
    await ada.call("PATCH", album, json={"audience": "me"})
    for user in (cem, dan):
        for path in ("", "/likes", "/comments", "/threads", "/people", "/switches"):
            assert await status(user, "GET", post + path) == 404
        assert await status(user, "POST", f"{post}/like") == 404
        assert await status(user, "POST", f"{post}/comments", json={"text": "Hello"}) == 404
        assert await status(user, "POST", f"/v1/comments/{reply['id']}/like") == 404
        assert await status(user, "GET", f"/media/{photo['post_id']}/{photo['id']}/large.jpeg") == 404
        assert await news(user) == []
    await cem.call("DELETE", f"/v1/comments/{first['id']}")


@pytest.mark.slow
async def test_a_comment_stays_with_those_for_whom_it_was_written(node, monkeypatch):
    monkeypatch.setattr("node.features.library.plans.SEPARATE_UPLOADS_MAX", 1)
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    # Beyond that number, albums with the same viewers share an upload, also when one of them is closed.
    closed, public = [await new_album(ada, ben, audience="everyone") for _ in range(2)]
    photo, again = await upload(ada, closed, 0), await upload(ada, public, 0)
    assert again["post_id"] == photo["post_id"]
    await ada.call("PATCH", closed, json={"audience": "me"})
    post = f"/v1/posts/{photo['post_id']}"
    secret = await ada.call("POST", f"{post}/comments", json={"text": "Among us"})
    await ben.call("POST", f"{post}/comments", json={"text": "For all", "album_id": public.split("/")[-1]})
    assert await texts(ben, post) == ["For all", "Among us"] and await texts(cem, post) == ["For all"]
    assert [named["title"] for named in (await cem.call("GET", post))["albums"]] == ["For everyone"]
    for body in ({"reply_to": secret["id"]}, {"album_id": secret["album_id"]}):
        assert await status(cem, "POST", f"{post}/comments", json={"text": "Hello", **body}) == 404
    for widened in (closed, post):
        await ada.call("PATCH", widened, json={"audience": "everyone"})
        assert await texts(cem, post) == ["For all"]


@pytest.mark.slow
async def test_an_earlier_upload_gains_likes_but_the_full_size_only_with_consent(tmp_path, monkeypatch):
    files = {"photo": ("wide.jpg", picture(size=(2400, 300)), "image/jpeg")}
    with monkeypatch.context() as patch:
        patch.setattr(meta_rows, "supported_level", lambda _: 10)
        async with running(tmp_path) as node:
            ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
            album = await new_album(ada, ben)
            link = await ada.call("POST", "/v1/guest-links", json={"album_id": album.split("/")[-1]})
            photo = await ben.call("POST", f"{album}/uploads", files=files)
            post = f"/v1/posts/{photo['post_id']}"
            await ben.call("PATCH", post, json={"original_download": True, "location": "Home"})
            await ben.call("POST", f"{post}/comments", json={"text": "A note for me"})
            await node.settled()
            assert await status(ada, "POST", f"{post}/like") in (409, 503)
    async with running(tmp_path) as node:
        ada, ben = await node.sign_in("ada"), await node.sign_in("ben")
        with trio.fail_after(60):
            while await status(ada, "POST", f"{post}/like") != 200:
                await trio.sleep(0.05)
        slide, sizes = f"{album}/photos/{photo['id']}", f"/media/{photo['post_id']}/{photo['id']}"
        await ada.call("PUT", f"{post}/save", json={})
        for seen in (await ada.call("GET", post), (await ada.call("GET", "/v1/saved"))["posts"][0]):
            urls = seen["media"][0]["urls"]
            assert (urls["xlarge"], urls["original"], seen["location"]) == (None, None, "")
        assert await width_at(node, urls["large"]["avif"].replace("large.avif", "xxlarge.jpeg")) == 1080
        assert await status(ada, "GET", f"{sizes}/original") == 404 and await texts(ada, post) == []
        assert (await ada.call("GET", slide))["photo"]["files"][-1]["width"] == 1080
        assert [await status(ada, "GET", f"{path}/download") for path in (album, post)] == [403, 403]
        assert (await ben.call("GET", album))["reach"]["reduced"] == 1
        await ben.call("PUT", f"{album}/full-size", json={"agreed": True})
        assert await width_at(node, (await ada.call("GET", slide))["photo"]["files"][-1]["jpeg"]) == 2400
        assert await status(ada, "GET", f"{sizes}/original") == 200
        assert [await status(ada, "GET", f"{path}/download") for path in (album, post)] == [200, 200]
        guest_path = "/" + "/".join(link["url"].split("/")[-3:])
        assert (await node.http.get(f"{guest_path}/download")).status_code == 404
        for_guests = (await node.http.get(f"{guest_path}/photos/{photo['id']}")).json()["photo"]
        assert (for_guests["files"][-1]["width"], for_guests["like_count"]) == (1080, 0)


async def test_a_wider_album_shows_no_tag_that_its_person_never_saw(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada)
    photo = await upload(ada, album, 0)
    path, tags = f"/v1/posts/{photo['post_id']}/people", [{"user_id": ben.id, "media_id": photo["id"]}]
    await ada.call("PUT", path, json={"people": tags})
    await ada.call("PATCH", album, json={"audience": "everyone"})
    assert (await ben.call("GET", path))["people"] == await news(ben) == []
    await ada.call("PUT", path, json={"people": tags})
    assert await news(ben) == ["tag"] and (await node.http.get(path)).json()["people"]


async def test_an_upload_keeps_its_name_and_size_in_a_further_album(node):
    ada = await node.sign_up("ada")
    photo, best = await upload(ada, await new_album(ada), 0), await new_album(ada)
    view = await ada.call("POST", f"{best}/photos", json={"post_ids": [photo["post_id"]]})
    assert (view["cover"]["name"], view["reach"]["reduced"]) == ("photo.jpg", 0)


@pytest.mark.slow
async def test_the_reply_of_an_author_has_the_audience_that_it_claims(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada, ben, audience="everyone")
    post = f"/v1/posts/{(await upload(ben, album, 0))['post_id']}"
    comment = await ada.call("POST", f"{post}/comments", json={"text": "Fine"})
    reply = {"status": "Thanks", "in_reply_to_id": comment["id"]}
    assert await status(ben, "POST", "/api/v1/statuses", json={**reply, "visibility": "private"}) == 422
    assert (await ben.call("POST", "/api/v1/statuses", json=reply))["visibility"] == "public"
    await ada.call("PATCH", album, json={"audience": "me"})
    await ada.call("DELETE", f"{album}/contributors/{ben.id}")
    late = await ben.call("POST", f"{post}/comments", json={"text": "Late", "reply_to": comment["id"]})
    assert late["audience"] == "me" and await texts(ada, post) == ["Thanks", "Fine"]


@pytest.mark.slow
async def test_nodes_without_the_partitions_take_uploads_and_likes(tmp_path, monkeypatch):
    for name in ("WAIT_FACTOR", "WAIT_S_MAX"):  # a request ends only if its node notices the job's end
        monkeypatch.setattr(upload_actions, name, 3600)
    async with distributed_cluster(tmp_path, "abc", replication_factor=1) as members:
        album = await new_album(*[await members[0].node.sign_up(name) for name in ("ada", "ben")])
        for number, member in enumerate(members):
            ada, ben = await member.node.sign_in("ada"), await member.node.sign_in("ben")
            photo = await ben.call("POST", f"{album}/uploads", files={"photo": picture((80 * number, 0, 0))})
            assert (await ada.call("POST", f"/v1/posts/{photo['post_id']}/like"))["like_count"] == 1
