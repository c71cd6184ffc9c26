"""No way of storing files exceeds `media.account_bytes_max`."""

import pytest
import trio

from tests.node.features.answers import problem
from tests.node.features.imports.test_api import created, item, new, planned, stored
from tests.node.node_fixture import large_picture, running

SIZE = 10_000
CAPTIONS = b"WEBVTT\n\n00:00.000 --> 00:01.000\n"


@pytest.fixture
async def ada(tmp_path):
    """An account with room for two photos."""
    async with running(tmp_path / "node", f"media.account_bytes_max={SIZE * 5 // 2}") as node:
        yield await node.sign_up("ada")


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [range(6), [1] * 6])
async def test_uploads_at_the_same_time_share_the_quota(ada, seeds):
    statuses = []

    async def post(seed):
        files = {"photo": ("photo.jpg", large_picture(SIZE, seed=seed), "image/jpeg")}
        statuses.append((await ada.ask("POST", "/v1/photos", files=files)).status_code)

    async with trio.open_nursery() as nursery:
        for seed in seeds:
            nursery.start_soon(post, seed)
    assert sum(status < 300 for status in statuses) == 2 and statuses.count(403) == 4


async def test_files_for_imports_count_before_and_after_they_are_posted(ada):
    first, second, third = (large_picture(SIZE, seed=seed) for seed in range(3))
    tokens = [(await stored(ada, content)).json()["file"] for content in (first, first, second)]
    problem(await stored(ada, third), 403, "quota_reached")
    several = {"content": third, "headers": {"Heliograph-Sizes": str(SIZE)}}
    problem(await ada.ask("POST", "/v1/imports/photos", **several), 403, "quota_reached")
    captions = CAPTIONS + b"word " * (SIZE // 5)
    problem(await ada.ask("POST", "/v1/imports/captions", content=captions), 403, "quota_reached")
    await ada.node.settled()
    resumable = {"Tus-Resumable": "1.0.0", "Upload-Length": str(SIZE)}
    problem(await ada.ask("POST", "/v1/uploads", headers=resumable), 403, "quota_reached")
    posts = (await planned(ada, [item(name) for name in "abc"]))["posts"]
    results = [
        (await created(ada, new(post, tokens[at])))[0] for post, at in zip(posts, (0, 2, 1), strict=True)
    ]
    assert [one["code"] for one in results] == [None, None, "quota_reached"]
    await ada.call("DELETE", f"/v1/posts/{results[0]['post_id']}")
    await ada.node.settled()
    assert (await stored(ada, third)).status_code == 201


async def test_refused_captions_are_not_stored(ada):
    answer = await ada.ask("PUT", "/v1/media/5/captions/en", content=CAPTIONS + b"Hello\n")
    problem(answer, 404, "not_found")
    assert not [path for path in (ada.node.data / "blobs").rglob("*") if path.is_file()]


@pytest.mark.slow
async def test_a_video_without_room_is_refused_before_it_is_read(ada):
    promise = await ada.call("POST", "/v1/media/upload", json={"content_type": "video/mp4", "size": 3 * SIZE})
    # Reading these bytes would give 415.
    problem(await ada.node.http.put(promise["upload_url"], content=bytes(3 * SIZE)), 403, "quota_reached")
