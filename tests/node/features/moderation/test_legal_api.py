"""Legal holds on a real node, and evidence packages as a court's expert verifies them: with sha256sum and
OpenSSL."""

import json
import shutil
import subprocess
import zipfile

import pytest
import trio

from tests.node.features.moderation.test_api import code, with_role
from tests.node.node_fixture import large_picture, picture, running

HOLDS = "/v1/admin/holds"


async def run(folder, *command):
    done = await trio.to_thread.run_sync(
        lambda: subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=30)
    )
    return done.returncode, done.stdout + done.stderr


async def unpacked(node, hold, folder):
    """Download the package of a hold, and unpack it."""
    folder.mkdir()
    answer = await node.admin.get(f"{HOLDS}/{hold}/evidence")
    assert answer.status_code == 200 and answer.headers["Content-Type"] == "application/zip"
    (folder.parent / "evidence.zip").write_bytes(answer.content)
    with zipfile.ZipFile(folder.parent / "evidence.zip") as package:
        package.extractall(folder)
    return lambda name: json.loads((folder / f"{name}.json").read_text())


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("openssl"), reason="experts verify the signature with OpenSSL")
async def test_evidence_survives_the_account_and_can_be_verified_without_heliograph(tmp_path):
    async with running(tmp_path / "node") as node:
        ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
        photo, large = picture((1, 2, 3)), large_picture(9 << 20)
        post = await ada.post_photo(photo, caption="Look & <see>")
        await ada.post_photo(large, caption="large")
        await ben.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Terrible!"})
        report = {"kind": "post", "id": post["id"], "category": "hate", "text": "See the sign."}
        await ben.call("POST", "/v1/reports", json=report)
        await node.settled()
        wanted = {"kind": "user", "id": ada.id, "reason": "case 17", "days": 90}
        made = (await node.admin.post(HOLDS, json=wanted)).json()
        assert (made["username"], made["by"]) == ("ada", "") and made["until"] > made["since"]
        own = [one["urls"]["original"] for one in post["media"]]
        await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"caption": "Nothing to see"})
        await ada.call("POST", "/v1/users/me/delete", json={"password": "correct horse battery"})
        await node.settled()
        for url in (*own, f"/v1/posts/{post['id']}", f"/v1/users/{ada.id}"):
            if url:
                assert (await ben.ask("GET", url)).status_code == 404, url

        folder = tmp_path / "package"
        read = await unpacked(node, made["id"], folder)
        assert read("hold")["reason"] == "case 17" and read("hold")["not_kept"] == 0
        posts = [one for one in read("posts") if one["id"] == post["id"]]
        assert [(one["state"], one["text"]) for one in posts] == [
            ("changed", "Look & <see>"),
            ("deleted", "Nothing to see"),
        ]
        assert (folder / posts[0]["files"][0]["file"]).read_bytes() == photo
        [whole] = [one for one in read("posts") if one["text"] == "large"]
        assert (folder / whole["files"][0]["file"]).read_bytes() == large
        [comment] = read("comments")
        assert (comment["text"], comment["username"]) == ("Terrible!", "ben")
        [found] = read("reports")
        assert found["text"] == "See the sign." and "ben" not in json.dumps(found)
        assert [one["event"] for one in read("log")] == ["sign_up"] and read("log")[0]["address"]

        explained = (folder / "README.txt").read_text()
        commands = [line.split() for line in explained.splitlines() if line.startswith("    ")]
        assert (await run(folder, *commands[0]))[0] == 0
        assert await run(folder, *commands[1]) == (0, "Signature Verified Successfully\n")
        key = (await node.http.get("/v1/site/evidence-key")).json()
        assert key["public_key"] == (folder / "public-key.pem").read_text()
        fingerprint = await run(folder, "sh", "-c", " ".join(commands[2]))
        assert fingerprint[1].split()[0] == key["fingerprint"]
        (folder / "posts.json").write_text("[]")
        assert (await run(folder, *commands[0]))[0] == 1
        with (folder / "SHA256SUMS").open("a") as file:
            file.write("\n")
        assert (await run(folder, *commands[1]))[0] == 1

        log = (await node.admin.get("/v1/admin/log?stream=admin")).json()["entries"]
        assert [(one["event"], one["subject"]) for one in log] == [
            ("download_evidence", "ada"),
            ("hold_content", "ada"),
        ]
        assert (await node.admin.post(f"{HOLDS}/{made['id']}/end")).status_code == 204
        assert code(await node.admin.get(f"{HOLDS}/{made['id']}/evidence")) == (404, "not_found")
        assert (await node.admin.get(HOLDS)).json() == {"holds": []}


@pytest.mark.slow
async def test_only_admins_know_of_holds(tmp_path):
    async with running(tmp_path / "node") as node:
        mod, root = await with_role(node, "mod", "moderator"), await with_role(node, "root", "admin")
        ada = await node.sign_up("ada")
        post = await ada.post_photo()
        note = await mod.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Hm."})
        wanted = {"kind": "post", "id": post["id"], "reason": "case 18"}
        for user in (ada, mod):
            for method, path in (("GET", HOLDS), ("POST", HOLDS), ("GET", f"{HOLDS}/5/evidence")):
                answer = await user.ask(method, path, **({"json": wanted} if method == "POST" else {}))
                assert code(answer) == (403, "forbidden")
        made = await root.call("POST", HOLDS, json=wanted)
        again = await root.call("POST", HOLDS, json={**wanted, "reason": "case 19"})
        assert again["id"] == made["id"] and (again["reason"], again["by"]) == ("case 19", "root")
        of_comment = await root.call("POST", HOLDS, json={**wanted, "kind": "comment", "id": note["id"]})
        assert of_comment["username"] == "mod"
        listed = (await root.call("GET", HOLDS))["holds"]
        assert [one["id"] for one in listed] == [of_comment["id"], made["id"]]
        for bad, expected in (
            ({"id": "5"}, (404, "not_found")),
            ({"id": "x"}, (422, "invalid_field")),
            ({"kind": "planet"}, (422, "invalid_field")),
            ({"reason": ""}, (422, "invalid_field")),
            ({"reason": " "}, (422, "invalid_field")),
            ({"days": 0}, (422, "invalid_field")),
        ):
            assert code(await root.ask("POST", HOLDS, json={**wanted, **bad})) == expected, bad
        assert code(await root.ask("POST", f"{HOLDS}/5/end")) == (404, "not_found")
        assert code(await root.ask("GET", f"{HOLDS}/5/evidence")) == (404, "not_found")
        answer = await root.ask("GET", f"{HOLDS}/{made['id']}/evidence")
        (tmp_path / "one.zip").write_bytes(answer.content)
        with zipfile.ZipFile(tmp_path / "one.zip") as package:
            assert package.testzip() is None and len(package.namelist()) >= 14


async def test_the_site_says_how_long_it_keeps_data_about_people(tmp_path):
    async with running(tmp_path / "node") as node:
        site = (await node.http.get("/v1/site")).json()
        assert (site["addresses_days"], site["log_days"], site["decisions_days"]) == (7, 0, 0)
        await node.sign_up("ada")
        await node.admin.post("/v1/admin/site", json={"name": "Sun Club"})  # writes the log
        [entry] = (await node.admin.get("/v1/admin/log?stream=sign_ups")).json()["entries"]
        assert entry["address"]
        changed = {"addresses_days": 0, "log_days": 365, "decisions_days": 700}
        assert changed.items() <= (await node.admin.post("/v1/admin/site", json=changed)).json().items()
        [entry] = (await node.admin.get("/v1/admin/log?stream=sign_ups")).json()["entries"]
        assert not entry["address"]
        for bad in ({"log_days": -1}, {"log_days": 4000}, {"addresses_days": "x"}):
            assert code(await node.admin.post("/v1/admin/site", json=bad)) == (422, "invalid_field")
