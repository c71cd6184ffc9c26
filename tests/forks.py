"""Starts the command, media workers and benchmarks by forking a process that has already imported them.

A node needs a second for its imports and a worker a fifth of one, and the tests start a thousand of them.
`subprocess.Popen` is used as always, and gets a real child of the test with its own pipes, environment and
exit status. Proofs at full size, and tests of how processes start, get new interpreters.

The server forks twice and the process in between exits. The child then passes to the test process, which is a
"subreaper" (prctl(2)) for that moment.
"""

import ctypes
import gc
import importlib
import os
import pickle
import runpy
import socket
import subprocess
import sys
import threading
from functools import partial
from pathlib import Path

from tests import few_partitions

ROOT = Path(__file__).parent.parent
PR_SET_CHILD_SUBREAPER = 36  # linux/prctl.h
START_TIMEOUT_S = 60
REQUEST_BYTES_MAX = 1 << 17
STARTS_PROCESSES = {"bench", "bench.registry", "demo"}  # modules and commands
PRELOADED = {
    "command": (
        "cli.main",
        "cli.operator.cluster",
        "cli.operator.node",
        "cli.operator.serve",
        "tests.late",
        "tests.quick",
    ),
    "worker": (
        "node.worker",
        "node.images.variants",
        "node.images.derived",
        "node.features.video.inspection",
    ),
}

is_on = False
_servers = {}
_lock = threading.Lock()
_fork_exec = subprocess._fork_exec


def install():
    subprocess._fork_exec = _start


def _start(*arguments):
    """Return the id of a new process. The arguments are those that `Popen` passes to `fork_exec`."""
    words, _, _, kept, cwd, variables, stdin, _, _, stdout, _, stderr = arguments[:12]
    words = [*map(os.fspath, words)]
    kind = _server_kind(words)
    if is_on and arguments[15] and words[3:5] == ["node", "run"]:
        # Linux divides the cores evenly between sessions, so three such nodes would leave a quarter to all
        # other tests. A process group also keeps the terminal's signals away.
        arguments = (*arguments[:15], False, 0, *arguments[17:])
    session, group, user, prepare = arguments[15], arguments[16], arguments[19], arguments[21]
    environment = dict(os.environ if variables is None else (os.fsdecode(v).split("=", 1) for v in variables))
    is_special = len(kept) > 1 or user is not None or prepare or "LD_PRELOAD" in environment
    if is_on and kind and words[1] == "-c" and "SLOW_CLOCK" in environment:
        # A benchmark's node with a slowed clock cannot be forked, but opens the data of forked processes.
        words[2] = "from tests import few_partitions; few_partitions.install()\n" + words[2]
        return _fork_exec(words, *arguments[1:])
    if not is_on or not kind or is_special or cwd not in (None, ROOT, "/"):
        return _fork_exec(*arguments)
    request = pickle.dumps((words, cwd, environment, session, group))
    streams = [own if given == -1 else given for own, given in enumerate((stdin, stdout, stderr))]
    with _lock:
        server = _server(kind, environment)
        prctl = ctypes.CDLL(None).prctl
        prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        try:
            socket.send_fds(server, [request], streams)
            return int(server.recv(20))
        finally:
            prctl(PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)


def _server_kind(words):
    """Return the key of PRELOADED for this program, or None if it has no server."""
    match words:
        case [sys.executable, "-m", "tests.cli.heliograph" | "tests.crash.heliograph", *_]:
            return "command"
        case [sys.executable, "-c", program, *_] if program.endswith("main(prog_name='heliograph')"):
            return "command"
        case [sys.executable, "-m", module, *_] if module.partition(".")[0] == "bench":
            return "command"
        case [sys.executable, "-s", "-P", "-m", "node.worker", *_]:
            return "worker"
    return None


def _server(kind, environment):
    """Return the connection to the server of this kind. It ends with the connection. All children of a
    server have its seed of hashes, so another seed takes another server."""
    key = kind, environment.get("PYTHONHASHSEED")
    if key not in _servers:
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        ours.settimeout(START_TIMEOUT_S)
        with theirs:
            words = [sys.executable, "-m", "tests.forks", kind]
            _servers[key] = ours, subprocess.Popen(words, stdin=theirs, cwd=ROOT, env=environment)
    return _servers[key][0]


def _serve(connection):
    """Fork for each request. Returns only in a child, with its command line."""
    test = os.getppid()
    while True:
        request, streams, _, _ = socket.recv_fds(connection, REQUEST_BYTES_MAX, 3)
        if not request:
            os._exit(0)
        if (between := os.fork()) == 0:
            if os.fork():
                os._exit(0)
            break
        os.waitpid(between, 0)
        for stream in streams:
            os.close(stream)
    while os.getppid() != test:
        os.sched_yield()
    words, cwd, environment, session, group = pickle.loads(request)
    if session:
        os.setsid()
    if group >= 0:
        os.setpgid(0, group)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
        os.close(stream)
    reopen = partial(open, closefd=False)
    sys.stdin, sys.stdout = reopen(0), reopen(1, "w", 1)
    sys.stderr = reopen(2, "w", 1, errors="backslashreplace")
    os.chdir(cwd or ROOT)
    os.environ.clear()
    os.environ.update(environment)
    with connection:
        connection.send(b"%d" % os.getpid())
    return words


def _serve_children(words):
    """Give a program a server for the processes that it starts. Returns a command line: `words` in the
    program, and their own in those processes."""
    global is_on
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    if os.fork() == 0:
        ours.close()
        return _serve(theirs)
    theirs.close()
    _servers["command", os.environ.get("PYTHONHASHSEED")], is_on = (ours, None), True
    install()
    return words


if __name__ == "__main__":
    gc.disable()
    for name in PRELOADED[sys.argv[1]]:
        importlib.import_module(name)
    if sys.argv[1] == "command":
        importlib.import_module("node.features.finding").modules_named("feature", "export")
        sys.modules["tests.quick"].keep_workers_priority()
        sys.modules["tests.quick"].share_compiled_templates()
    gc.freeze()
    gc.enable()
    sys.orig_argv = _serve(socket.socket(fileno=os.dup(0)))
    while not is_on and STARTS_PROCESSES.intersection(sys.orig_argv[2:4]):
        sys.orig_argv = _serve_children(sys.orig_argv)
    few_partitions.install()
    option, program, *sys.argv[1:] = (word for word in sys.orig_argv[1:] if word not in ("-s", "-P"))
    if option == "-c":
        exec(program, {"__name__": "__main__"})
    else:
        sys.modules.pop(program, None)
        runpy.run_module(program, run_name="__main__", alter_sys=True)
