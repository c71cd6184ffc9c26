"""`heliograph oidc` checks the provider and manages links."""

import json

import pytest

from cli.admin.oidc import oidc
from cli.client.output import NOT_FOUND
from tests.cli.beside_node import invoke
from tests.node.features.oidc.sites import provider_site, returning


@pytest.mark.slow
async def test_an_operator_checks_links_and_unlinks(tmp_path):
    async def run(*words, code=0):
        result = await invoke(oidc, [*words, "--data", str(site.data)])
        assert result.exit_code == code, result.output
        return result.stdout.strip()

    async with provider_site(tmp_path) as site:
        assert f"{site.url}/sign-in/oidc/callback" in await run("check")
        await site.sign_up("ada")
        await returning(site, "4711", await run("link", "ada"))
        await run("follow", "--yes", code=1)  # the issuer is unchanged
        await run("replace", "--yes")
        assert not await (await returning(site, "4711")).me()
        await run("replace", "--undo", "--yes")
        link = json.loads(await run("show", "ada", "--json"))
        assert (link["subject"], link["replaced"]) == ("4711", False)
        await run("unlink", "ada")
        await run("show", "ada", code=NOT_FOUND)
        flags = "--set", f"oidc.issuer={site.provider.issuer}/", "--set", "oidc.client_id=photos"
        assert "failed  issuer" in await run("check", *flags, code=1)
        site.provider.clock_ahead_s = 600
        assert "failed  clock" in await run("check", code=1)
