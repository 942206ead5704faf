"""Throwaway machines: a root directory and a network of their own. Nothing that they install reaches the host."""

import contextlib
import os
import re
import signal
import subprocess
import tempfile
import time
import unittest
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
BINARY = Path(os.environ["BINARY"]).resolve()
DIST = Path(os.environ["DIST"]).resolve()
NOBODY = "65534:65534"
PATIENCE = 120

Word = str | Path


def run(*command: Word, cwd: Path = CHECKOUT, timeout: float | None = 600) -> str:
    """Runs a command that must succeed, and returns its output."""
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=timeout, check=False)
    if done.returncode != 0:
        raise AssertionError(f"{command} exited with status {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


def artifact(suffix: str) -> Path:
    """The artifact of the latest `make dist`."""
    (name,) = [name for name in (DIST / "SHA256SUMS").read_text().split() if name.endswith(suffix)]
    return DIST / name


def wait_for(condition: Callable[[], bool], describe: Callable[[], str]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out: {describe()}")
        time.sleep(0.2)


class MachineTest(unittest.TestCase):
    """A test with an empty root directory, `self.root`, and a network that has only a loopback interface."""

    def setUp(self) -> None:
        if os.getpid() != 1:
            raise RuntimeError("these tests mount file systems: run them in namespaces, with `make dist-test`")
        self.scratch = Path(tempfile.mkdtemp())
        self.addCleanup(self.scratch.rmdir)
        run("mount", "-t", "tmpfs", "scratch", self.scratch)
        self.addCleanup(run, "umount", "--lazy", self.scratch)
        self.root = self.scratch / "root"
        self.root.mkdir()
        network = self.scratch / "network"
        network.touch()
        run("unshare", f"--net={network}", "ip", "link", "set", "lo", "up")
        self.in_network: list[Word] = ["nsenter", f"--net={network}"]
        self.environment = ["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]

    def path(self, inside: Word) -> Path:
        """The host's path of a file on the machine."""
        return self.root / Path(inside).relative_to("/")

    def copy_host(self) -> None:
        """Makes the root a copy-on-write view of the host, without the checkout, the build and the caches."""
        upper, work = self.scratch / "upper", self.scratch / "work"
        upper.mkdir()
        work.mkdir()
        run("mount", "-t", "overlay", "-o", f"lowerdir=/,upperdir={upper},workdir={work}", "overlay", self.root)
        for hidden in [CHECKOUT, Path(os.environ["CARGO_TARGET_DIR"]).resolve(), Path.home(), Path("/run")]:
            if self.path(hidden).exists():
                run("mount", "-t", "tmpfs", "-o", "mode=755", "hidden", self.path(hidden))
        self.mount_runtime()

    def mount_runtime(self) -> None:
        run("mount", "-t", "proc", "proc", self.path("/proc"))
        run("mount", "-t", "tmpfs", "tmp", self.path("/tmp"))
        run("mount", "-t", "tmpfs", "-o", "mode=755", "dev", self.path("/dev"))
        for device in ["/dev/null", "/dev/urandom"]:
            self.path(device).touch()
            run("mount", "--bind", device, self.path(device))

    def command(self, user: str, words: Sequence[Word]) -> list[Word]:
        chroot = run("sh", "-c", "PATH=$PATH:/usr/sbin command -v chroot")
        return [*self.in_network, "env", "-i", *self.environment, chroot, f"--userspec={user}", self.root, *words]

    def inside(self, *words: Word, user: str = "0:0") -> str:
        return run(*self.command(user, words))

    def redis(self, port: int, *words: str) -> str:
        return run(*self.in_network, "redis-cli", "-p", str(port), *words)

    @contextlib.contextmanager
    def running(self, user: str, words: Sequence[Word], ready: str) -> Iterator["subprocess.Popen[bytes]"]:
        """Runs a server, from when its output matches `ready`. It must then stop gracefully."""
        log = self.scratch / "server.log"
        with log.open("w") as output:
            server = subprocess.Popen(self.command(user, words), stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        try:
            wait_for(lambda: server.poll() is not None or bool(re.search(ready, log.read_text())), log.read_text)
            self.assertIsNone(server.poll(), log.read_text())
            yield server
            server.send_signal(signal.SIGTERM)
            self.assertEqual(server.wait(PATIENCE), 0, log.read_text())
        finally:
            server.kill()
            server.wait()

    def assert_runs_demo(self, *program: Word, user: str = NOBODY) -> None:
        """A write to one node of `raft-proxy demo` is read from another."""
        self.assertEqual(self.inside(*program, "--version", user=user), run(BINARY, "--version"))
        with self.running(user, [*program, "demo"], ready="Ctrl-C"):
            # On a slow machine, an election may reject a command.
            wait_for(lambda: self.redis(6400, "SET", "greeting", "hello") == "OK", lambda: "SET")
            wait_for(lambda: self.redis(6402, "GET", "greeting") == "hello", lambda: "GET")
