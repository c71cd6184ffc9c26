"""A real node as a separate process, and the `heliograph` command for its users."""

import json
import os
import signal
import ssl
import subprocess
import sys
from contextlib import contextmanager

from click.testing import CliRunner

from cli.main import main
from tests.hangs import killed_if_late
from tests.node.node_fixture import CHEAP_PASSWORDS, NO_LIMITS_FOR_NEW_ACCOUNTS, PARTITIONS

HELIOGRAPH = [sys.executable, "-m", "tests.cli.heliograph"]
LIMITS = ("sign_up", "sign_in", "writes", "uploads", "reads")


@contextmanager
def running(data, *settings, is_small=True, port=0, has_limits=False):
    """Run a node on `data` with free ports, and yield its URL. A small node has few partitions and no reader
    processes. It is stopped with SIGTERM and must exit with 0."""
    command = [*HELIOGRAPH, "node", "run", "--data", str(data)]
    command += ["--http", f"127.0.0.1:{port}", "--admin", "127.0.0.1:0", "--set", "logs.format=json"]
    limits = [*(f"limits.{name}_count=100000" for name in LIMITS), *NO_LIMITS_FOR_NEW_ACCOUNTS]
    command += ["--set", "http.processes=1"] if is_small else []
    for setting in (*CHEAP_PASSWORDS, *(() if has_limits else limits), *settings):
        command += ["--set", setting]
    variables = environment(FEW_PARTITIONS=str(PARTITIONS)) if is_small else environment()
    process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=variables)
    try:
        yield url_of(process)
        process.send_signal(signal.SIGTERM)
        _, rest = process.communicate(timeout=30)
        assert process.returncode == 0, rest
    finally:
        process.kill()
        process.wait()
        process.stderr.close()


class Certificate:
    """A certificate for 127.0.0.1 in a folder. A node with its `settings` serves HTTPS."""

    def __init__(self, folder):
        from tests.node.server.test_server import make_certificate

        self.path, self.key = folder / "cert.pem", folder / "key.pem"
        make_certificate(self.path, self.key)
        self.settings = f"http.tls_cert={self.path}", f"http.tls_key={self.key}"
        self.trusted = ssl.create_default_context(cafile=self.path)


def url_of(process):
    """Return the node's URL, which is in its log."""
    seen = []
    with killed_if_late(process):
        for line in process.stderr:
            seen.append(line)
            if '"serving"' in line:
                return json.loads(line)["http"]
    raise AssertionError(f"the node does not serve: {''.join(seen)}")


def environment(**changes):
    """Return the environment without the settings and sessions of the user who runs the tests."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("HELIOGRAPH_")}
    return {**kept, **changes}


class Person:
    """A user at a terminal, with a separate home directory."""

    def __init__(self, url, home):
        self.url, self.home = url, home

    def type(self, *words, stdin=None, code=0):
        """Run `heliograph WORDS`, which must exit with `code`. Return the result with stdout and stderr."""
        names = {name: None for name in os.environ if name.startswith("HELIOGRAPH_")}
        env = {**names, "HELIOGRAPH_URL": self.url, "HELIOGRAPH_HOME": str(self.home)}
        result = CliRunner().invoke(main, [*map(str, words)], input=stdin, env=env)
        if result.exception is not None and not isinstance(result.exception, SystemExit):
            raise result.exception
        assert result.exit_code == code, (result.stdout, result.stderr)
        return result

    def json(self, *words, **options):
        return json.loads(self.type(*words, "--json", **options).stdout)

    def sign_up(self, name, password="a good long one"):
        self.type("login", name, "--sign-up", "--password-stdin", stdin=password + "\n")
        return self

    @property
    def file(self):
        return self.home / "sign-ins.json"

    @property
    def kept(self):
        """Return this user's stored session."""
        return json.loads(self.file.read_text())["by_url"][self.url]

    def alter(self, **changes):
        kept = json.loads(self.file.read_text())
        kept["by_url"][self.url].update(changes)
        self.file.write_text(json.dumps(kept))
