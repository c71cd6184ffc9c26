"""Follows the operators' guide outside the checkout, on a terminal. Only what belongs to the machine is
replaced: the root folder, systemctl, the ports, the domain, the CA and the mail server."""

import os
import pty
import re
import select
import shutil
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import httpx
import pytest
from aiosmtpd.controller import Controller
from aiosmtpd.handlers import Sink
from aiosmtpd.smtp import AuthResult

from tests.chaos.processes import free_port
from tests.cli.live import environment
from tests.cli.operator import systemctl
from tests.cli.operator.test_setup import needs_root, server  # noqa: F401
from tests.crash.node_process import EARLIER_PYTHON
from tests.pebble import needs_pebble, running_pebble
from tests.proof_scale import IS_SMALL
from tests.test_docs import FENCE
from tests.upgrade.releases import PREVIOUS_RELEASE, unpacked

ROOT = Path(__file__).parents[1]
GUIDE = (ROOT / "docs/operators/guide.md").read_text()
SILENCE_TIMEOUT_S = 300  # without output; only ends a hang
ANSWERS = (
    ("Name of the site", "Our club"),
    ("Folder for the data", ""),
    ("Mail server", ""),
    ("Folder for backups", ""),
    ("Do you accept them?", "y"),
    ("Make these changes?", "y"),
    ("Mail password", "open sesame"),
)


def test_the_guide_fits_two_pages():
    assert len(re.findall(r"\w\S*", GUIDE)) <= 900


def test_the_guide_installs_what_videos_need():
    (package,) = re.findall(r"^video =\n +(\w+)>=.*$", (ROOT / "setup.cfg").read_text(), re.MULTILINE)
    assert set(re.findall(r'requirements.lock "\$SOURCE"(.*)', GUIDE)) == {f" {package}"}


def source_of(kind, folder):
    """Return the URL of a repository or the path of a wheel with the files of this checkout."""
    repository = folder / "repository"
    listed = subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, text=True)
    for name in listed.splitlines():
        if not name.startswith(("tests/", "docs/")) and (ROOT / name).exists():
            (repository / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, repository / name)
    if kind == "wheel":
        subprocess.run(
            [sys.executable, "-m", "pip", "wheel", "-q", "--no-deps", "."], cwd=repository, check=True
        )
        return str(next(repository.glob("*.whl")))
    commit = "git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm All"
    subprocess.run(commit, shell=True, cwd=repository, check=True)
    return f"git+{repository.as_uri()}"


def on_terminal(script, folder, variables, prefix=()):
    """Run a script behind the words of `prefix`, answer its questions, and return all that it printed."""
    ours, theirs = pty.openpty()
    seen, answers = b"", list(ANSWERS)
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
    with subprocess.Popen(
        [*prefix, "bash", "-exc", script], cwd=folder, env=variables, start_new_session=True, **streams
    ) as shell:
        os.close(theirs)
        with suppress(OSError):  # The terminal reports its end as an error.
            while select.select([ours], [], [], SILENCE_TIMEOUT_S)[0]:
                seen += os.read(ours, 65536)
                if answers and answers[0][0].encode() in seen.rpartition(b"\n")[2]:
                    os.write(ours, answers.pop(0)[1].encode() + b"\n")
            os.killpg(shell.pid, 9)
    os.close(ours)
    assert (shell.returncode, answers) == (0, []), seen.decode()[-5000:]
    return seen.decode()


@needs_root
@needs_pebble
@pytest.mark.proof
@pytest.mark.release
@pytest.mark.parametrize("kind", ["git"] if IS_SMALL else ["wheel", "git", "release"])
def test_the_guide_leads_to_a_public_site(kind, server, tmp_path, tell):  # noqa: F811
    """From git, pip builds a wheel. With "release", the site runs the previous release until its upgrade."""
    source = source_of(kind, tmp_path)
    first_source = str(unpacked(PREVIOUS_RELEASE, tmp_path / "release")) if kind == "release" else source
    root, variables = server
    port, mail_port = free_port(), free_port()
    mail = Controller(
        Sink(),
        hostname="127.0.0.1",
        port=mail_port,
        auth_require_tls=False,
        authenticator=lambda *arguments: AuthResult(success=arguments[-1].password == b"open sesame"),
    )
    script = "\n".join(text for language, text in FENCE.findall(GUIDE) if language == "sh")
    script = re.sub(r" (/(?:opt|srv|etc)/\S+)", r' "$HELIOGRAPH_ROOT\1"', script).replace("sudo ", "")
    script = script.replace("/usr/local/bin", '"$HELIOGRAPH_ROOT/bin"').replace(
        "photos.example.org", "localhost"
    )
    first_python = EARLIER_PYTHON if kind == "release" else sys.executable
    script = script.replace("python3 -m venv", f"{first_python} -m venv")
    if first_python != sys.executable:  # docs/operators/running.md has this step
        renew = f'{sys.executable} -m venv --clear "$HELIOGRAPH_ROOT/opt/heliograph"'
        script = script.replace("systemctl stop heliograph", f"systemctl stop heliograph\n{renew}")
    script = script.replace("smtp.example.org:587", f"127.0.0.1:{mail_port}")
    # The doctor exits with 1 for faults of the testing machine, such as its clock.
    script = script.replace("heliograph doctor", "heliograph doctor || [ $? = 1 ]")
    # The guide has people open the link before they ask the doctor.
    first_admin = 'heliograph account create ada --role admin --password-stdin <<< "a good long one"'
    script = script.replace("heliograph doctor", f"{first_admin}\nheliograph doctor")
    script = script.replace("systemctl stop", 'SOURCE="$UPGRADE"\nsystemctl stop')
    with running_pebble(tmp_path / "ca") as ca:
        (root / "etc").mkdir()
        shutil.copy(ca.server_cert, root / "etc/ca.pem")
        (root / "etc/heliograph.toml").write_text(
            f'[acme]\ndirectory_url = "{ca.directory_url}"\nroot_cert = "{root}/etc/ca.pem"\n'
            f'http_port = {ca.http_port}\n[http]\nhost = "127.0.0.1"\nport = {port}\n'
            '[admin]\nport = 0\n[mail]\nsecurity = "none"\n'
        )
        # pip keeps the certificates that it needs for its index.
        script = (
            f'heliograph() {{ SSL_CERT_FILE="{ca.root}" "$HELIOGRAPH_ROOT/bin/heliograph" "$@"; }}\n{script}'
        )
        variables = environment(**variables, SOURCE=first_source, UPGRADE=source)
        del variables["PYTHONPATH"]
        mail.start()
        began = time.monotonic()
        try:
            printed = on_terminal(script, root, variables)
        finally:
            mail.stop()
        tell(f"the guide took {time.monotonic() - began:.0f} s")
        assert f"Create the first admin at https://localhost:{port}/" in printed
        assert "terms of service: " in printed and "open sesame" not in printed
        (origin,) = root.glob("opt/heliograph/lib/*/*/heliograph-*.dist-info/direct_url.json")
        assert "/repository" in origin.read_text()
        installed = (path.stem.lower() for path in root.glob("opt/heliograph/lib/*/*/*.dist-info"))
        lock = (ROOT / "requirements.lock").read_text().lower().replace("-", "_").replace("==", "-").split()
        assert {name.partition("-")[0] for name in installed if name not in lock} <= {
            "heliograph",
            "pip",
            "setuptools",
        }
        assert printed.count("Passphrase of the backups: ") == 1
        assert "Our club" in httpx.get(f"https://localhost:{port}/", verify=ca.trust(), trust_env=False).text
        assert re.search("these are fine: .*certificate", printed) and ca.issued() == 1
        systemctl.stop(root)
