"""Videos from their upload to their playback, on a real node."""

import os
import signal
from pathlib import Path

import pytest
import trio

from node.features.video.fragments import read_index
from tests.node.features.video.sample_videos import video
from tests.node.levels import unreached
from tests.node.node_fixture import running

PROCESSED_TIMEOUT_S = 120
CAPTIONS = b"WEBVTT\n\n00:00.000 --> 00:01.500\nGood morning\n"


async def upload(user, path):
    """Upload a video. Returns the id of the medium."""
    data = path.read_bytes()
    headers = {
        "Tus-Resumable": "1.0.0",
        "Upload-Length": str(len(data)),
        "Content-Type": "application/offset+octet-stream",
    }
    answer = await user.ask("POST", "/v1/uploads", headers=headers, content=data)
    assert answer.status_code == 201, answer.text
    return answer.headers["Location"].rpartition("/")[2]


async def post_video(user, path, *others):
    """Publish a post with the video and other media, and return it when the video is complete."""
    media = [await upload(user, path), *others]
    made = await user.call("POST", "/v1/posts", json={"media_ids": media})
    return await complete(user, made["id"])


def kill_workers():
    """Kill the worker processes of this process. Returns their number."""
    children = [
        int(child)
        for thread in Path("/proc/self/task").iterdir()
        for child in (thread / "children").read_text().split()
    ]
    found = [pid for pid in children if b"node.worker" in Path(f"/proc/{pid}/cmdline").read_bytes()]
    for pid in found:
        os.kill(pid, signal.SIGKILL)
    return len(found)


async def complete(user, post_id):
    with trio.fail_after(PROCESSED_TIMEOUT_S):
        while True:
            post = await user.call("GET", f"/v1/posts/{post_id}")
            assert post["upload_status"] != "failed", post["failure"]
            if post["upload_status"] == "complete" and post["media"][0]["video"]["progress"] is None:
                return post
            await trio.sleep(0.1)


async def playlists(http, url):
    """Read a master playlist as a player does. Returns its text, and the text of each playlist that it
    names."""
    master = await http.get(url)
    assert master.status_code == 200 and master.headers["content-type"] == "application/vnd.apple.mpegurl"
    urls = [line for line in master.text.splitlines() if line and line[0] != "#"]
    urls += [line.partition('URI="')[2].rstrip('"') for line in master.text.splitlines() if "URI=" in line]
    found = {}
    for one in urls:
        answer = await http.get(master.url.join(one))
        assert answer.status_code == 200, one
        found[answer.url] = answer.text
    return master.text, found


async def read_segments(http, url, text):
    """Read the head and all segments that a playlist names. Returns their bytes."""
    found = []
    spans = [line.split(":")[1] for line in text.splitlines() if line.startswith("#EXT-X-BYTERANGE")]
    file = url.join(next(line for line in text.splitlines() if line and line[0] != "#"))
    for span in spans:
        size, start = map(int, span.split("@"))
        answer = await http.get(file, headers={"Range": f"bytes={start}-{start + size - 1}"})
        assert answer.status_code == 206 and len(answer.content) == size
        assert answer.content[4:8] == b"moof"
        found.append(answer.content)
    return found


@pytest.mark.slow
async def test_a_short_clip_of_a_private_account_plays_for_its_followers(tmp_path):
    async with running(tmp_path / "node") as node:
        ada, ben, carl = [await node.sign_up(name) for name in ("ada", "ben", "carl")]
        await ben.follow(ada)
        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        post = await post_video(ada, video(tmp_path / "clip.mp4", (160, 90), 6, 10))
        medium = post["media"][0]
        assert (medium["width"], medium["height"], medium["type"]) == (160, 90, "video/mp4")
        await ada.call("PUT", f"/v1/media/{medium['id']}/captions/en?label=English", content=CAPTIONS)
        seen = (await ben.call("GET", f"/v1/posts/{post['id']}"))["media"][0]["video"]
        assert seen["has_sound"] and abs(seen["duration_s"] - 6) < 0.1
        assert (await carl.ask("GET", f"/v1/posts/{post['id']}")).status_code == 404
        master, found = await playlists(node.http, seen["hls"])
        assert "RESOLUTION=160x90" in master and 'LANGUAGE="en"' in master and len(found) == 3
        for url, text in found.items():
            if "/captions/" not in str(url):
                assert len(await read_segments(node.http, url, text)) == 2
        for name in ("mp4", "preview", "dash"):
            answer = await node.http.get(seen[name])
            assert answer.status_code == 200 and answer.content, name
        captions = await node.http.get(seen["captions"][0]["url"])
        assert (captions.content, captions.headers["content-type"]) == (CAPTIONS, "text/vtt")
        for name in ("hls", "dash", "mp4", "preview"):
            assert (await node.http.get(seen[name].partition("?")[0])).status_code == 404, name
        about = {"kind": "post", "id": post["id"], "category": "spam"}
        await ben.call("POST", "/v1/reports", json=about)
        # A signature is worth nothing once its viewer may not see the post any more.
        await ada.call("DELETE", f"/v1/followers/{ben.id}")
        assert (await node.http.get(seen["hls"])).status_code == 404
        await node.settled()
        # Moderators can play it even after they removed the post and suspended its author.
        [case] = (await node.admin.get("/v1/admin/cases")).json()["cases"]
        place = f"/v1/admin/cases/{case['id']}"
        decision = {"actions": ["remove", "suspend"], "reason": "Spam."}
        assert (await node.admin.post(f"{place}/decide", json=decision)).is_success
        [item] = (await node.admin.get(place)).json()["items"]
        await playlists(node.http, item["post"]["media"][0]["video"]["hls"])


@pytest.mark.slow
async def test_a_video_is_encoded_in_two_sizes_although_its_workers_are_killed(tmp_path):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        clip = video(tmp_path / "clip.mp4", (1280, 720), 1, 5, codec="mpeg4")
        photo = (await ada.post_photo())["media"][0]["id"]
        media = [await upload(ada, clip), photo]
        made = await ada.call("POST", "/v1/posts", json={"media_ids": media})
        with trio.fail_after(PROCESSED_TIMEOUT_S):
            while not (await ada.call("GET", f"/v1/posts/{made['id']}"))["media"][0]["video"]:
                await trio.sleep(0.05)
            while not kill_workers():  # the video is not at fault
                await trio.sleep(0.01)
        post = await complete(ada, made["id"])
        assert post["media"][1]["video"] is None and post["media"][1]["urls"]
        seen = post["media"][0]["video"]
        assert seen["failure"] is None
        master, found = await playlists(node.http, seen["hls"])
        assert master.index("640x360") < master.index("1280x720") and len(found) == 3
        assert seen["mp4"] and (await node.http.get(seen["mp4"])).status_code == 200
        assert (await node.admin.get("/v1/admin/media/jobs")).json() == {"jobs": []}
        for url in found:
            file = url.join("../" + url.path.rpartition("/")[2].removesuffix(".m3u8"))
            assert read_index((await node.http.get(file)).content).fragments


async def test_captions_are_checked(tmp_path):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        photo = (await ada.post_photo())["media"][0]["id"]
        path = f"/v1/media/{photo}/captions/en"
        assert (await ada.ask("POST", "/v1/imports/captions", content=b"Dear Anna,")).status_code == 415
        assert (await ada.ask("PUT", path, content=CAPTIONS)).status_code == 409
        assert (await ada.ask("PUT", f"{path}%20us", content=CAPTIONS)).status_code == 422
        assert (await ada.ask("DELETE", path)).status_code == 409


@pytest.mark.slow
async def test_videos_are_uploaded_to_upload_urls_too(tmp_path, monkeypatch):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        data = video(tmp_path / "clip.flv", (64, 36), 0.5, 10, sound=None).read_bytes()
        body = {"content_type": "video/mp4", "size": len(data)}
        promise = await ada.call("POST", "/v1/media/upload", json=body)
        assert (await node.http.put(promise["upload_url"], content=bytes(len(data)))).status_code == 415
        assert (await node.http.put(promise["upload_url"], content=data)).status_code == 200
        made = await ada.call("POST", "/v1/posts", json={"media_ids": [promise["media_id"]]})
        (medium,) = (await complete(ada, made["id"]))["media"]
        assert medium["type"] == "video/x-flv" and medium["video"]["mp4"]
        assert (await ada.ask("POST", "/v1/media/upload", json=body | {"size": 1 << 50})).status_code == 413
        monkeypatch.setattr("node.features.media.actions.Level", unreached("STRICT"))
        refused = await ada.ask("POST", "/v1/media/upload", json=body)
        assert refused.status_code == 415 and "tus" in refused.json()["detail"]


@pytest.mark.slow
async def test_playlists_share_their_target_duration_and_captions_have_different_names(tmp_path):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await post_video(ada, video(tmp_path / "clip.mp4", (64, 36), 9, 2, key_every_s=8))
        for language in ("en", "en-GB"):
            path = f"/v1/media/{post['media'][0]['id']}/captions/{language}?label=English"
            await ada.call("PUT", path, content=CAPTIONS)
        master, found = await playlists(node.http, post["media"][0]["video"]["hls"])
        assert 'NAME="English"' in master and 'NAME="English (en-GB)"' in master
        played = [text for url, text in found.items() if "/captions/" not in str(url)]
        assert len(played) == 2 and all("#EXT-X-TARGETDURATION:8\n" in text for text in played)
