"""A machine's network, name, resolv.conf and hosts file, as Linux namespaces.

The namespaces have no names. They exist as long as a process is in them, so they cannot collide with those of
another run, and leave no file behind. Nothing connects them to the network of the machine itself.
"""

import ctypes
import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

CLONE_NEWNET = 0x40000000  # linux/sched.h
COMMAND_TIMEOUT_S = 120.0  # so that a hang fails the test
# Keeps the namespaces until its input ends, as it also does when the test is killed. Then it kills what still
# runs in their network, unless that is the test's own.
HOLD = """
[ /proc/$$/ns/net -ef /proc/$PPID/ns/net ] && exit
echo
read -r _
for process in /proc/[0-9]*; do
    id=${process#/proc/}
    [ $id != $$ ] && [ $process/ns/net -ef /proc/$$/ns/net ] && kill -9 $id
done
"""


class Namespace:
    def __init__(self, name, folder):
        self.name, self.folder = name, folder
        folder.mkdir(parents=True)
        self._processes = []
        self._holder = subprocess.Popen(
            ["unshare", "--net", "--uts", "--mount", "--propagation=private", "sh", "-c", HOLD],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            cwd=folder,
            process_group=0,
        )
        self.pid = self._holder.pid
        assert self._holder.stdout.readline(), "unshare failed"
        self.set_name_servers()
        self.set_hosts_file()
        self.shell(
            f"echo {name} > /proc/sys/kernel/hostname; ip link set lo up;"
            "mount --bind resolv.conf /etc/resolv.conf; mount --bind hosts /etc/hosts"
        )

    def set_name_servers(self, *addresses):
        (self.folder / "resolv.conf").write_text("".join(f"nameserver {address}\n" for address in addresses))

    def set_hosts_file(self, *lines):
        """Replace the hosts file by `localhost` and lines such as "127.0.1.1 a.test"."""
        (self.folder / "hosts").write_text("".join(f"{line}\n" for line in ("127.0.0.1 localhost", *lines)))

    def entering(self, words, cwd):
        """Return the command line that runs a program here."""
        enter = ("nsenter", f"--target={self.pid}", "--net", "--uts", "--mount")
        return [*enter, "env", f"--chdir={cwd or self.folder}", *map(str, words)]

    def run(self, *words, cwd=None, env=None, stdin=""):
        """Run a program, and return its `returncode`, `stdout` and `stderr`."""
        return subprocess.run(
            self.entering(words, cwd),
            input=stdin,
            env={**os.environ, **(env or {})},
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
        )

    def shell(self, script, stdin=""):
        """Run shell commands that must succeed, and return their output."""
        done = self.run("sh", "-ec", script, stdin=stdin)
        assert done.returncode == 0, f"{self.name}: {script}: {done.stderr}"
        return done.stdout

    def spawn(self, *words, log, cwd=None, env=None):
        """Start a program that appends its output to the file `log`. `close` ends it and its children."""
        with open(log, "ab") as output:
            process = subprocess.Popen(
                self.entering(words, cwd),
                env={**os.environ, **(env or {})},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=0,
            )
        self._processes.append(process)
        return process

    def enter(self):
        """Move the calling thread into this network for the rest of its life. It keeps the machine's
        resolv.conf, so it must use addresses."""
        with open(f"/proc/{self.pid}/ns/net") as network:
            if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), "setns failed")

    def call(self, function, *arguments, **keywords):
        """Call a function in a new thread in this network, and return its result."""
        with ThreadPoolExecutor(1, initializer=self.enter) as thread:
            return thread.submit(function, *arguments, **keywords).result()

    def close(self):
        for process in self._processes:
            kill_group(process)
        self._holder.communicate()


def kill_group(process):
    """Kill a process of `spawn` with its children. Once it is reaped, its id may belong to another."""
    if process.returncode is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
