"""New videos play before they are finished: those that are encoded as soon as the first piece exists, and
those that are copied at once."""

import pytest
import trio

from node.blobs.receiver import UploadReceiver
from node.features.video.brake import Brake
from node.features.video.jobs import EncodePiece
from node.features.video.playlists import DASH_TYPE
from node.features.video.tasks import VideoTasks
from node.social.blob_references import PART_TYPE
from tests.node.features.video.sample_videos import video
from tests.node.features.video.test_playback import complete, upload
from tests.node.features.video.worker_fixture import frames_of, presented
from tests.node.node_fixture import running

LENGTHS = ["2.000000,", "2.000000,", "4.000000,", "1.000000,"]


async def read(http, url):
    answer = await http.get(url)
    assert answer.status_code == 200, (url, answer.text)
    return answer


def urls_in(answer):
    """The URLs that a playlist names, the head of the file first."""
    lines = answer.text.splitlines()
    found = [line.partition('URI="')[2].partition('"')[0] for line in lines if "EXT-X-MAP" in line]
    return [answer.url.join(url) for url in found + [line for line in lines if line and line[0] != "#"]]


@pytest.mark.slow
async def test_the_first_pieces_play_while_others_are_encoded(tmp_path, monkeypatch):
    join, is_watched = VideoTasks.join_pieces, trio.Event()

    async def join_later(*arguments):
        await is_watched.wait()
        return await join(*arguments)

    # The first piece is stored while the second one is encoded.
    run, place, encoding = Brake.run, UploadReceiver.place, [trio.Event(), trio.Event()]

    async def run_noted(self, job, **more):
        if isinstance(job, EncodePiece):
            encoding[encoding[0].is_set()].set()
        return await run(self, job, **more)

    async def place_later(self, source, digest, size, mime, *more):
        if mime == PART_TYPE and encoding[0].is_set():
            await encoding[1].wait()
        await place(self, source, digest, size, mime, *more)

    monkeypatch.setattr(Brake, "run", run_noted)
    monkeypatch.setattr(UploadReceiver, "place", place_later)
    monkeypatch.setattr(VideoTasks, "join_pieces", join_later)
    async with running(tmp_path / "node") as node:
        ada, carl = await node.sign_up("ada"), await node.sign_up("carl")
        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        clip = video(tmp_path / "clip.avi", (160, 90), 9, 10, codec="mpeg4", sound=None)
        made = await ada.call("POST", "/v1/posts", json={"media_ids": [await upload(ada, clip)]})
        path = f"/v1/posts/{made['id']}"
        with trio.fail_after(60):
            while not (seen := (await ada.call("GET", path))["media"][0]["video"]) or not seen["hls"]:
                await trio.sleep(0.05)
        manifest = (await read(node.http, seen["dash"])).text
        assert manifest.count("<S d=") == len(LENGTHS) and "early/$Number$.mp4?" in manifest
        assert seen["preview"].partition("?")[0].endswith(".webp")
        master = await read(node.http, seen["hls"])
        assert "RESOLUTION=160x90" in master.text and 'CODECS="avc1.' in master.text
        playlist = await read(node.http, urls_in(master)[0])
        lengths = [line.partition(":")[2] for line in playlist.text.splitlines() if "EXTINF" in line]
        assert lengths == LENGTHS and "#EXT-X-ENDLIST" in playlist.text
        head, *segments = urls_in(playlist)
        early = [(await read(node.http, url)).content for url in (head, *segments)]
        assert len(frames_of(tmp_path / "early.mp4", b"".join(early))) == 90
        is_watched.set()
        seen = (await complete(ada, made["id"]))["media"][0]["video"]
        assert seen["preview"].partition("?")[0].endswith(".avif")
        assert (await read(node.http, seen["dash"])).headers["content-type"] == DASH_TYPE
        late = [(await read(node.http, url)).content for url in (head, *segments)]
        assert len(frames_of(tmp_path / "late.mp4", b"".join(late))) == 90
        assert [len(data) for data in late[1:]] == [len(data) for data in early[1:]]
        for wrong in ("99.mp4", "head.m3u8", "x.mp4"):
            url = str(head).replace("head.mp4", wrong)
            assert (await node.http.get(url)).status_code == 404, wrong
        assert (await node.http.get(str(segments[0]).partition("?")[0])).status_code == 404
        assert (await carl.ask("GET", str(segments[0]).partition("?")[0])).status_code == 404


@pytest.mark.slow
async def test_h264_plays_while_it_is_copied(tmp_path, monkeypatch):
    copy, is_watched = VideoTasks.copy_streams, trio.Event()

    async def copy_later(*arguments, **more):
        await is_watched.wait()
        return await copy(*arguments, **more)

    monkeypatch.setattr(VideoTasks, "copy_streams", copy_later)
    async with running(tmp_path / "node") as node:
        ada, carl = await node.sign_up("ada"), await node.sign_up("carl")
        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        clip = video(tmp_path / "clip.mov", (160, 90), 9, 10, sound="pcm_s16le")  # which is encoded
        made = await ada.call("POST", "/v1/posts", json={"media_ids": [await upload(ada, clip)]})
        path = f"/v1/posts/{made['id']}"
        with trio.fail_after(60):
            while not (seen := (await ada.call("GET", path))["media"][0]["video"]):
                await trio.sleep(0.05)
        master = await read(node.http, seen["hls"])
        assert "RESOLUTION=160x90" in master.text and 'CODECS="avc1.' in master.text
        assert (await read(node.http, seen["dash"])).text.count("<S d=") == 6
        sound = master.url.join(master.text.partition('URI="')[2].partition('"')[0])
        tracks = [urls_in(await read(node.http, url)) for url in (urls_in(master)[0], sound)]
        early = [[(await read(node.http, url)).content for url in track] for track in tracks]
        assert len(frames_of(tmp_path / "early.mp4", b"".join(early[0]))) == 90
        assert len(presented(b"".join(early[1]))) > 400
        for wrong in ("copy-3.mp4", "copy-x.mp4", "copy-0.m4a", "copy.mp4", "copied-sound-9.m4a"):
            url = str(tracks[0][0]).replace("copy-head.mp4", wrong)
            assert (await node.http.get(url)).status_code == 404, wrong
        unsigned = str(tracks[0][1]).partition("?")[0]
        assert (await carl.ask("GET", unsigned)).status_code == 404
        is_watched.set()
        seen = (await complete(ada, made["id"]))["media"][0]["video"]
        assert seen["mp4"] and "copy" not in (await read(node.http, seen["hls"])).text
        assert (await read(node.http, tracks[0][2])).content == early[0][2]  # players go on
        await ada.ask("DELETE", path)
        assert (await node.http.get(tracks[0][1])).status_code == 404
