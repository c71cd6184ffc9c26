"""Resumable uploads (tus 1.0): every request that clients send, interruptions, and bad input."""

from base64 import b64encode
from hashlib import sha1

import pytest
import trio

from node.blobs import gc
from node.features.media import part_receiver
from node.features.video import support as video_support
from node.images import probe
from storage.part_list import PART_BYTES
from tests.node.blobs.test_cluster_media import session_at
from tests.node.blobs.test_large_photos import DAY_MS, check, download, now_ms, original_of, silent, stored
from tests.node.cluster_fixture import running_cluster
from tests.node.features.answers import problem
from tests.node.features.video import sample_videos
from tests.node.node_fixture import large_picture, picture, running

TUS = {"Tus-Resumable": "1.0.0"}
BODY = {**TUS, "Content-Type": "application/offset+octet-stream"}
PATH = "/v1/uploads"
MIB = 1 << 20


async def begin(user, size, **headers):
    """Begin an upload, and return its path."""
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    answer = await user.ask("POST", PATH, headers={**TUS, "Upload-Length": str(size), **headers})
    assert answer.status_code == 201, answer.text
    assert answer.headers["Tus-Resumable"] == "1.0.0" and answer.headers["Upload-Expires"].endswith("GMT")
    return answer.headers["Location"]


async def send(user, path, offset, data):
    return await user.ask("PATCH", path, headers={**BODY, "Upload-Offset": str(offset)}, content=data)


async def offset_of(user, path):
    answer = await user.ask("HEAD", path, headers=TUS)
    assert answer.status_code == 200 and answer.headers["Cache-Control"] == "no-store"
    return int(answer.headers["Upload-Offset"])


async def post(user, path):
    """Publish the medium of an upload, and return the post."""
    made = await user.call("POST", "/v1/posts", json={"media_ids": [path.rpartition("/")[2]]})
    with trio.fail_after(20):
        while made["upload_status"] == "processing":
            await trio.sleep(0.02)
            made = await user.call("GET", f"/v1/posts/{made['id']}")
    assert made["upload_status"] == "complete", made["failure"]
    return made


async def in_pieces(data, size, breaks_at=None):
    """Yield the data, and break the connection after `breaks_at` bytes."""
    for at in range(0, len(data), size):
        if breaks_at is not None and at >= breaks_at:
            raise ConnectionError
        yield data[at : at + size]


async def send_some(user, path, offset, data, breaks_at):
    """Send a body, but break the connection in the middle of it."""
    headers = {**BODY, "Upload-Offset": str(offset), "Content-Length": str(len(data))}
    with pytest.raises(ConnectionError):
        await user.ask("PATCH", path, headers=headers, content=in_pieces(data, MIB // 4, breaks_at))


@pytest.mark.slow
@pytest.mark.parametrize("size", [1000, PART_BYTES, 2 * PART_BYTES + 1000])
async def test_an_upload_becomes_a_medium(node, size):
    ada = await node.sign_up("ada")
    photo = large_picture(size)
    alt = b64encode("Hügel".encode()).decode()
    path = await begin(ada, size, Upload_Metadata=f"filename YS5qcGc=,alt {alt}")
    assert await offset_of(ada, path) == 0
    answer = await send(ada, path, 0, photo)
    assert (answer.status_code, answer.headers["Upload-Offset"]) == (204, str(size))
    head = await ada.ask("HEAD", path, headers=TUS)
    assert (head.headers["Upload-Length"], head.headers["Upload-Offset"]) == (str(size), str(size))
    assert head.headers["Upload-Metadata"] == f"filename YS5qcGc=,alt {alt}"
    state = await ada.call("GET", path)
    assert state["media_id"] == state["upload_id"] == path.rpartition("/")[2]
    made = await post(ada, path)
    assert made["media"][0]["alt"] == "Hügel"
    assert await download(node, original_of(made)) == photo
    problem(await ada.ask("DELETE", path, headers=TUS), 409, "conflict")
    await node.settled()
    assert list((node.data / "staging").iterdir()) == []


@pytest.mark.slow
async def test_an_interrupted_request_keeps_what_has_arrived(node):
    ada = await node.sign_up("ada")
    photo = large_picture(3 * PART_BYTES + 1000)
    path = await begin(ada, len(photo))
    await send_some(ada, path, 0, photo, PART_BYTES + 3 * MIB)
    offset = await offset_of(ada, path)  # waits until it is stored
    assert PART_BYTES <= offset < PART_BYTES + 4 * MIB  # what the node had not read yet is lost
    await send_some(ada, path, offset, photo[offset:], MIB // 2)
    assert await offset_of(ada, path) == offset  # too little for a part
    problem(await send(ada, path, 0, photo), 409, "conflict")
    answer = await send(ada, path, offset, photo[offset:])
    assert answer.status_code == 204, answer.text
    assert await download(node, original_of(await post(ada, path))) == photo


@pytest.mark.slow
async def test_small_requests_are_joined_to_whole_parts(node):
    ada = await node.sign_up("ada")
    photo = large_picture(PART_BYTES + 5 * MIB)
    path, offset = await begin(ada, len(photo)), 0
    for size in (100, 3 * MIB, 7 * MIB, 5, len(photo)):
        answer = await send(ada, path, offset, photo[offset : offset + size])
        assert answer.status_code == 204, answer.text
        offset = int(answer.headers["Upload-Offset"])
    made = await post(ada, path)
    assert await download(node, original_of(made)) == photo


@pytest.mark.parametrize("size", [3000, pytest.param(4 * PART_BYTES + 1000, marks=pytest.mark.slow)])
async def test_partial_uploads_are_joined_in_order(node, size):
    ada = await node.sign_up("ada")
    photo = large_picture(size)
    third = size // 3
    pieces = [photo[:third], photo[third : 2 * third], photo[2 * third :]]
    paths = [await begin(ada, len(piece), Upload_Concat="partial") for piece in pieces]
    final = {**TUS, "Upload-Concat": f"final;{node.url}{paths[0]} {paths[1]} {paths[2]}"}
    problem(await ada.ask("POST", PATH, headers=final), 409, "conflict")
    async with trio.open_nursery() as nursery:
        for path, piece in zip(paths, pieces, strict=True):
            nursery.start_soon(send, ada, path, 0, piece)
    made = [await ada.ask("POST", PATH, headers=final) for _ in range(2)]  # the first response was lost
    assert [one.status_code for one in made] == [201, 201], made[0].text
    path = made[0].headers["Location"]
    assert made[1].headers["Location"] == path
    heads = [(await ada.ask("HEAD", one, headers=TUS)).headers for one in (paths[0], path)]
    assert [one["Upload-Concat"] for one in heads] == ["partial", "final;" + " ".join(paths)]
    assert heads[1]["Upload-Offset"] == heads[1]["Upload-Length"] == str(size)
    problem(await send(ada, path, size, b""), 403, "forbidden")
    assert await download(node, original_of(await post(ada, path))) == photo


@pytest.mark.slow
async def test_a_newer_request_ends_the_older_one(node):
    ada = await node.sign_up("ada")
    photo = large_picture(2 * PART_BYTES)
    path = await begin(ada, len(photo))
    answers = []

    async def slowly():
        yield photo[: PART_BYTES + 2 * MIB]
        await trio.sleep_forever()

    async def first():
        headers = {**BODY, "Upload-Offset": "0", "Content-Length": str(len(photo))}
        answers.append(await ada.ask("PATCH", path, headers=headers, content=slowly()))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(first)
        with trio.fail_after(10):
            while not (offset := (await ada.call("GET", path))["offset"]):
                await trio.sleep(0.02)
            offset = await offset_of(ada, path)
        answer = await send(ada, path, offset, photo[offset:])
        nursery.cancel_scope.cancel()
    assert answer.status_code == 204, answer.text
    assert await download(node, original_of(await post(ada, path))) == photo


@pytest.mark.slow
async def test_an_upload_can_begin_with_its_first_bytes(node):
    ada = await node.sign_up("ada")
    photo = picture()
    headers = {**BODY, "Upload-Length": str(len(photo)), "Idempotency-Key": "k"}
    for _ in range(2):
        answer = await ada.ask("POST", PATH, headers=headers, content=photo)
        assert (answer.status_code, answer.headers["Upload-Offset"]) == (201, str(len(photo)))
    await post(ada, answer.headers["Location"])
    over = await ada.ask("POST", PATH, headers={**headers, "Idempotency-Key": "l"}, content=photo + b"x")
    problem(over, 413, "too_large")


@pytest.mark.slow
async def test_only_the_owner_sees_an_upload(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    path = await begin(ada, 1000)
    for user in (bob, ada):
        wanted = path if user is bob else f"{PATH}/{int(path.rpartition('/')[2]) + 1}"
        for method, headers in (("GET", {}), ("DELETE", TUS), ("PATCH", {**BODY, "Upload-Offset": "0"})):
            problem(await user.ask(method, wanted, headers=headers), 404, "not_found")
    problem(await node.http.patch(path, headers=BODY), 401, "unauthenticated")
    concat = {**TUS, "Upload-Concat": f"final;{path}"}
    problem(await bob.ask("POST", PATH, headers=concat), 404, "not_found")
    assert (await ada.ask("DELETE", path, headers=TUS)).status_code == 204
    problem(await ada.ask("GET", path), 404, "not_found")


@pytest.mark.slow
async def test_files_that_are_not_accepted_are_rejected_as_early_as_possible(tmp_path, monkeypatch):
    monkeypatch.setattr(video_support, "missing", lambda: "the decoder is missing")
    limits = ("media.photo_bytes_max=2000000", "media.account_bytes_max=3000000")
    async with running(tmp_path / "node", *limits, "media.unfinished_uploads_max=2") as node:
        ada = await node.sign_up("ada")

        async def refused(status, code, size, kind="", data=None):
            metadata = {"Upload-Metadata": f"filetype {b64encode(kind.encode()).decode()}"} if kind else {}
            headers = {**TUS, "Upload-Length": str(size), **metadata}
            answer = await ada.ask("POST", PATH, headers=headers)
            if data is not None:
                assert answer.status_code == 201, answer.text
                path = answer.headers["Location"]
                answer = await send(ada, path, 0, data)
                problem(await ada.ask("GET", path), 404, "not_found")
            return problem(answer, status, code)["detail"]

        video = b"\0\0\0\x18ftypmp42" + bytes(999)
        assert "video" in await refused(415, "unsupported_media", 1000, "video/mp4")
        assert "video (MP4)" in await refused(415, "unsupported_media", 2_000_000, "", video)
        assert "PDF" in await refused(415, "unsupported_media", 9, "", b"%PDF-1.7x")
        await refused(413, "too_large", 2_000_001, "image/jpeg")
        await refused(413, "too_large", 2_500_000, "", large_picture(2_400_000))
        await refused(413, "too_large", 1 << 40)
        await refused(403, "quota_reached", 3_000_001)
        for _ in range(2):
            await begin(ada, 1000)
        await refused(422, "too_many_uploads", 1000)
        await begin_photo_over_quota(ada)


async def begin_photo_over_quota(ada):
    """The quota also applies to other ways to upload."""
    for expected in (201, 403):
        files = {"photo": ("x.jpg", large_picture(1_900_000, seed=expected), "image/jpeg")}
        assert (await ada.ask("POST", "/v1/photos", files=files)).status_code == expected


@pytest.mark.slow
async def test_bad_requests(node):
    ada = await node.sign_up("ada")
    path = await begin(ada, 1000)
    length = {**TUS, "Upload-Length": "9"}
    for status, code, method, address, headers in (
        (412, "precondition_failed", "POST", PATH, {"Upload-Length": "9"}),
        (412, "precondition_failed", "PATCH", path, {**BODY, "Tus-Resumable": "0.2.2", "Upload-Offset": "0"}),
        (411, "length_required", "POST", PATH, TUS),
        (422, "invalid_field", "POST", PATH, {**TUS, "Upload-Length": "-1"}),
        (422, "invalid_field", "POST", PATH, {**TUS, "Upload-Length": "0"}),
        (422, "invalid_field", "POST", PATH, {**length, "Upload-Concat": "other"}),
        (422, "invalid_field", "POST", PATH, {**length, "Upload-Concat": f"final;{path}"}),
        (422, "invalid_field", "POST", PATH, {**TUS, "Upload-Concat": "final;/v1/uploads/x"}),
        (422, "invalid_field", "POST", PATH, {**TUS, "Upload-Concat": "final;"}),
        (422, "invalid_field", "POST", PATH, {**length, "Upload-Metadata": "filename %%"}),
        (415, "unsupported_media", "PATCH", path, {**TUS, "Upload-Offset": "0", "Content-Type": "text/x"}),
        (411, "length_required", "PATCH", path, BODY),
        (409, "conflict", "PATCH", path, {**BODY, "Upload-Offset": "5"}),
    ):
        answer = await ada.ask(method, address, headers=headers)
        problem(answer, status, code)
        assert answer.headers["Tus-Resumable"] == "1.0.0"
    assert answer.headers.get("Tus-Version") is None
    problem(await send(ada, path, 0, picture(size=(900, 900))), 413, "too_large")
    assert (await send(ada, path, 0, b"")).status_code == 204
    assert await offset_of(ada, path) == 0


async def test_what_the_node_supports_and_what_other_sites_may_send(tmp_path):
    origin = "https://photos.example"
    async with running(tmp_path / "node", f"http.cors_origins={origin}") as node:
        found = (await node.http.options(PATH)).headers
        assert (found["Tus-Version"], found["Tus-Max-Size"]) == ("1.0.0", str(4 << 30))
        assert set(found["Tus-Extension"].split(",")) == {
            *("creation", "creation-with-upload", "concatenation", "termination", "expiration", "checksum"),
        }
        ada = await node.sign_up("ada")
        asked = {"Origin": origin, "Access-Control-Request-Method": "PATCH"}
        allowed = (await node.http.options(PATH, headers=asked)).headers
        names = allowed["Access-Control-Allow-Headers"].lower()
        assert all(name in names for name in ("tus-resumable", "upload-offset", "upload-metadata"))
        path = await begin(ada, 1000, Origin=origin)
        answer = await ada.ask("HEAD", path, headers={**TUS, "Origin": origin})
        exposed = answer.headers["Access-Control-Expose-Headers"].lower().split(", ")
        assert answer.headers["Access-Control-Allow-Origin"] == origin
        assert {name for name in answer.headers if name.startswith(("upload-", "tus-"))} <= set(exposed)


@pytest.mark.slow
async def test_the_address_may_end_with_a_slash(node):
    ada = await node.sign_up("ada")
    assert (await node.http.options(f"{PATH}/")).headers["Tus-Version"] == "1.0.0"
    answer = await ada.ask("POST", f"{PATH}/", headers={**TUS, "Upload-Length": "9"})
    assert answer.status_code == 201 and await offset_of(ada, answer.headers["Location"]) == 0


@pytest.mark.slow
async def test_a_post_can_stand_for_another_method(node):
    ada = await node.sign_up("ada")
    photo = picture()
    path = await begin(ada, len(photo))
    headers = {**BODY, "Upload-Offset": "0", "X-HTTP-Method-Override": "PATCH"}
    assert (await ada.ask("POST", path, headers=headers, content=photo)).status_code == 204
    assert (await ada.ask("POST", path, headers={**TUS, "X-HTTP-Method-Override": "DELETE"})).is_success
    problem(await ada.ask("GET", path), 404, "not_found")


@pytest.mark.slow
async def test_one_user_cannot_take_all_places(node, monkeypatch):
    monkeypatch.setattr(part_receiver, "BODIES_PER_USER_MAX", 1)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    photo = large_picture(2 * PART_BYTES)
    first, second = [await begin(ada, len(photo)) for _ in range(2)]

    async def endless():
        yield photo[: PART_BYTES + MIB]
        await trio.sleep_forever()

    async with trio.open_nursery() as nursery:
        headers = {**BODY, "Upload-Offset": "0", "Content-Length": str(len(photo))}
        nursery.start_soon(lambda: ada.ask("PATCH", first, headers=headers, content=endless()))
        with trio.fail_after(10):
            while not (await ada.call("GET", first))["offset"]:
                await trio.sleep(0.02)
        problem(await send(ada, second, 0, photo), 503, "unavailable")
        assert (await send(bob, await begin(bob, len(photo)), 0, photo)).status_code == 204
        nursery.cancel_scope.cancel()


@pytest.mark.slow
async def test_any_node_continues_an_upload(tmp_path):
    photo = large_picture(3 * PART_BYTES + 1000)
    async with running_cluster(tmp_path, "ab") as (a, b):
        ada = await a.node.sign_up("ada")
        users = [ada, session_at(ada, b)]
        path, offset = await begin(users[1], len(photo)), 0
        for number, size in enumerate((5 * MIB, 100, 9 * MIB, len(photo))):
            user = users[number % 2]
            assert await offset_of(user, path) == offset
            answer = await send(user, path, offset, photo[offset : offset + size])
            assert answer.status_code == 204, answer.text
            offset = int(answer.headers["Upload-Offset"])
        made = await post(users[0], path)
        for member, user in ((a, users[0]), (b, users[1])):
            found = await user.call("GET", f"/v1/posts/{made['id']}")
            assert await download(member.node, original_of(found)) == photo


@pytest.mark.slow
@pytest.mark.parametrize("kind", [probe.MP4, probe.MKV])
async def test_a_video_becomes_a_post(node, tmp_path, kind):
    ada = await node.sign_up("ada")
    clip = sample_videos.video(tmp_path / f"clip.{kind.extension}").read_bytes()
    declared = b64encode(kind.mime.encode()).decode()
    path = await begin(ada, len(clip), Upload_Metadata=f"filetype {declared}")
    assert (await send(ada, path, 0, clip)).status_code == 204
    (medium,) = (await post(ada, path))["media"]
    assert medium["type"] == kind.mime and medium["video"]["duration_s"] > 0
    assert await download(node, medium["urls"]["original"]) == clip


@pytest.mark.parametrize("kind", [probe.MP4, probe.MOV, probe.MKV, probe.AVI, probe.THREE_GP])
def test_videos_are_detected_by_their_first_bytes(tmp_path, kind):
    sound = None if kind is probe.THREE_GP else "aac"
    clip = sample_videos.video(tmp_path / f"clip.{kind.extension}", seconds=0.2, sound=sound).read_bytes()
    assert probe.sniff(clip) is None
    assert probe.sniff_video(clip) is kind
    assert probe.sniff_video(clip[:4]) is None or kind is probe.MKV


@pytest.mark.slow
async def test_unfinished_uploads_expire_with_their_bytes(tmp_path, monkeypatch):
    monkeypatch.setattr(gc, "ROUND_INTERVAL_S", 0.2)
    monkeypatch.setattr(gc, "SHORT_ROUND_INTERVAL_S", 0.1)
    ahead = [0]
    for place in (
        "cluster.routing.router",
        "node.blobs.gc",
        "node.features.media.tus_api",
        "node.features.media.part_receiver",
    ):
        monkeypatch.setattr(f"{place}.now_ms", lambda: now_ms() + ahead[0])
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        photo = large_picture(3 * PART_BYTES)
        path = await begin(ada, len(photo))
        await send(ada, path, 0, photo[: 2 * PART_BYTES])
        assert len(stored(node.data)) == 2
        ahead[0] = DAY_MS
        problem(await ada.ask("GET", path), 404, "not_found")
        with trio.fail_after(20):
            while stored(node.data):
                ahead[0] += DAY_MS
                await trio.sleep(0.3)
        await node.settled()
    assert check(tmp_path / "node", silent).damage == ()


@pytest.mark.slow
async def test_data_with_an_unfinished_upload_is_consistent(tmp_path):
    photo = large_picture(3 * PART_BYTES)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        path = await begin(ada, len(photo))
        await send(ada, path, 0, photo[:PART_BYTES])
    assert check(tmp_path / "node", silent).damage == ()
    async with running(tmp_path / "node") as node:
        ada = await node.sign_in("ada")
        assert (await send(ada, path, PART_BYTES, photo[PART_BYTES:])).status_code == 204
        assert await download(node, original_of(await post(ada, path))) == photo


@pytest.mark.slow
async def test_a_body_with_a_wrong_checksum_is_not_kept(node):
    ada = await node.sign_up("ada")
    photo = large_picture(6 * PART_BYTES)  # more parts than are under way at the same time
    path = await begin(ada, len(photo))
    wrong, right = (b64encode(sha1(data).digest()).decode() for data in (b"", photo))
    headers = {**BODY, "Upload-Offset": "0"}
    for checksum, status, code in (
        ("crc32 AAAA", 400, "malformed_request"),
        ("sha1 %", 400, "malformed_request"),
        (f"sha1 {wrong}", 460, "checksum_mismatch"),
    ):
        answer = await ada.ask("PATCH", path, headers={**headers, "Upload-Checksum": checksum}, content=photo)
        problem(answer, status, code)
        assert await offset_of(ada, path) == 0
    answer = await ada.ask(
        "PATCH", path, headers={**headers, "Upload-Checksum": f"sha1 {right}"}, content=photo
    )
    assert answer.status_code == 204, answer.text
    assert await download(node, original_of(await post(ada, path))) == photo


@pytest.mark.slow
async def test_an_upload_continues_after_the_loss_of_the_node_that_received_it(tmp_path):
    photo = large_picture(3 * PART_BYTES + 1000)
    async with running_cluster(tmp_path, "abc") as (a, _, c):
        ada = await a.node.sign_up("ada")
        at_c = session_at(ada, c)
        path = await begin(at_c, len(photo))
        assert (await send(at_c, path, 0, photo[: 2 * PART_BYTES])).status_code == 204
        c.node.stop.set()
        with trio.fail_after(60):
            while (offset := await stored_offset(ada, path)) < len(photo):  # until there are new leaders
                await send(ada, path, offset, photo[offset:])
        assert await download(a.node, original_of(await post(ada, path))) == photo


async def stored_offset(user, path):
    """The offset, as soon as the cluster can tell it."""
    while (answer := await user.ask("HEAD", path, headers=TUS)).status_code != 200:
        await trio.sleep(0.2)
    return int(answer.headers["Upload-Offset"])
