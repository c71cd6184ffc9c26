"""Tracing a post: how long it needed to reach each node, and which nodes store its photographs."""

import pytest
import trio

from node.operations.admin.propagation import REMEMBERED_MAX, Arrival, Arrivals, Delay, delays
from tests.node.cluster_fixture import READY_S, running_cluster
from tests.node.node_fixture import picture, running
from tests.node.test_cluster import see, stopped, well

A, B, C = b"a", b"b", b"c"


def test_the_newest_arrivals_are_remembered():
    arrivals = Arrivals()
    for post in range(REMEMBERED_MAX + 1):
        arrivals.note(post, 1000 + post)
    arrivals.note(7, 9999)  # published again after it was hidden
    assert (arrivals.when(0), arrivals.when(7), arrivals.when(REMEMBERED_MAX)) == (0, 1007, 11_000)


def test_delays_are_those_of_synchronous_clocks():
    arrivals = {A: Arrival(1010, 5000, 5000, 5000), B: Arrival(1030, 5000, 5000, 5000)}
    assert delays(1000, arrivals) == {A: Delay(10, 0), B: Delay(30, 0)}


def test_a_wrong_clock_makes_delays_uncertain_instead_of_wrong():
    """B's clock is 300 ms ahead, and its response took 4 ms. It arrived there 20 ms after A."""
    arrivals = {
        A: Arrival(1010, 5000, 5000, 5000),
        B: Arrival(1330, 5302, 5000, 5004),
        C: Arrival(0, 5, 5, 5),
    }
    by_a = delays(1000, arrivals)  # the publication has the time of A …
    by_b = delays(1300, arrivals)  # … or of B
    for found in (by_a, by_b):
        assert abs(found[A].ms - 10) <= found[A].error_ms
        assert abs(found[B].ms - 30) <= found[B].error_ms
        assert C not in found  # it has the post, but does not remember since when


async def traced(member, post):
    answer = await member.node.admin.get(f"/v1/admin/posts/{post['id']}/trace")
    assert answer.status_code == 200, answer.text
    return answer.json()


async def until(condition, member, post):
    """Return the trace as soon as the condition is true for it."""
    with trio.fail_after(READY_S):
        while not condition(found := await traced(member, post)):
            await trio.sleep(0.05)
    return found


@pytest.mark.slow
async def test_a_post_is_traced_to_all_nodes(tmp_path, monkeypatch):
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        await well(a, 3)
        ada = await b.node.sign_up("ada")
        post = await ada.post_photo(picture())

        def has_arrived(found):
            states = {one["state"] for one in found["nodes"]}
            return states == {"visible"} and not any(one["missing_on"] for one in found["files"])

        found = await until(has_arrived, a, post)
        assert found["published_at"] == post["published_at"]
        assert all(0 <= one["delay_ms"] < READY_S * 1000 and one["visible_at"] for one in found["nodes"])
        assert [one["file"] for one in found["files"]][:3] == ["original", "thumbnail.webp", "thumbnail.jpeg"]
        assert all(len(one["stored_on"]) == 3 for one in found["files"])

        cam = (await see(c, "status"))["node_id"]
        await stopped(c)
        found = await until(
            lambda found: [one["node_id"] for one in found["nodes"] if one["why"]] == [cam], a, post
        )
        assert all(one["unknown_on"] == [cam] for one in found["files"])


@pytest.mark.slow
@pytest.mark.parametrize("is_restarted", [False, True])
async def test_a_restarted_node_only_knows_that_it_has_an_old_post(tmp_path, is_restarted):
    async with running(tmp_path / "node") as node:
        post = await (await node.sign_up("ada")).post_photo(picture())
        answer = await node.admin.get(f"/v1/admin/posts/{post['id']}/trace")
    if is_restarted:
        async with running(tmp_path / "node") as node:
            answer = await node.admin.get(f"/v1/admin/posts/{post['id']}/trace")
            await (await node.sign_in("ada")).call("DELETE", f"/v1/posts/{post['id']}")
            assert (await node.admin.get(f"/v1/admin/posts/{post['id']}/trace")).status_code == 404
    (found,) = answer.json()["nodes"]
    assert found["state"] == "visible"
    assert (found["delay_ms"] is None) == (not found["visible_at"]) == is_restarted
