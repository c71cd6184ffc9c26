"""`heliograph share` and `heliograph download`, with a node in a process of its own."""

import zipfile

import httpx
import pytest

from tests.cli.live import Person, running
from tests.node.node_fixture import small_landscape


@pytest.mark.slow
def test_a_post_is_shared_and_downloaded(tmp_path):
    with running(tmp_path / "data") as url:
        ada = Person(url, tmp_path / "ada").sign_up("ada")
        photo = small_landscape(1)
        (tmp_path / "a.jpg").write_bytes(photo)
        post = ada.json("post", tmp_path / "a.jpg", "--caption", "At the lake")["id"]
        secret = ada.json("share", post, "--days", 7, "--password-stdin", stdin="open sesame\n")
        assert secret["has_password"] and secret["expires_at"]
        link = ada.type("share", "--profile", "--download").stdout.strip()
        assert httpx.get(link, trust_env=False).status_code == 200
        assert "At the lake" not in httpx.get(secret["url"], trust_env=False).text
        assert len(ada.json("share", "list")) == 2 and link in ada.type("share", "list").stdout
        ada.type("share", "revoke", link)
        assert httpx.get(link, trust_env=False).status_code == 410
        ada.type("share", "create", code=2)
        ada.type("share", "--album", f"{url}/albums/1", "--add", code=3)
        ada.type("share", "--album", f"{url}/albums/1/2", code=2)
        for what, name in ((post, "post.zip"), ("@ada", "ada.zip")):
            made = ada.json("download", what, "--output", tmp_path / name)
            with zipfile.ZipFile(made["file"]) as found:
                assert [found.read(one) for one in found.namelist()] == [photo]
        ada.type("download", "1", code=3)
