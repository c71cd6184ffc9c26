"""Follows the operators' guide on a new Debian under real systemd, with the guide's own commands and ports.

The system has no network. Its hosts file leads the guide's domain and mail server to its own loopback, where
pebble stands in for Let's Encrypt, and aiosmtpd for the mail provider.
"""

import json
import re
import resource
import shutil
import time
from types import SimpleNamespace

import pytest

from bench.content.pictures import photograph
from cli.operator.setup.systemd import OPEN_FILES_MIN
from tests.hosts.balancer import blocks_of_page
from tests.shipped.debian import PACKAGES, VARIABLES, booted, needs_debian
from tests.test_docs import FENCE
from tests.test_guide import GUIDE, on_terminal, source_of

SITE = "https://photos.example.org"
USER = "operator1"
SIGN_IN = f"heliograph login ada --url {SITE} --password-stdin <<< 'a good long one'"
TRUST = "SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt"
MAIL_SERVER = """
import asyncio, ssl
from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import SMTP, AuthResult

tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
tls.load_cert_chain("/opt/providers/cert.pem", "/opt/providers/key.pem")
check = lambda *arguments: AuthResult(success=arguments[-1].password == b"open sesame", handled=False)
session = lambda: SMTP(Mailbox("/var/mail/all"), tls_context=tls, auth_required=True, authenticator=check)
loop = asyncio.new_event_loop()
loop.run_until_complete(loop.create_server(session, "127.0.0.1", 587))
loop.run_forever()
"""
PEBBLE = {
    "listenAddress": "127.0.0.1:14000",
    "managementListenAddress": "127.0.0.1:15000",
    "certificate": "/opt/providers/cert.pem",
    "privateKey": "/opt/providers/key.pem",
    "httpPort": 80,
    "tlsPort": 443,
}
PREPARE = f"""
useradd --create-home --shell /bin/bash {USER}
echo '{USER} ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/{USER}
echo "127.0.0.1 localhost $(uname -n) photos.example.org smtp.example.org ca.example.org" > /etc/hosts
printf '[acme]\\ndirectory_url = "https://ca.example.org:14000/dir"\\n' > /etc/heliograph.toml
cd /opt/providers
openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=providers \\
    -addext subjectAltName=DNS:smtp.example.org,DNS:ca.example.org
cp cert.pem /usr/local/share/ca-certificates/providers.crt
echo 'root_cert = "/opt/providers/cert.pem"' >> /etc/heliograph.toml
systemd-run --unit mail /usr/bin/python3 /opt/providers/mail.py
systemd-run --unit ca --setenv PEBBLE_VA_NOSLEEP=1 pebble -config /opt/providers/pebble.json
"""
TRUST_THE_CA = """
curl --silent --fail --cacert /opt/providers/cert.pem https://ca.example.org:15000/roots/0 \\
    --output /usr/local/share/ca-certificates/pebble.crt
update-ca-certificates
"""


def test_the_tree_has_the_packages_that_the_guide_installs():
    (packages,) = re.findall(r"(?m)^sudo apt install (.*)$", GUIDE)
    assert set(packages.split()) <= set(PACKAGES.split())


def follow_the_guide(server, tmp_path):
    source_of("git", tmp_path)
    shutil.move(tmp_path / "repository", server.root / "srv/heliograph.git")
    server.write("/opt/providers/mail.py", MAIL_SERVER)
    server.write("/opt/providers/pebble.json", json.dumps({"pebble": PEBBLE}))
    server.run(PREPARE)
    server.wait_for(TRUST_THE_CA)
    server.wait_for("exec 3<> /dev/tcp/127.0.0.1/587")
    script = "\n".join(text for language, text in FENCE.findall(GUIDE) if language == "sh")
    # The guide has people open the link before they ask the doctor, who exits with 1 for a wrong clock.
    link = f"$(sudo heliograph site show 2>&1 | grep -o '{SITE}/setup/[^ ]*')"
    first_admin = f"{TRUST} {SIGN_IN} --sign-up --invitation {link}"
    script = script.replace("sudo heliograph doctor", f"{first_admin}\nsudo heliograph doctor || [ $? = 1 ]")
    variables = VARIABLES | {"SOURCE": "git+file:///srv/heliograph.git"}
    printed = on_terminal(script, "/", variables, server.entered(USER))
    assert f"Create the first admin at {SITE}/" in printed
    assert "Our club" in server.run(f"curl --silent --fail --location {SITE.replace('https', 'http')}")
    server.wait_for("grep -r '^To: you@example.org' /var/mail/all")


def state(server, name):
    return server.run(f"systemctl show heliograph --value --property {name}")


def wait_until_ready(server):
    server.wait_for(f"curl --silent --fail {SITE}/readyz")


def client(server, words):
    return server.run(f"{TRUST} {words}", USER)


def post(server, name):
    """The command returns when a worker has processed the file, and the post is published."""
    return client(server, f"heliograph post /srv/{name} --caption 'This is {name}'")


def check_sandbox(server):
    status = dict(re.findall(r"(\w+):\s+(.*)", server.run(f"cat /proc/{state(server, 'MainPID')}/status")))
    assert status["Uid"].split()[0] == server.run("id -u heliograph") != "0"
    assert (status["Seccomp"], status["NoNewPrivs"]) == ("2", "1")
    assert int(status["CapBnd"], 16) == 1 << 10, "only CAP_NET_BIND_SERVICE"
    backup = "heliograph backup create /srv/other --passphrase-file /etc/heliograph/backup-passphrase"
    assert "Read-only" in server.run(f"install -d -o heliograph /srv/other; ! {backup} 2>&1")


def check_doctor(server):
    findings = json.loads(server.run("heliograph doctor --json || [ $? = 1 ]"))
    is_fine = {finding["check"]: finding["ok"] for finding in findings}
    read_clock = "import ctypes; print(ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(512)))"
    assert is_fine.pop("clock") == (server.run(f"python3 -c '{read_clock}'") != "5")
    if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < OPEN_FILES_MIN:
        del is_fine["open files"]  # A container may not exceed the limit of this machine.
    assert all(is_fine.values()) and {"certificate", "address", "mail", "backup"} <= set(is_fine), findings


def check_restarts(server):
    pid = state(server, "MainPID")
    server.run("systemctl reload heliograph")
    post(server, "second.jpg")
    assert state(server, "MainPID") == pid

    server.run(f"kill -9 {pid}")
    server.wait_for("[ $(systemctl show heliograph --value --property NRestarts) = 1 ]")
    wait_until_ready(server)

    server.run("systemctl stop heliograph")
    assert (state(server, "Result"), state(server, "ExecMainStatus")) == ("success", "0")

    server.run("cp /etc/heliograph.toml /root; echo wrong >> /etc/heliograph.toml")
    server.run("systemctl start heliograph")
    server.wait_for("systemctl is-failed heliograph")
    assert (state(server, "ExecMainStatus"), state(server, "NRestarts")) == ("2", "0")
    server.wait_for("journalctl -u heliograph | grep 'not TOML'")
    server.run("cat /root/heliograph.toml > /etc/heliograph.toml; systemctl restart heliograph")
    wait_until_ready(server)

    server.shut_down()
    server.boot()
    wait_until_ready(server)


def check_cluster(server):
    """Follow the page for three machines. The service is a, and then b, while a runs as a plain process."""
    hosts = [SimpleNamespace(address=f"127.0.0.{number}") for number in range(1, 5)]
    found, invite, join, prepare = map(str.strip, blocks_of_page("sh", hosts))
    server.run(found, USER)
    wait_until_ready(server)
    server.run(f"{invite} > token", USER)
    server.run("systemctl stop heliograph; cp -a /etc/heliograph.toml /srv/a.toml")
    server.run("mv /var/lib/heliograph /srv/a")
    first = "node run --data /srv/a --config /srv/a.toml --admin 127.0.0.1:0"
    server.run(f"systemd-run --uid heliograph -p AmbientCapabilities=CAP_NET_BIND_SERVICE heliograph {first}")
    wait_until_ready(server)
    server.run(f"{join} --join-file token --yes --domain none", USER)
    server.run(prepare, USER)
    assert "2 of 2 reachable" in server.wait_for("heliograph cluster status")
    server.wait_for("curl --silent --fail 'http://127.0.0.2:8000/readyz?writes=true'")
    assert "Our club" in server.run("curl --silent --fail http://127.0.0.2:8000/v1/site")


@needs_debian
@pytest.mark.proof
@pytest.mark.release
def test_the_guide_leads_to_a_service_under_systemd(tmp_path, tell):
    pytest.importorskip("av")
    from bench.content.clips import film

    with booted(tmp_path / "server") as server:
        began = time.monotonic()
        try:
            follow_the_guide(server, tmp_path)
            tell(f"the guide took {time.monotonic() - began:.0f} s")
            (server.root / "srv/first.jpg").write_bytes(photograph((1600, 1200)))
            (server.root / "srv/second.jpg").write_bytes(photograph((800, 600)))
            film(server.root / "srv/clip.mp4", (320, 240), seconds=1, codec="mpeg4", bit_s=500_000)
            post(server, "first.jpg")
            post(server, "clip.mp4")
            check_sandbox(server)
            server.wait_for("""heliograph backup status --json | grep '"last_trial_restore_at": "'""")
            check_doctor(server)
            check_restarts(server)
            check_cluster(server)
            feed = client(server, "heliograph feed")
            assert all(f"This is {name}" in feed for name in ("first.jpg", "second.jpg", "clip.mp4"))
        finally:
            journal = server.run("journalctl -u heliograph --output cat")
            print(journal[-20_000:])
        assert not re.search(r'"level": ?"error"|Traceback', journal)
