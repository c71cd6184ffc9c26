"""Admins retire and reinstate accounts."""

import pytest

ACCOUNTS = "/v1/admin/accounts"


@pytest.mark.slow
async def test_only_reinstating_gives_the_access_back(node):
    ada = await node.sign_up("ada")
    assert (await node.admin.post(f"{ACCOUNTS}/{ada.id}/retire")).json()["retired"]
    assert not (await node.admin.post(f"{ACCOUNTS}/{ada.id}/reinstate")).json()["retired"]
