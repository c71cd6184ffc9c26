"""The newest accounts of the directory, which a node keeps between requests."""

import pytest

from node.features.follows import reads as listings


async def names(user):
    """Return the whole directory, read in pages of two."""
    listed, cursor = [], ""
    while cursor is not None:
        page = await user.call("GET", f"/v1/users?limit=2{cursor and f'&cursor={cursor}'}")
        listed += [one["username"] for one in page["users"]]
        cursor = page["next_cursor"]
    return listed


@pytest.mark.parametrize("head_max", [3, 5, listings.HEAD_MAX])
async def test_the_directory_shows_each_change_at_once(node, monkeypatch, head_max):
    monkeypatch.setattr(listings, "HEAD_MAX", head_max)
    ada, bob, *_ = users = [await node.sign_up(name) for name in ("ada", "bob", "cleo", "dan", "eve")]

    def newest_first():
        return [user.name for user in sorted(users, key=lambda user: -int(user.id))]

    assert await names(ada) == newest_first()
    users.append(await node.sign_up("fay"))
    assert await names(ada) == newest_first()
    for user in bob, users[-1]:
        await user.call("PATCH", "/v1/users/me", json={"private": True})
        assert await names(ada) == [name for name in newest_first() if name != user.name]
        await user.call("PATCH", "/v1/users/me", json={"private": False})
        assert await names(ada) == newest_first()
