"""Real nodes and workers search with the tiny model. Its scores mean nothing, so photos get chosen ones."""

import os
import shutil
import signal
import struct

import numpy
import pytest
import trio

from cluster.members import meta_rows
from node.features.picture_search import indexer, masks, matches, search_actions, vector_files
from node.features.picture_search.access import find_visible
from node.features.picture_search.commands import StoreVector
from node.features.picture_search.jobs import Hit, Scan, Scanned, ScanVectors
from node.features.picture_search.model.encoders import TextEncoder
from node.features.picture_search.model.files import TEXT_GRAPH, installed_model, model_folder
from node.features.picture_search.model.installer import remove
from node.features.picture_search.model.vectors import quantise
from node.features.picture_search.scan_worker import scan_vectors
from node.features.picture_search.search_actions import PictureSearcher
from node.features.picture_search.vector_files import FILES_PER_JOB, HITS_MAX, VectorFiles
from node.images.worker_frames import FRAME_BYTES_MAX, Done, frame
from node.social import media as media_rows
from node.social.picture_vectors import PictureVector, picture_of
from storage.ids import ID_MAX, partition_of
from tests.node.cluster_fixture import distributed_cluster
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.contests.clubs import enter, new_contest
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.features.media.test_job_runner import until
from tests.node.features.member_groups.groups import new_group
from tests.node.features.picture_search.progress import ALL_MATCH, CHOICE, status_with, vector_of
from tests.node.features.site.test_admin_api import admin_of
from tests.node.node_fixture import picture, running, small_landscape
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.usefixtures("started_nodes")

HERON = {"kind": "pictures", "q": "heron"}


@pytest.fixture(autouse=True)
def small_steps(monkeypatch):
    monkeypatch.setattr(indexer, "IDLE_INTERVAL_S", 0.05)
    monkeypatch.setattr(vector_files, "SPAN_VECTORS_MAX", 2)
    monkeypatch.setattr(vector_files, "FILES_PER_JOB", 2)
    monkeypatch.setattr(vector_files, "HITS_MAX", 3)
    monkeypatch.setattr(matches, "HITS_MAX", 3)
    monkeypatch.setattr(matches, "CHECKED_AT_ONCE", 2)
    monkeypatch.setattr(matches, "TICK_S", 0.001)


async def set_score(services, user, media_id, score, model=None):
    """Replace a photo's vector by one with this score for "heron"."""
    heron, other = map(TextEncoder(model_folder(services.data)).encode, ("heron", "vögel"))
    other -= (other @ heron) * heron
    vector = score * heron + (1 - score**2) ** 0.5 * other / numpy.linalg.norm(other)
    stored = PictureVector(model or installed_model(services.data).revision, quantise(vector[None]).tobytes())
    ids, partition = (int(user.id), int(media_id)), partition_of(int(user.id))
    medium = await services.database.with_rows(lambda rows: media_rows.get(rows, *ids))
    await services.database.do(partition, StoreVector(*ids, picture_of(medium), stored))
    await services.database.require_visible(partition)


async def scored_post(services, user, score, caption, **fields):
    post = await user.post_photo(caption=caption, **fields)
    await status_with(user.node, state="complete")
    await set_score(services, user, post["media"][0]["id"], score)
    return post


async def all_pages(user, path="/v1/search", **query):
    query = (HERON if path == "/v1/search" else {}) | {"limit": 2} | query
    pages = [await user.call("GET", path, params=query)]
    while cursor := pages[-1]["next_cursor"]:
        assert len(pages[-1]["pictures"]) == query["limit"]
        pages.append(await user.call("GET", path, params={**query, "cursor": cursor}))
        assert pages[-1]["pictures"]
    assert {page["picture_search"] for page in pages} == {"searched"}
    return [match for page in pages for match in page["pictures"]]


async def captions(user, path="/v1/search", **query):
    return "".join(match["post"]["caption"] for match in await all_pages(user, path, **query))


async def outcome(user, text="heron"):
    return (await user.call("GET", "/v1/search", params={**HERON, "q": text}))["picture_search"]


@pytest.mark.slow
async def test_hidden_photos_take_no_place_and_set_no_threshold(node, started_nodes, install_in):
    install_in(node.data)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    scores = {"c": 0.13, "b": 0.13, "a": 0.14, "d": 0.115, "e": 0.105, "f": 0.08, "g": 0.06}
    posts = {name: await scored_post(started_nodes[0], ada, score, name) for name, score in scores.items()}
    similar = f"/v1/posts/{posts['g']['id']}/similar"
    before = await all_pages(bob), await all_pages(bob, similar)
    assert [match["score"] for match in before[0]] == pytest.approx([0.14, 0.13, 0.13, 0.115], abs=0.003)
    for score in (0.9, 0.9, 0.5, 0.5, 0.112, 0.06):
        await scored_post(started_nodes[0], ada, score, "x", audience="followers")
    assert (await all_pages(bob), await all_pages(bob, similar)) == before
    assert await captions(bob) == "abcd" and await captions(bob, loose="true") == "abcdef"
    assert await captions(ada) == "xx"
    assert sorted(await captions(ada, similar)) == list("abcdefxxxx")
    assert started_nodes[0].get(PictureSearcher).pool.statistics().processed == 2  # once for each member


@pytest.mark.slow
async def test_a_scan_yields_only_photos_for_the_viewer(data, install_in, monkeypatch):
    """Checking hidden hits would take time, and thereby reveal them."""
    checked = set()

    def check(rows, hit, *arguments):
        checked.add(str(hit.media))
        return find_visible(rows, hit, *arguments)

    async def expect(expected):
        checked.clear()
        pictures = await all_pages(bob)
        assert "".join(sorted(match["post"]["caption"] for match in pictures)) == expected
        assert checked == {match["media"]["id"] for match in pictures}

    monkeypatch.setattr(matches, "find_visible", check)
    install_in(data)
    async with running(data, *ALL_MATCH) as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        for audience in ("everyone", "followers", "close_friends", "me"):
            post = await ada.post_photo(caption=audience[0], audience=audience)
        secret, shared = await new_album(ada, audience="me"), await new_album(bob, open=True)
        upload, _ = await send(ada, secret, 1, caption="s"), await send(ada, shared, 2, caption="u")
        await status_with(node, state="complete", indexed=6)
        await expect("eu")
        for user, method, path, body, expected in (
            (ada, "PATCH", "/v1/users/me", {"private": True}, "u"),
            (ada, "PATCH", "/v1/users/me", {"private": False}, "eu"),
            (bob, "POST", f"/v1/users/{ada.id}/follow", None, "efu"),
            (ada, "PATCH", f"/v1/posts/{post['id']}", {"audience": "followers"}, "efmu"),
            (ada, "PATCH", secret, {"audience": "everyone"}, "efmsu"),
            (ada, "POST", f"{shared}/photos", {"post_ids": [upload["post_id"]]}, "efmsu"),
            (ada, "PATCH", secret, {"audience": "me"}, "efmsu"),
            (ada, "DELETE", f"{shared}/photos/{upload['id']}", None, "efmu"),
            (ada, "POST", f"/v1/users/{bob.id}/block", None, ""),
        ):
            await user.call(method, path, json=body)
            await node.settled()
            await expect(expected)

        owner, dan = await node.sign_up("owner"), await node.sign_up("dan")
        album = await new_album(owner, open=True)
        for number, audience in enumerate(("everyone", "followers", "everyone")):
            await dan.follow(owner)
            await owner.call("PATCH", album, json={"audience": audience})
            await send(dan, album, 3 + number, caption=str(number))
            await status_with(node, state="complete", indexed=8 + number)
            await expect(("0", "", "02")[number])
        async with Visitor(node) as guest:
            await offer(guest, await link_to(owner, album, may_add=True), 9)
        await status_with(node, state="complete", indexed=11)
        await expect("02")
        await decide(owner, album, "accept", await waiting(owner, album))
        assert len(await all_pages(bob)) == 3
        await bob.follow(owner)
        await node.settled()
        await expect("012")
        await owner.call("POST", f"/v1/users/{dan.id}/block")
        await expect("")


@pytest.mark.slow
async def test_a_filter_has_its_own_threshold_and_keeps_the_audience(node, started_nodes, install_in):
    install_in(node.data)
    ada, bob, [services] = await node.sign_up("ada"), await node.sign_up("bob"), started_nodes
    album, secret = await new_album(ada, open=True), await new_album(ada, audience="me")
    await scored_post(services, bob, 0.9, "b")
    await scored_post(services, ada, 0.5, "a")
    added = [
        await scored_post(services, ada, 0.2, "p"),
        await scored_post(services, ada, 0.7, "x", audience="me"),
    ]
    await ada.call("POST", f"{album}/photos", json={"post_ids": [post["id"] for post in added]})
    upload = await send(bob, album, 1, caption="u")
    await status_with(node, state="complete", indexed=5)
    await set_score(services, bob, upload["id"], 0.19)
    album_id = album.rpartition("/")[2]
    assert await captions(bob) == "b" and await captions(bob, user_id=ada.id) == "a"
    assert await captions(bob, album_id=album_id) == "pu"
    [match] = await all_pages(ada, album_id=album_id, user_id=bob.id)
    assert (match["album_id"], match["media"]["id"]) == (album_id, upload["id"])
    assert (await ada.ask("GET", match["media"]["urls"]["small"]["jpeg"])).is_success
    cursor = (await bob.call("GET", "/v1/search", params={**HERON, "loose": 1, "limit": 1}))["next_cursor"]
    for code, query in (
        ("not_found", {"album_id": secret.rpartition("/")[2]}),
        *(("not_found", {field: number}) for field in ("album_id", "user_id") for number in (0, ID_MAX)),
        ("invalid_field", {"user_id": "ada"}),
        ("invalid_field", {"user_id": ada.id, "kind": "posts"}),
        ("invalid_cursor", {"cursor": cursor}),
    ):
        assert (await bob.ask("GET", "/v1/search", params=HERON | query)).json()["code"] == code, query
    assert await captions(bob, q=" ") == ""


@pytest.mark.slow
async def test_results_and_files_follow_crops_choices_and_deletion(node, started_nodes, install_in):
    install_in(node.data)
    ada, [services] = await node.sign_up("ada"), started_nodes
    posts = [await scored_post(services, ada, 0.99 - at / 200, name) for at, name in enumerate("abcd")]
    assert await captions(ada) == "abcd"
    crop = {"x": 0, "y": 0, "width": 0.5, "height": 1}
    await ada.call("PUT", f"/v1/media/{posts[0]['media'][0]['id']}/edit", json={"crop": crop})
    await ada.call("DELETE", f"/v1/posts/{posts[2]['id']}")
    assert await captions(ada) == "bd"
    folder, values = node.data / "cache/picture-vectors", vector_of(services, posts[1]).values
    async with services.get(VectorFiles)._in_use:
        assert any(values in path.read_bytes() for path in folder.iterdir())
    await ada.call("PUT", CHOICE, json={"allowed": False})
    await until(lambda: not any(folder.iterdir()))
    assert await captions(ada) == await captions(ada, f"/v1/posts/{posts[1]['id']}/similar") == ""


@pytest.mark.slow
async def test_vectors_of_another_model_are_not_compared(node, started_nodes, install_in):
    install_in(node.data)
    ada, [services] = await node.sign_up("ada"), started_nodes
    post, _ = [await scored_post(services, ada, 0.5, name) for name in "ab"]
    services.get(indexer.PictureIndexer).has_uploads = lambda: True
    await set_score(services, ada, post["media"][0]["id"], 0.6, model="another")
    assert await captions(ada) == "b" and await captions(ada, f"/v1/posts/{post['id']}/similar") == ""


@pytest.mark.slow
async def test_each_photo_is_found_once_under_the_rules_of_its_post(data, install_in):
    install_in(data)
    async with running(data, *ALL_MATCH) as node:
        ada, bob, root = await node.sign_up("ada"), await node.sign_up("bob"), await admin_of(node)
        first, second = [await ada.upload(small_landscape(seed)) for seed in (1, 2)]
        post = await ada.call("POST", "/v1/posts", json={"media_ids": [first, second], "caption": "#eel"})
        await ada.call("POST", "/v1/posts", json={"media_ids": [second], "audience": "me"})
        entry = await enter(ada, await new_contest(root), "Heron")
        await status_with(node, state="complete", indexed=3)
        for user in (ada, bob):
            assert sorted(match["media"]["id"] for match in await all_pages(user)) == [first, second]
        similar = f"/v1/posts/{post['id']}/similar"
        for query, expected in (({}, second), ({"media_id": second}, first)):
            [match] = await all_pages(bob, similar, **query)
            assert (match["media"]["id"], match["post"]["id"]) == (expected, post["id"])
        assert (await bob.ask("GET", similar, params={"media_id": entry["id"]})).status_code == 404
        assert len((await node.http.get("/v1/search", params=HERON)).json()["pictures"]) == 2
        await ada.call("PATCH", "/v1/users/me", json={"members_only": True})
        assert (await node.http.get("/v1/search", params=HERON)).json()["pictures"] == []
        assert (await node.http.get(similar)).status_code == 404
        for rule, expected in (("sensitive", [True, True]), ("banned", [])):
            await root.call("POST", "/v1/admin/tags", json={"tag": "eel", "rule": rule})
            assert [match["post"]["sensitive"] for match in await all_pages(bob)] == expected
        assert len(await all_pages(bob, user_id=ada.id)) == 2


@pytest.mark.slow
async def test_the_owner_finds_the_upload_of_a_guest_only_once_it_is_accepted(
    node, started_nodes, install_in
):
    install_in(node.data)
    ada = await node.sign_up("ada")
    album, _ = await new_album(ada), await scored_post(started_nodes[0], ada, 0.12, "a")
    async with Visitor(node) as guest:
        await offer(guest, await link_to(ada, album, may_add=True), 5)
    await status_with(node, state="complete", indexed=2)
    [photo] = await waiting(ada, album)
    await set_score(started_nodes[0], ada, photo["id"], 0.5)
    assert await captions(ada) == "a"
    await decide(ada, album, "accept", [photo])
    assert [match["media"]["id"] for match in await all_pages(ada)] == [photo["id"]]
    assert await captions(ada, user_id=ada.id) == "a"


@pytest.mark.slow
async def test_only_present_members_find_the_photos_of_a_group(data, install_in):
    install_in(data)
    async with running(data, *ALL_MATCH) as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        group, similar = (
            await new_group(node, ada, bob),
            f"/v1/posts/{(await bob.post_photo())['id']}/similar",
        )
        await send(ada, await new_album(ada, group_id=group.id), 1, caption="u")
        await status_with(node, state="complete", indexed=2)
        assert await captions(bob) == await captions(bob, similar) == "u"
        await ada.call("DELETE", f"{group.path}/members/{bob.id}")
        assert await captions(bob) == await captions(bob, similar) == ""


@pytest.mark.slow
async def test_an_earlier_upload_stays_in_its_album_until_its_author_agrees(data, install_in, monkeypatch):
    install_in(data)
    with monkeypatch.context() as earlier:
        earlier.setattr(meta_rows, "supported_level", lambda _: 11)
        async with running(data) as node:
            ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
            album, post = await new_album(ada, open=True), await ada.post_photo()
            await send(bob, album, 1, caption="u")
            assert await outcome(ada) == "unavailable"
    async with running(data, *ALL_MATCH) as node:
        ada.node = bob.node = node
        await status_with(node, state="complete", indexed=2)
        for user, agreed, expected in ((ada, True, ""), (bob, True, "u"), (bob, False, "")):
            await user.call("PUT", f"{album}/listing", json={"agreed": agreed})
            assert await captions(ada, album_id=album.rpartition("/")[2]) == "u"
            assert await captions(ada) == await captions(ada, user_id=bob.id) == expected
            assert await captions(ada, f"/v1/posts/{post['id']}/similar") == expected


@pytest.mark.slow
async def test_failures_are_named_and_overcome(node, started_nodes, install_in, monkeypatch):
    ada, [services] = await node.sign_up("ada"), started_nodes
    assert await outcome(ada) == "off"
    install_in(node.data)
    await scored_post(services, ada, 0.5, "a")
    (model_folder(node.data) / TEXT_GRAPH).write_bytes(b"damaged")
    assert await outcome(ada) == "unavailable"
    install_in(node.data)
    assert await captions(ada) == "a"
    shutil.rmtree(node.data / "cache/picture-vectors")
    assert await outcome(ada) == "unavailable"
    with monkeypatch.context() as full:
        full.setattr(services.disk_space, "full", lambda: True)
        assert await outcome(ada) == "unavailable"
    assert await captions(ada) == "a"
    with monkeypatch.context() as late:
        late.setattr(matches, "SEARCH_TIMEOUT_S", 0)
        assert await outcome(ada) == "unavailable"
    remove(node.data)
    assert await outcome(ada) == "off"
    assert 'picture_searches_total{outcome="unavailable"} 4.0' in (await node.admin.get("/metrics")).text


@pytest.mark.slow
@pytest.mark.parametrize("service", [PictureSearcher, VectorFiles])
async def test_words_do_not_wait_for_a_stuck_worker(data, started_nodes, install_in, monkeypatch, service):
    monkeypatch.setattr(search_actions, "SEARCHES_PER_CLIENT_MAX", 1)
    install_in(data)
    async with running(data, "limits.picture_searches_count=4") as node:
        ada, outcomes = await node.sign_up("ada"), []
        post, pool = await scored_post(started_nodes[0], ada, 0.5, "a"), started_nodes[0].get(service).pool
        assert await captions(ada) == "a"
        [pid] = pool.statistics().worker_pids
        os.kill(pid, signal.SIGSTOP)

        async def search():
            outcomes.append(await outcome(ada, "stork"))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(search)
            await until(lambda: pool.statistics().busy)
            words = await ada.call("GET", "/v1/search?q=ada")
            assert words["people"] and words["picture_search"] is None
            assert await outcome(ada) == "unavailable" and not outcomes
            os.kill(pid, signal.SIGKILL)
        await search()
        assert outcomes == ["unavailable", "searched"]
        assert (await ada.ask("GET", "/v1/search", params=HERON)).status_code == 429
        assert await captions(ada, f"/v1/posts/{post['id']}/similar") == ""


@pytest.mark.slow
async def test_distributed_rows_give_all_nodes_the_same_results(tmp_path, started_nodes, install_in):
    async with distributed_cluster(tmp_path, "abc", replication_factor=1) as members:
        for member in members:
            install_in(member.data)
        for number, name in enumerate("xxabcdefgh"):
            user = await members[0].node.sign_up(f"user{number}")
            post = await user.post_photo(
                picture((number, 0, 0)), caption=name, audience="me" if name == "x" else "everyone"
            )
            await status_with(user.node, state="complete", indexed=number + 1)
            await set_score(started_nodes[0], user, post["media"][0]["id"], 0.5 - 0.007 * number)
        for services in started_nodes:
            await services.database.require_current(*range(services.partitions))
        for member in members:
            user.node = member.node
            assert await captions(user) == "abcde" and await captions(user, user_id=user.id) == "h"
            assert sorted(await captions(user, f"/v1/posts/{post['id']}/similar")) == list("abcdefg")


@pytest.mark.parametrize(("worked", "expected"), [(0.1, 1), (0.9, 1), (1.1, 2)])
async def test_the_time_of_a_walk_is_rounded_up(autojump_clock, worked, expected):
    began = trio.current_time()
    async with matches.in_whole_ticks():
        await trio.sleep(worked * matches.TICK_S)
    assert trio.current_time() - began == pytest.approx(expected * matches.TICK_S)


def test_a_scan_is_exact_and_fits_into_frames(tmp_path):
    vectors = quantise(numpy.random.default_rng(0).uniform(0.9, 1, (HITS_MAX + 1, 768)).astype("f4"))
    media = [ID_MAX - number for number in range(HITS_MAX + 1)]
    entries = [struct.pack(">QQ", ID_MAX, media[at]) + row.tobytes() for at, row in enumerate(vectors)]
    (tmp_path / "1").write_bytes(b"".join(entries))
    products = vectors["values"].astype(int) @ vectors["values"][0].astype(int)
    scores = vectors["scale"].astype(float) * float(vectors["scale"][0]) * products
    best, *others = sorted(
        (Hit(float(score), media[at], ID_MAX) for at, score in enumerate(scores)), reverse=True
    )
    scan = Scan(vectors[0].tobytes(), 0.0, best)
    (tmp_path / "2").write_bytes(struct.pack(f"={len(media)}Q", *media))
    assert scan_vectors(ScanVectors(tmp_path, tmp_path, [1], 2, scan, HITS_MAX)).hits == others
    largest = ScanVectors(tmp_path, tmp_path, [2**32 - 1] * FILES_PER_JOB, 2, scan, HITS_MAX)
    assert max(len(frame(largest)), len(frame(Done(Scanned(others), 0.1)))) < FRAME_BYTES_MAX


@pytest.mark.slow
async def test_albums_for_other_people_are_not_checked(node, started_nodes, install_in, monkeypatch):
    install_in(node.data)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    album = await new_album(ada, audience="me")
    photo = await send(ada, album, 1, caption="a")
    await status_with(node, state="complete")
    await set_score(started_nodes[0], ada, photo["id"], 0.5)
    assert await captions(ada) == "a"
    with monkeypatch.context() as unchecked:
        unchecked.setattr(masks, "may_see", lambda *_, **__: pytest.fail("an album was checked"))
        assert await captions(bob) == ""
    await ada.call("PUT", f"{album}/contributors/{bob.id}")
    assert await captions(bob) == "a"
