"""Nothing that others can download has the place, the device or its owner.

Everything that the API names for a post is downloaded, as players do, and searched for the private texts and
numbers of the originals. If exiftool is installed, as by `.ci/run`, it searches, too.
"""

import json
import re
import shutil
import subprocess
from urllib.parse import urljoin

import pytest
import trio

from tests.node.features.video.private_clips import SECRET, TRACES, boxes, with_private_data
from tests.node.features.video.sample_videos import video
from tests.node.features.video.test_playback import upload
from tests.node.images.sample_images import encode, photo
from tests.node.images.test_private_data import XMP, tags
from tests.node.node_fixture import running

COMPLETE_S = 90
CAPTIONS = b"WEBVTT\n\nNOTE by " + SECRET + b"\n\n00:00.000 --> 00:01.000\nHi\n"
LINKS = re.compile(r'^[^#\s<]\S*$|URI="([^"]+)"|<BaseURL>([^<]+)<', re.MULTILINE)  # HLS and DASH
PLAYLISTS = (".m3u8", ".mpd")
CONTAINERS = (b"moov", b"trak", b"mdia", b"minf", b"dinf", b"stbl", b"edts", b"mvex", b"moof", b"traf")
# What a player needs of an MP4 file. There is no other place in it.
NEEDED = {
    *(*CONTAINERS, b"ftyp", b"free", b"sidx", b"mdat", b"mvhd", b"tkhd", b"elst", b"mdhd", b"hdlr", b"vmhd"),
    *(
        b"smhd",
        b"dref",
        b"stsd",
        b"stts",
        b"ctts",
        b"stss",
        b"stsc",
        b"stsz",
        b"stco",
        b"sgpd",
        b"sbgp",
        b"trex",
    ),
    *(b"mfhd", b"tfhd", b"tfdt", b"trun"),
}
# Tags of exiftool, and those of them that every MP4 file has.
PRIVATE = re.compile(
    "GPS|Location|Make|Model|Serial|Software|Author|Artist|Owner|Creator|Camera|Lens|Firmware|Device|"
    "HandlerDescription|Encoder|Compressor|Vendor|Comment|Title|XMP|MakerNote",
    re.IGNORECASE,
)
HARMLESS = {("HandlerDescription", "VideoHandler"), ("HandlerDescription", "SoundHandler")}
HARMLESS |= {("CompressorID", "avc1"), ("CompressorID", "av01")}
TAKEN = ("2024:05:17", "2026:05:17")  # other dates are those of the upload


async def complete(user, post_id):
    """Wait until everything is made that the post's videos can have."""
    with trio.fail_after(COMPLETE_S):
        while True:
            post = await user.call("GET", f"/v1/posts/{post_id}")
            videos = [one["video"] for one in post["media"] if one["type"].startswith("video/")]
            if post["upload_status"] == "complete" and all(one["progress"] is None for one in videos):
                assert not any(one["failure"] for one in videos)
                return post
            await trio.sleep(0.1)


def urls_in(value):
    """Yield all URLs of files in a response."""
    if isinstance(value, dict | list):
        for one in value.values() if isinstance(value, dict) else value:
            yield from urls_in(one)
    elif isinstance(value, str) and "/media/" in value:
        yield value


async def downloads(http, urls):
    """Download the files, and those that they name. Returns them by URL."""
    found, waiting = {}, list(urls)
    while waiting:
        if (url := waiting.pop()) in found:
            continue
        answer = await http.get(url, follow_redirects=True)
        assert answer.status_code == 200, url
        found[url] = answer.content
        if url.partition("?")[0].endswith(PLAYLISTS):
            named = (urljoin(url, match[1] or match[2] or match[0]) for match in LINKS.finditer(answer.text))
            waiting += [one.replace("&amp;", "&") for one in named if "/media/" in one]
    return found


def box_types(data, start=0, end=None):
    for kind, _, inner, after in boxes(data, start, end):
        yield kind
        if kind in CONTAINERS:
            yield from box_types(data, inner, after)


def private_tags(folder):
    """What exiftool finds in each file of a folder."""
    command = ["exiftool", "-json", "-a", "-u", "-ee", "-G1", "-r", folder]
    output = subprocess.run(command, capture_output=True, check=True).stdout
    found = {}
    for file in json.loads(output):
        for tag, value in file.items():
            group, _, name = tag.partition(":")
            is_known = (name, str(value)) in HARMLESS or group in ("System", "")
            if any(text in str(value) for text in (SECRET.decode(), *TAKEN)) or (
                PRIVATE.search(tag) and not is_known
            ):
                found.setdefault(file["SourceFile"].rpartition("/")[2], {})[tag] = value
    return found


@pytest.mark.slow
async def test_others_can_download_nothing_private(tmp_path):
    phone, encoded = (
        with_private_data(video(tmp_path / name, (160, 90), 1, 10, codec=codec).read_bytes())
        for name, codec in (("phone.mp4", "libx264"), ("phone.mov", "libx265"))
    )
    picture = encode(photo(1200, 900), "jpeg", exif=tags().tobytes(), xmp=XMP, comment=SECRET)
    originals = {"phone.mp4": phone, "phone.mov": encoded, "photo.jpg": picture}
    folder = tmp_path / "originals"
    folder.mkdir()
    for name, data in originals.items():
        (folder / name).write_bytes(data)
    async with running(tmp_path / "node") as node:
        ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
        media = [await upload(ada, folder / name) for name in originals]
        made = await ada.call("POST", "/v1/posts", json={"media_ids": media, "original_download": True})
        await complete(ada, made["id"])
        await ada.call("PUT", f"/v1/media/{media[0]}/captions/en", content=CAPTIONS)
        seen = await ben.call("GET", f"/v1/posts/{made['id']}")
        files = await downloads(node.http, urls_in(seen))
    extensions = {url.partition("?")[0].rpartition(".")[2] for url in files}
    assert extensions >= {"webp", "jpeg", "avif", "mp4", "m4a", "vtt", "m3u8", "mpd"}
    assert any(url.endswith("/original") for url in files)
    for url, data in files.items():
        assert not [trace for trace in TRACES if trace in data], url
        if data[4:8] == b"ftyp" and not url.endswith(".avif"):
            assert set(box_types(data)) <= NEEDED, url
    if shutil.which("exiftool"):
        found = private_tags(folder)
        groups = {tag.partition(":")[0] for tag in found["phone.mp4"] if "GPS" in tag or "Location" in tag}
        assert groups >= {"UserData", "Keys", "Track3", "Track4", "Track5", "XMP-exif"}
        assert found.keys() == originals.keys()
        for path in folder.iterdir():
            path.unlink()
        for number, (url, data) in enumerate(files.items()):
            (folder / f"{number}.{url.partition('?')[0].rpartition('.')[2][-8:]}").write_bytes(data)
        assert private_tags(folder) == {}
