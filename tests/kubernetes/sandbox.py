"""Containers without a container engine: a network namespace per pod, and a bubblewrap root per process."""

import itertools
import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

ROOT = Path(__file__).resolve().parents[2]
PATIENCE = 180.0
PROXY_IMAGE, KIWI_IMAGE = "registry.test/raft-proxy", "registry.test/kiwi"

# Where each image has its program, and the variable that names the binary to put there.
_IMAGES = {PROXY_IMAGE: ("/usr/bin/raft-proxy", "RAFT_PROXY_BIN"), KIWI_IMAGE: ("/usr/local/bin/kiwi", "KIWI_BIN")}
_numbers = itertools.count(2)


def run(*command: str | Path, env: dict[str, str] | None = None) -> str:
    """Returns the output of a command that must succeed."""
    done = subprocess.run(
        command, env={**os.environ, **(env or {})}, check=False, capture_output=True, text=True, timeout=300
    )
    if done.returncode != 0:
        raise RuntimeError(f"{command} failed: {done.stdout}{done.stderr}")
    return done.stdout


def wait_for(what: str, look: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + PATIENCE
    while not (found := look()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting for {what}")
        time.sleep(0.5)
    return found


def redis(host: str, port: int, password: str, *args: str) -> str:
    """Returns what redis-cli prints, be it a reply or an error."""
    command = ["timeout", "20", "redis-cli", "-h", host, "-p", str(port), *args]
    env = {**os.environ, "REDISCLI_AUTH": password} if password else None
    done = subprocess.run(command, env=env, check=False, capture_output=True, text=True)
    return (done.stdout or done.stderr).strip()


class Network:
    """A namespace with its own loopback, and an address on the bridge that no other has had."""

    def __init__(self) -> None:
        number = next(_numbers)
        self.name, self.address = f"pod{number}", f"10.77.{number // 256}.{number % 256}"
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", self.name, "type", "veth", "peer", "name", "eth0", "netns", self.name)
        run("ip", "link", "set", self.name, "master", "pods", "up")
        run("ip", "-n", self.name, "address", "add", f"{self.address}/16", "dev", "eth0")
        for device in ("eth0", "lo"):
            run("ip", "-n", self.name, "link", "set", device, "up")

    def close(self) -> None:
        run("ip", "netns", "delete", self.name)


class Names:
    """A hosts file that plays the name server of all containers."""

    def __init__(self, directory: Path) -> None:
        self.hosts, self.switch = directory / "hosts", directory / "nsswitch.conf"
        self.hosts.touch()
        self.switch.write_text("hosts: files\n")

    def publish(self, addresses: dict[str, str]) -> None:
        # In place and at one length, because the file is mounted.
        with self.hosts.open("r+") as file:
            file.write("".join(f"{ip} {name}\n" for name, ip in sorted(addresses.items())).ljust(4000) + "\n")


@dataclass
class Container:
    """A process in a read-only root that holds only its program, that program's libraries, and its mounts."""

    image: str
    command: list[str]
    env: dict[str, str]
    # Source, target, and whether it is read-only.
    mounts: list[tuple[Path, str, bool]]
    network: Network
    names: Names
    log: Path
    user: int = 65532
    directory: str = "/"
    _process: "subprocess.Popen[bytes] | None" = field(default=None, init=False)
    _pid: int = field(default=0, init=False)

    def start(self) -> None:
        read, write = os.pipe()
        with self.log.open("ab") as log:
            command = [*self._enter(), "--info-fd", str(write), *self.command]
            self._process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, pass_fds=[write]
            )
        os.close(write)
        with os.fdopen(read) as info:
            self._pid = json.load(info)["child-pid"]

    def execute(self, command: list[str]) -> "subprocess.CompletedProcess[str]":
        """Runs another command in the same surroundings."""
        return subprocess.run([*self._enter(), *command], check=False, capture_output=True, text=True, timeout=120)

    def runs(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def stop(self, number: int = signal.SIGKILL, grace: float = 60) -> int | None:
        """Returns the exit status."""
        if self.runs():
            os.kill(self._pid, number)
        return self._process.wait(grace) if self._process else None

    def _enter(self) -> list[str]:
        path, variable = _IMAGES[self.image.split(":")[0]]
        binary = os.environ[variable]
        files = {path: binary, "/etc/hosts": str(self.names.hosts), "/etc/nsswitch.conf": str(self.names.switch)}
        files |= {library: library for library in re.findall(r"(/\S+) \(0x", run("ldd", binary))}
        command = ["ip", "netns", "exec", self.network.name, "bwrap", "--unshare-user", "--clearenv"]
        command += ["--uid", str(self.user), "--gid", str(self.user), "--cap-drop", "ALL", "--dev", "/dev"]
        for target, source in (files | {"/proc": "/proc"}).items():
            command += ["--ro-bind", source, target]
        for volume, target, is_read_only in self.mounts:
            command += ["--ro-bind" if is_read_only else "--bind", str(volume), target]
        for name, value in {"PATH": "/usr/bin", **self.env}.items():
            command += ["--setenv", name, value]
        return [*command, "--remount-ro", "/", "--chdir", self.directory]
