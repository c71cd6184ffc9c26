"""Which attachments count as media, and the shapes in which other servers accept ours."""

from io import BytesIO
from random import Random

import av
import pytest
import trio
from PIL import Image

from node.features.federation.media import attachments
from node.features.federation.media.attachments import Attachments
from node.social.records import Rendition, Video
from tests.node.features.federation.peers import actor_of
from tests.node.features.federation.test_delivery import followed
from tests.node.features.federation.test_media import film
from tests.node.features.federation.test_parsing import PHOTO, note
from tests.node.node_fixture import SETTLED_TIMEOUT_S, picture

PAGE = "https://wiki.example/wiki/File:Bridge.jpg"


@pytest.mark.parametrize(
    "attachment",
    [
        {"type": "Link", "href": PAGE},
        {"href": PAGE},
        {"type": "Page", "url": PAGE},
        {"type": "Document", "url": PAGE, "mediaType": "application/xhtml+xml"},
        {"type": "Image", "url": {"type": "Link", "href": PAGE, "mediaType": "text/html"}},
    ],
)
def test_a_link_preview_is_only_a_link(attachment):
    parsed = note(attachment=attachment)
    assert (parsed.files, parsed.text) == ((), PAGE)


def test_the_best_file_of_an_incoming_video_that_fits_is_chosen():
    def link(mime, megabytes, **fields):
        return {
            "href": f"https://a.example/{megabytes}",
            "mediaType": mime,
            "size": megabytes << 20,
            **fields,
        }

    files = [
        link("video/mp4", 300),
        link("video/mp4", 80, height=0),
        link("video/mp4", 20),
        link("video/mp4", 60),
    ]
    others = [link("application/x-bittorrent", 1), link("video/ogg", 90)]
    (file,) = note(type="Video", url=[*others, link("application/x-mpegURL", 2, tag=files)]).files
    assert (file.url, file.is_video) == (files[-1]["href"], True)
    large = note(type="Video", url=[{"href": PAGE, "mediaType": "text/html"}, files[0]], icon=PHOTO)
    assert (large.files[0].url, large.files[0].is_video, large.text) == (PHOTO, False, PAGE)


@pytest.mark.parametrize(
    ("megabytes", "heights"),
    [((9, 30, 60), [360, 720]), ((9, 39, 60), [360]), ((50, 90, 120), [360, 720]), ((99, 200, 1), [])],
)
def test_an_outgoing_video_fits_as_many_servers_as_possible(monkeypatch, megabytes, heights):
    monkeypatch.setattr(Attachments, "_bytes", lambda _, blob: blob[0] << 20)
    sizes = zip(megabytes, (360, 720, 2400), strict=True)
    renditions = tuple(Rendition(bytes([size]), 2 * height, height) for size, height in sizes)
    video = Attachments(None, "")._accepted(Video(60_000, renditions=renditions, sound=bytes([2])))
    assert [size.height for size in (video.renditions if video else ())] == heights


async def upload_video(user, data):
    promise = await user.call(
        "POST", "/v1/media/upload", json={"content_type": "video/mp4", "size": len(data)}
    )
    await user.node.http.put(promise["upload_url"], content=data)
    return promise["media_id"]


@pytest.mark.slow
async def test_a_video_in_an_album_or_over_the_limits_becomes_a_poster_and_a_link(site, monkeypatch):
    node, peer, _ = site
    ada, _ = await followed(node, peer)
    ids = [await ada.upload(picture()), await upload_video(ada, film())]
    post = await ada.call("POST", "/v1/posts", json={"media_ids": ids, "license": "CC-BY-4.0"})
    album = (await peer.received("Create"))["object"]
    assert f"/p/{post['id']}" in album["content"] and len(album["attachment"]) == 2
    for file in album["attachment"]:
        image = Image.open(BytesIO((await node.http.get(file["url"])).content))
        assert (file["mediaType"], file["license"]) == ("image/jpeg", "CC BY")
        assert image.size == (file["width"], file["height"])

    monkeypatch.setattr(attachments, "SMALL_VIDEO_BYTES_MAX", 100)
    monkeypatch.setattr(attachments, "VIDEO_BYTES_MAX", 200)
    await ada.call("POST", "/v1/posts", json={"media_ids": ids[1:], "audience": "followers"})
    single = (await peer.received("Create", 2))["object"]
    assert single["attachment"][0]["mediaType"] == "image/jpeg"
    assert (await node.http.get(single["content"].split('"')[1])).headers["content-type"] == "video/mp4"


@pytest.mark.slow
async def test_a_large_video_waits_for_a_size_that_fits(site, monkeypatch):
    node, peer, _ = site
    (ada, _), original, random = await followed(node, peer), BytesIO(), Random(1)
    with av.open(original, "w", format="mp4") as container:
        stream = container.add_stream("libx264", 10, width=1280, height=720, options={"preset": "ultrafast"})
        for _ in range(20):
            noise = Image.frombytes("RGB", (1280, 720), random.randbytes(1280 * 720 * 3))
            container.mux(stream.encode(av.VideoFrame.from_image(noise)))
        container.mux(stream.encode())
    monkeypatch.setattr(attachments, "SMALL_VIDEO_BYTES_MAX", bytes_max := len(original.getvalue()) // 2)
    await ada.call("POST", "/v1/posts", json={"media_ids": [await upload_video(ada, original.getvalue())]})
    (file,) = (await peer.received("Create"))["object"]["attachment"]
    data = (await node.http.get(file["url"])).content
    with av.open(BytesIO(data)) as container:
        assert (
            len(data) < bytes_max and container.streams.video[0].codec_context.height == file["height"] == 360
        )


@pytest.mark.slow
async def test_an_empty_bio_has_a_summary_and_nodeinfo_counts_members(site, monkeypatch):
    monkeypatch.setattr("node.features.mastodon.site_numbers.COUNTED_FOR_S", 0)
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    assert (await sam.get(node, actor_of(node, ada))).json()["summary"] == "<p></p>"
    await sam.followed_by(ada)
    await ada.post_photo()
    await sam.send(node, "Create", sam.photo_note())
    usage = {"users": {"total": 1, "activeMonth": 1}, "localPosts": 1}
    with trio.fail_after(SETTLED_TIMEOUT_S):  # the search index follows the rows
        while (await node.http.get("/nodeinfo/2.1")).json()["usage"] != usage:
            await node.settled()
    await node.admin.post("/v1/admin/site", json={"readers": "members"})
    assert (await node.http.get("/nodeinfo/2.1")).json()["usage"] == {"users": {}}
