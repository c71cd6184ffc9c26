"""A node as a separate process, started with the normal command, which tests can kill or disconnect."""

import json
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import httpx

from tests.node.node_fixture import NO_LIMITS_FOR_NEW_ACCOUNTS

ROOT = Path(__file__).parents[2]
# It runs the source trees of other versions, so it can have an earlier release's own version and libraries.
EARLIER_PYTHON = os.environ.get("EARLIER_PYTHON", sys.executable)
START_TIMEOUT_S = 60.0  # for a start that usually takes a second, so that a hang fails the test
EASY = (  # high rate limits and cheap password hashes
    "storage.reserve_bytes=0",
    "storage.segment_bytes=4194304",
    "media.workers=1",
    "accounts.argon2_memory_kib=64",
    "accounts.argon2_passes=1",
    "accounts.argon2_lanes=1",
    *(f"limits.{name}_count=1000000" for name in ("sign_up", "sign_in", "writes", "uploads", "reads")),
)


def program_of(root):
    """Return the words that run `heliograph` in the source tree `root`."""
    own = Path(root, ".venv/bin/python")
    earlier = os.fspath(own) if own.exists() else EARLIER_PYTHON
    return [sys.executable if root == ROOT else earlier, "-m", "tests.crash.heliograph"]


class NodeEnded(Exception):
    """The process ended before it served requests. The message contains its output."""


class NodeProcess:
    """A running node. `started_s` is the time until it served requests. `root` is the source tree that it
    runs, which may be of another version."""

    def __init__(self, data, *flags, env=None, log=None, argv=None, words=(), spawned=None, root=ROOT):
        self.data = data
        self.log = log or data.with_name(data.name + ".log")
        begun = time.monotonic()
        # Readers outlive a killed node by a moment, in which its disk cannot be unmounted.
        own = ("http.processes=1", *NO_LIMITS_FOR_NEW_ACCOUNTS) if root == ROOT else ()
        sets = [word for flag in (*EASY, *own, *flags) for word in ("--set", flag)]
        argv = argv or program_of(root)
        # Reader processes ignore the working directory, and would import the installed version.
        tree = {} if root == ROOT else {"PYTHONPATH": os.fspath(root)}
        address = ["--http", "127.0.0.1:0", "--admin", "127.0.0.1:0"]
        with open(self.log, "ab") as log_file:
            self._read_from = log_file.tell()
            self.process = subprocess.Popen(
                [*argv, "node", "run", "--data", os.fspath(data), *address, *sets, *words],
                stderr=log_file,
                stdout=log_file,
                cwd=root,
                env={**os.environ, **tree, **(env or {})},
            )
        if spawned is not None:
            spawned(self.process)
        try:
            serving = self._wait_until_serving(begun + START_TIMEOUT_S)
        except BaseException:
            self.kill()
            raise
        self.started_s = time.monotonic() - begun
        self.url, self.admin_url = serving["http"], serving["admin"]

    def words(self):
        """Return the output of this process so far."""
        with open(self.log, "rb") as log:
            log.seek(self._read_from)
            return log.read().decode("utf-8", "replace")

    def said(self, event):
        """Return the fields of the first log line with this event, or None."""
        for line in self.words().splitlines():
            with suppress(ValueError):
                fields = json.loads(line)
                if isinstance(fields, dict) and fields.get("event") == event:
                    return fields
        return None

    def _wait_until_serving(self, deadline):
        while time.monotonic() < deadline:
            if (serving := self.said("serving")) is not None:
                return serving
            if self.process.poll() is not None:
                raise NodeEnded(f"exit {self.process.returncode}: {self.words()[-2000:]}")
            time.sleep(0.01)
        raise NodeEnded(f"not serving: {self.words()[-2000:]}")

    def status(self):
        token = (self.data / "keys" / "admin.token").read_text().strip()
        headers = {"Authorization": f"Bearer {token}"}
        answer = httpx.get(f"{self.admin_url}/v1/admin/status", headers=headers, trust_env=False, timeout=20)
        answer.raise_for_status()
        return answer.json()

    def metric(self, name, *default):
        """Return a value of /metrics by its full name, including labels."""
        token = (self.data / "keys" / "admin.token").read_text().strip()
        headers = {"Authorization": f"Bearer {token}"}
        text = httpx.get(f"{self.admin_url}/metrics", headers=headers, trust_env=False, timeout=20).text
        values = (float(line.split()[-1]) for line in text.splitlines() if line.startswith(name + " "))
        return next(values, *default)

    def settle(self, within_s=60.0):
        """Return the status when no command, message, work or media job is pending."""
        deadline = time.monotonic() + within_s
        while True:
            found = self.status()
            names = ("commands_under_way", "messages_under_way", "partitions_working", "media_jobs_running")
            if not any(found[name] for name in (*names, "media_jobs_waiting")):
                return found
            assert time.monotonic() < deadline, f"not settled: {found}"
            time.sleep(0.02)

    def kill(self):
        """Send signal 9, and wait until the process has ended."""
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()

    def stop(self, within_s=30.0):
        """Stop the node cleanly, and return its exit code."""
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(within_s)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()
