"""Starts the servers with which Heliograph is compared: Redis, PostgreSQL and nginx, on loopback.

PostgreSQL has `fsync` on, because a node syncs its writes too. Redis, which is used as a cache, syncs its
append-only file every second, unless a benchmark asks for more. Each server has its own folder. Both
databases also listen on Unix domain sockets, which take less CPU time than TCP.
"""

import contextlib
import os
import pwd
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import msgspec

from bench.measure import with_children

START_TIMEOUT_S: Final = 20.0
STOP_TIMEOUT_S: Final = 15.0
POSTGRES_USER: Final = "postgres"  # PostgreSQL refuses to run as root; this user comes with Debian's package
NGINX_WORKER_CONNECTIONS: Final = 1024
NGINX_UPSTREAM_CONNECTIONS: Final = 64  # kept open; more than a load uses
REDIS_SOCKET: Final = "redis"  # the name of its Unix domain socket


class NotInstalled(Exception):
    """A program is not installed, so the comparison with it is skipped."""


def _program(name: str) -> str | None:
    """Return the path of a server's program. Debian stores PostgreSQL's programs in a folder per version."""
    on_path = shutil.which(name, path=os.environ.get("PATH", "") + ":/usr/sbin:/usr/local/sbin")
    if name in ("postgres", "initdb"):
        versions = sorted(
            Path("/usr/lib/postgresql").glob(f"*/bin/{name}"), key=lambda path: float(path.parts[4])
        )
        return str(versions[-1]) if versions else on_path
    return on_path


def missing_programs() -> list[str]:
    """Return the names of the programs that are not installed."""
    missing = [name for name in ("redis-server", "nginx", "h2load") if _program(name) is None]
    return missing + ([] if _program("initdb") else ["postgresql"])


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
    return port


class Server(msgspec.Struct, frozen=True):
    pid: int
    port: int
    folder: Path
    sockets: Path | None = None  # the folder of its Unix domain socket, if it has one

    def pin(self, core: int) -> None:
        """Pin the server and its child processes to a core."""
        for pid in with_children(self.pid):
            with contextlib.suppress(ProcessLookupError):  # PostgreSQL starts and ends workers all the time
                os.sched_setaffinity(pid, {core})


@contextlib.contextmanager
def redis(folder: Path, core: int | None = None, fsync: str = "everysec") -> Iterator[Server]:
    """Start Redis with an empty `folder`. `fsync` says when it syncs its file: `always` or `everysec`. Raises
    NotInstalled."""
    program = _program("redis-server")
    if program is None:
        raise NotInstalled("redis-server is not installed")
    _empty(folder)
    port = free_port()
    command = [program, "--bind", "127.0.0.1", "--port", str(port), "--dir", str(folder), "--save", ""]
    command += ["--appendonly", "yes", "--appendfsync", fsync, "--daemonize", "no"]
    with _socket_folder(None) as sockets:
        command += ["--unixsocket", str(sockets / REDIS_SOCKET)]
        with _run_server(command, folder, port, core) as process:
            yield Server(process.pid, port, folder, sockets)


@contextlib.contextmanager
def postgres(folder: Path, core: int | None = None) -> Iterator[Server]:
    """Start PostgreSQL with an empty database and the superuser `bench`, who needs no password. Raises
    NotInstalled."""
    initdb, program = _program("initdb"), _program("postgres")
    if initdb is None or program is None:
        raise NotInstalled("postgresql is not installed")
    _empty(folder)
    user = _unprivileged(folder)
    port = free_port()
    subprocess.run(
        [initdb, "-D", str(folder), "-U", "bench", "-A", "trust", "-E", "UTF8", "--locale=C"],
        check=True,
        stdout=subprocess.DEVNULL,
        user=user,
        cwd="/",
    )
    settings = {
        "listen_addresses": "127.0.0.1",
        "port": port,
        "shared_buffers": "512MB",
        "effective_cache_size": "2GB",
        "max_wal_size": "4GB",
        "fsync": "on",
        "synchronous_commit": "on",
        "jit": "off",  # compiling makes short queries slower
        "random_page_cost": "1.1",
    }
    with _socket_folder(user) as sockets:
        command = [program, "-D", str(folder), "-c", f"unix_socket_directories={sockets}"]
        for name, value in settings.items():
            command += ["-c", f"{name}={value}"]
        with _run_server(command, folder, port, core, user=user, stop=signal.SIGINT) as process:
            # It listens before it accepts clients.
            while process.poll() is None and "ready" not in (folder / "postmaster.pid").read_text():
                time.sleep(0.02)
            yield Server(process.pid, port, folder, sockets)


@contextlib.contextmanager
def _socket_folder(user: str | None) -> Iterator[Path]:
    """Create a folder for a socket, owned by `user`. It is a temporary one, because the path of a socket may
    have only 107 bytes."""
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        if user is not None:
            shutil.chown(folder, user)
        yield Path(folder)


def _empty(folder: Path) -> None:
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir(parents=True)


def _unprivileged(folder: Path) -> str | None:
    """Give the folder to the user that PostgreSQL runs as, and return that user. None: this process is not
    root, so PostgreSQL runs as the same user."""
    if os.geteuid() != 0:
        return None
    names = {entry.pw_name for entry in pwd.getpwall()}
    user = POSTGRES_USER if POSTGRES_USER in names else "nobody"
    shutil.chown(folder, user)
    folder.chmod(0o700)
    return user


@contextlib.contextmanager
def nginx(folder: Path, served: Path, certificate: Path, core: int | None = None) -> Iterator[Server]:
    """Start nginx with one process, for HTTP/2 with TLS. It serves the files of the folder `served`, or is
    the proxy of a service if that is a Unix domain socket. Raises NotInstalled."""
    program = _program("nginx")
    if program is None:
        raise NotInstalled("nginx is not installed")
    folder.mkdir(parents=True, exist_ok=True)
    port = free_port()
    user = "user root;" if os.geteuid() == 0 else ""
    temporary_folders = "\n".join(
        f"  {name}_temp_path {folder}/{name};"
        for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    upstream, content = "", f"root {served}; etag on;"
    if served.is_socket():
        kept = f"keepalive {NGINX_UPSTREAM_CONNECTIONS}; keepalive_requests 10000000;"
        upstream = f"upstream service {{ server unix:{served}; {kept} }}"
        content = "location / { proxy_pass http://service; }"
    configuration = f"""
{user}
daemon off;
master_process off;
pid {folder}/nginx.pid;
error_log {folder}/error.log warn;
events {{ worker_connections {NGINX_WORKER_CONNECTIONS}; }}
http {{
{temporary_folders}
  access_log off;
  ssl_certificate {certificate};
  ssl_certificate_key {certificate};
  ssl_protocols TLSv1.3;
  http2_chunk_size 16k;
  output_buffers 2 256k;
  proxy_http_version 1.1;
  proxy_set_header Connection "";
  proxy_buffer_size 128k;
  proxy_buffers 4 128k;
  keepalive_requests 10000000;
  open_file_cache max=1000;
  types {{ image/webp webp; image/jpeg jpg; }}
  {upstream}
  server {{ listen 127.0.0.1:{port} ssl http2; {content} }}
}}
"""
    path = folder / "nginx.conf"
    path.write_text(configuration)
    command = [program, "-p", str(folder), "-c", str(path), "-e", str(folder / "error.log")]
    with _run_server(command, folder, port, core) as process:
        yield Server(process.pid, port, folder)


@contextlib.contextmanager
def _run_server(
    command: Sequence[str],
    folder: Path,
    port: int,
    core: int | None,
    *,
    user: str | None = None,
    stop: signal.Signals = signal.SIGTERM,
) -> Iterator[subprocess.Popen[bytes]]:
    log = folder.with_name(folder.name + ".log")
    with log.open("ab") as output:
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, user=user, cwd="/"
        )
    try:
        if core is not None:
            os.sched_setaffinity(process.pid, {core})
        wait_for_port(port, process)
        yield process
    finally:
        process.send_signal(stop)
        try:
            process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def wait_for_port(port: int, process: subprocess.Popen[bytes]) -> None:
    """Return when the server accepts connections. Raises RuntimeError if it exits or takes too long."""
    deadline = time.monotonic() + START_TIMEOUT_S
    while time.monotonic() < deadline:
        if process.poll() is not None:
            raise RuntimeError(f"{process.args!r} exited with status {process.returncode}")
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=1):
            return
        time.sleep(0.02)
    raise RuntimeError(f"{process.args!r} did not listen on port {port} within {START_TIMEOUT_S:g} s")
