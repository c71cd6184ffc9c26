"""Attempts to sign in are counted once for the whole cluster."""

import pytest

from tests.node.cluster_fixture import running_cluster

LIMIT = 6


async def attempt(member, name, password="wrong password"):
    body = {"username": name, "password": password}
    return (await member.node.http.post("/v1/sessions", json=body)).status_code


@pytest.mark.slow
async def test_more_nodes_do_not_allow_more_guesses(tmp_path):
    async with running_cluster(tmp_path, "ab", f"limits.sign_in_count={LIMIT}") as members:
        for name in ("ada", "bob", "carol"):  # whose attempts are counted by different nodes
            await members[0].node.sign_up(name)
            found = [await attempt(members[number % 2], name) for number in range(2 * LIMIT)]
            assert found == [401] * LIMIT + [429] * LIMIT
