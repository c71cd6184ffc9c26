"""A new Debian of this machine's release, in a folder, and booted with systemd-nspawn.

    with booted(tmp_path / "server") as server:
        server.run("systemctl is-system-running")

The tree is built once, with the mirror of this machine's apt, and kept in ~/.cache/heliograph-tests (about
1 GB). Debian's Python is too old, so the tree gets a copy of the one that runs the tests. Its packages come
from the index of this machine's pip. The booted system has only a loopback of its own, so its pip finds them
in a folder.
"""

import fcntl
import hashlib
import os
import platform
import shutil
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "heliograph-tests")
# What a rented server has, what the guide installs, and the certificate authority and mail server of tests.
PACKAGES = "systemd-sysv dbus sudo ca-certificates curl procps git gcc python3-venv pebble python3-aiosmtpd"
PYTHON = Path(sys.base_prefix).resolve()
WHEELS = "/var/cache/wheels"
PROGRAMS = ("debootstrap", "systemd-nspawn", "nsenter")
VARIABLES = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8"}
BUILD_TIMEOUT_S = 1200  # for each step
TIMEOUT_S = 180  # for a command or a state; only ends a hang
POLL_S = 0.2
RELEASE = platform.freedesktop_os_release()

needs_debian = pytest.mark.skipif(
    os.geteuid() != 0
    or RELEASE["ID"] != "debian"
    or not all(shutil.which(program, path=VARIABLES["PATH"]) for program in PROGRAMS),
    reason="needs root on Debian, and the packages debootstrap and systemd-container",
)


def output_of(*words, timeout_s=TIMEOUT_S, **options):
    done = subprocess.run(
        words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=timeout_s, **options
    )
    assert done.returncode == 0, f"{words[-1]}\n{done.stdout[-3000:]}\n{done.stderr[-3000:]}"
    return done.stdout.strip()


@contextmanager
def _locked(name):
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            yield
        finally:
            fcntl.flock(lock, fcntl.LOCK_UN)  # A forked child may still have the file open.


def cached_tree():
    """Return the tree, which must not be changed."""
    tree = CACHE / "debian"
    requirements = (ROOT / "requirements.lock").read_text() + (ROOT / "setup.cfg").read_text()
    with _locked("build"):
        _build_unless_current(tree, f"{RELEASE['VERSION_CODENAME']} {PACKAGES} {sys.version}", _bootstrap)
        _build_unless_current(tree / WHEELS[1:], requirements, _download_wheels)
    return tree


def _build_unless_current(folder, inputs, build):
    stamp = folder / f".built-{hashlib.sha256(inputs.encode()).hexdigest()}"
    if not stamp.exists():
        # An interrupted debootstrap has left no mounts here, because it has a mount namespace of its own.
        shutil.rmtree(folder, ignore_errors=True)
        build(folder)
        stamp.touch()


def _bootstrap(tree):
    suite = RELEASE["VERSION_CODENAME"]
    targets = ("indextargets", "--no-release-info", "--format", "$(REPO_URI)", f"Release: {suite}")
    mirrors = output_of("apt-get", *targets, "Component: main").split()
    if not mirrors:
        pytest.skip(f"apt has no mirror for Debian {suite}")
    options = ("--variant=minbase", f"--include={PACKAGES.replace(' ', ',')}")
    command = ("unshare", "--mount", "debootstrap", *options, suite, tree, mirrors[0])
    output_of(*command, timeout_s=BUILD_TIMEOUT_S, env=os.environ | VARIABLES)
    for package in tree.glob("var/cache/apt/archives/*.deb"):
        package.unlink()
    (tree / "etc/pip.conf").write_text(f"[global]\nno-index = true\nfind-links = {WHEELS}\n")
    _add_python(tree)


def _add_python(tree):
    if not (copy := tree / PYTHON.relative_to("/")).exists():  # otherwise it is Debian's own
        shutil.copytree(PYTHON, copy, symlinks=True)
    for name in ("python", "python3"):
        (tree / "usr/local/bin" / name).symlink_to(PYTHON / "bin/python3")
    if (authorities := copy / "ssl/cert.pem").exists():  # conda-forge's build has its own list
        authorities.unlink()
        authorities.symlink_to("/etc/ssl/certs/ca-certificates.crt")


def _download_wheels(folder):
    pip = (sys.executable, "-m", "pip", "download", "--dest", folder)
    requirements = ("--constraint", "requirements.lock", ".[video,jxl]", "setuptools", "wheel")
    output_of(*pip, *requirements, cwd=ROOT, timeout_s=BUILD_TIMEOUT_S)


class Server:
    def __init__(self, root):
        self.root = root
        self._nspawn = None

    def boot(self):
        options = ["--boot", "--private-network", "--register=no", "--link-journal=no", "--console=passive"]
        # As on a real machine, programs may read the clock's state. None has the capability to set it.
        options += ["--system-call-filter=adjtimex clock_adjtime", "--resolv-conf=off", "--settings=no"]
        if not Path("/run/systemd/system").exists():
            options.append("--keep-unit")
        command = ["systemd-nspawn", "--quiet", "--machine=heliograph-test", "-D", self.root, *options]
        self._nspawn = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, env=VARIABLES
        )
        deadline = time.monotonic() + TIMEOUT_S
        while not self._init_pid():
            assert self._nspawn.poll() is None and time.monotonic() < deadline, "systemd did not start"
            time.sleep(POLL_S)
        self.wait_for("systemctl is-system-running | grep -E '^(running|degraded)'")

    def shut_down(self):
        if self._nspawn is None or self._nspawn.poll() is not None:
            return
        self._nspawn.terminate()  # It asks systemd to shut down.
        try:
            self._nspawn.wait(TIMEOUT_S)
        except subprocess.TimeoutExpired:
            os.kill(self._init_pid(), 9)
            self._nspawn.wait()
            raise

    def _init_pid(self):
        pid = self._nspawn.pid
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            with suppress(OSError):  # A child that prepares the container may have ended.
                if Path(f"/proc/{child}/comm").read_text() == "systemd\n":
                    return int(child)
        return None

    def entered(self, user="root"):
        """Return the words that run a program in the system, in the user's home."""
        namespaces = ("--mount", "--uts", "--ipc", "--net", "--pid")
        home = "/root" if user == "root" else f"/home/{user}"
        login = ("runuser", "-u", user, "--", "env", "--chdir", home)
        return ["nsenter", f"--target={self._init_pid()}", *namespaces, *login]

    def run(self, script, user="root"):
        return output_of(*self.entered(user), "bash", "-ec", script, env=VARIABLES)

    def wait_for(self, script, user="root"):
        """Repeat a script until it succeeds, and return its output."""
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            try:
                return self.run(script, user)
            except AssertionError:
                if time.monotonic() > deadline:
                    raise
            time.sleep(POLL_S)

    def write(self, path, text):
        (self.root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path[1:]).write_text(text)


@contextmanager
def booted(root):
    """Boot a copy of the tree in `root`, and delete it afterwards."""
    tree = cached_tree()
    # Without systemd on this machine, two containers would get the same control group.
    with _locked("boot"):
        server, earlier_groups = Server(root), _groups_of_nspawn()
        try:
            output_of("cp", "--archive", "--reflink=auto", tree, root)
            server.boot()
            yield server
        finally:
            server.shut_down()
            shutil.rmtree(root, ignore_errors=True)
            for group in sorted(_groups_of_nspawn() - earlier_groups, reverse=True):
                group.rmdir()


def _groups_of_nspawn():
    """With --keep-unit, systemd-nspawn leaves its empty control groups behind, below that of its caller."""
    paths = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    places = (("", ""), ("unified", ""), ("systemd", "name=systemd"))
    ours = [Path("/sys/fs/cgroup", top, paths[key][1:]) for top, key in places if key in paths]
    return {group for top in ours for made in ("payload/**/", "supervisor/**/") for group in top.glob(made)}
