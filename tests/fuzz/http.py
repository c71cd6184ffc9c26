"""Fuzzes the HTTP API of a real node on loopback according to its OpenAPI document.

Schemathesis generates valid and invalid requests, as an admin and without a session, and checks every
response: no 5xx, only documented statuses, media types and fields, errors for invalid data and missing
sessions, and 405 for other methods. The same seed gives the same requests.
"""

import sys
import tempfile
from pathlib import Path

import pytest
import trio

from tests.node.node_fixture import picture, running

EXAMPLES = 30  # maximum for each operation and phase
REQUEST_S = 70  # requests for records can wait for a minute
# These operations would end the session or delete the account that the others need.
LEFT_OUT = r"/v1/admin/accounts/.*/(suspend|delete|password|role)$"
LEFT_OUT_TOO = ("end_session", "end_listed_session")
# Valid data may be refused with a documented status, for example if users follow themselves.
CHECKS_LEFT_OUT = ("positive_data_acceptance",)
CHEAP = ("accounts.argon2_memory_kib=64", "accounts.argon2_passes=1", "accounts.argon2_lanes=1")


def main(seconds: float, seed: int) -> int:
    """Fuzz for `seconds`. Return 0 without a failure, and the exit code of schemathesis otherwise."""
    print(f"http: seed {seed}, {seconds:g} s", flush=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("node.runtime.guarded_client._resolve", _resolve_nothing)
        return trio.run(_run, seconds, seed)


async def _resolve_nothing(host, port):
    """Keeps imports, webhooks, notifications and federation from calling hosts that schemathesis invents."""
    raise OSError("the fuzzed node reaches no other host")


async def _run(seconds, seed):
    with tempfile.TemporaryDirectory() as directory:
        async with running(Path(directory, "node"), *CHEAP, "logs.level=error") as node:
            user, other = await node.sign_up("fuzz"), await node.sign_up("other")
            await user.follow(other)
            await node.admin.post(f"/v1/admin/accounts/{user.id}/role", json={"role": "admin"})
            post = await user.post_photo(picture(), caption="#fuzz")
            await other.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "hello"})
            done = await trio.run_process(_command(node, user, seconds, seed), check=False)
            alive = await node.http.get("/healthz")
            after = await user.ask("GET", "/v1/users/me")
    for path, answer in (("/healthz", alive), ("/v1/users/me", after)):
        if answer.status_code != 200:
            print(f"http: FAILED {path} answers {answer.status_code} afterwards")
            return 1
    return done.returncode


def _command(node, user, seconds, seed):
    return [
        str(Path(sys.executable).with_name("schemathesis")),
        f"--config-file={Path(__file__).with_name('schemathesis.toml')}",
        "run",
        f"{node.url}/openapi.json",
        f"--header=Authorization: Bearer {user.access_token}",
        "--header=Tus-Resumable: 1.0.0",  # without it, resumable uploads reject every request
        f"--seed={seed}",
        f"--max-time={max(1, round(seconds))}",
        f"--max-examples={EXAMPLES}",
        f"--request-timeout={REQUEST_S}",
        f"--exclude-checks={','.join(CHECKS_LEFT_OUT)}",
        f"--exclude-path-regex={LEFT_OUT}",
        *(f"--exclude-operation-id={name}" for name in LEFT_OUT_TOO),
        "--generation-database=none",
        "--continue-on-failure",
        "--suppress-health-check=all",
        "--warnings=off",
        "--no-color",
    ]
