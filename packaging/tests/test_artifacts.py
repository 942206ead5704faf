"""Every way to install raft-proxy gives a program that works without the checkout."""

import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

from machine import BINARY, CHECKOUT, DIST, NOBODY, PATIENCE, MachineTest, artifact, run, wait_for

CONFIG = "/etc/raft-proxy/cluster.conf"


class Checksums(MachineTest):
    def test_they_match_and_a_second_run_gives_the_same_bytes(self) -> None:
        self.assertEqual(run("sha256sum", "--check", "SHA256SUMS", cwd=DIST).count(": OK"), 4)
        again = self.scratch / "another directory"
        run("sh", "-c", 'umask 077 && exec "$@"', "-", "make", "dist", f"BINARY={BINARY}", f"DIST={again}")
        self.assertEqual((again / "SHA256SUMS").read_text(), (DIST / "SHA256SUMS").read_text())


class Tarball(MachineTest):
    def test_it_runs_in_place_and_from_usr_local(self) -> None:
        self.copy_host()
        tarball = artifact(".tar.gz")
        run("tar", "-xf", tarball, "-C", self.path("/opt"))
        self.assert_runs_demo(f"/opt/{tarball.name.removesuffix('.tar.gz')}/bin/raft-proxy")

        run("tar", "-xf", tarball, "-C", self.path("/usr/local"), "--strip-components=1", "--no-overwrite-dir")
        self.assertEqual(self.inside("raft-proxy", "--version", user=NOBODY), run(BINARY, "--version"))
        self.inside("systemd-sysusers")
        self.assertIn(":/var/lib/raft-proxy:", self.inside("getent", "passwd", "raft-proxy"))
        self.inside("systemd-analyze", "verify", "--man=no", "raft-proxy.service")
        notices = self.path("/usr/local/share/doc/raft-proxy/THIRD-PARTY-NOTICES").read_text()
        for component in ["openraft", "librocksdb-sys", "The LevelDB Authors"]:
            self.assertTrue(component in notices, component)


class Wheel(MachineTest):
    def test_pip_installs_and_removes_it(self) -> None:
        self.copy_host()
        environment = self.path("/opt/venv")
        run(sys.executable, "-m", "venv", environment)
        pip = [f"{environment}/bin/python", "-m", "pip"]
        run(*pip, "install", "--no-index", artifact(".whl"))
        self.assert_runs_demo("/opt/venv/bin/raft-proxy")
        run(*pip, "uninstall", "--yes", "raft-proxy")
        self.assertEqual([path for path in environment.rglob("*raft*") if path.is_file()], [])


class Image(MachineTest):
    def test_it_runs_unprivileged_on_a_read_only_root(self) -> None:
        layout, bundle = f"{self.scratch}/layout:image", self.scratch / "bundle"
        version = run(BINARY, "--version").split()[1]
        run("skopeo", "--insecure-policy", "copy", f"oci-archive:{artifact('.oci.tar')}:{version}", f"oci:{layout}")
        run("umoci", "unpack", "--image", layout, bundle)
        process = json.loads((bundle / "config.json").read_text())["process"]
        self.assertEqual(process["args"], ["/usr/bin/raft-proxy", "serve"])
        self.assertEqual((process["user"]["uid"], process["user"]["gid"]), (65532, 65532))
        self.environment, user = process["env"], "65532:65532"

        run("mount", "--bind", "-o", "ro", bundle / "rootfs", self.root)
        self.mount_runtime()
        self.assertEqual([path.name for path in self.path("/usr/bin").iterdir()], ["raft-proxy"])
        self.assertIn("BEGIN CERTIFICATE", self.path("/etc/ssl/certs/ca-certificates.crt").read_text())
        self.assert_runs_demo("/usr/bin/raft-proxy", user=user)

        # A container engine provides the hosts file, and a volume with the owner of the image's directory.
        (bundle / "rootfs/etc/hosts").write_text("127.0.0.1 node\n")
        data = self.path("/var/lib/raft-proxy")
        run("mount", "--bind", bundle / "rootfs/var/lib/raft-proxy", data)
        self.environment += ["RAFT_PROXY_NODE_DATA_DIR=/var/lib/raft-proxy", "RAFT_PROXY_CLUSTER_ENABLED=false"]
        with self.running(user, process["args"], ready="ready for clients"):
            self.assertEqual(self.redis(6400, "SET", "key", "value"), "OK")
            self.inside("raft-proxy", "status", "--addr", "node:6400", user=user)
        self.assertEqual((data / "identity").stat().st_uid, 65532)

    def test_it_is_also_a_docker_archive(self) -> None:
        source = f"docker-archive:{artifact('.oci.tar')}:raft-proxy:{run(BINARY, '--version').split()[1]}"
        run("skopeo", "--insecure-policy", "copy", source, f"dir:{self.scratch}/copy")
        self.assertEqual(json.loads(run("skopeo", "inspect", "--config", source))["config"]["User"], "65532:65532")


class DebianPackage(MachineTest):
    def setUp(self) -> None:
        super().setUp()
        self.copy_host()
        shutil.copy(artifact(".deb"), self.path("/tmp/package.deb"))
        self.install()

    def install(self) -> None:
        self.inside("dpkg", "--no-triggers", "--path-include=*", "--install", "/tmp/package.deb")

    def setting(self, name: str) -> list[list[str]]:
        """The values of a setting in the installed unit."""
        lines = self.path("/usr/lib/systemd/system/raft-proxy.service").read_text().splitlines()
        return [shlex.split(line.partition("=")[2]) for line in lines if line.startswith(f"{name}=")]

    def test_it_runs_the_demo_and_has_a_manual(self) -> None:
        self.assert_runs_demo("raft-proxy")
        self.assertEqual(self.inside("dpkg", "--verify", "raft-proxy"), "")
        self.assertIn("--node-data-dir", self.inside("env", "MANWIDTH=200", "man", "raft-proxy-serve"))
        completion = ". /usr/share/bash-completion/completions/raft-proxy && complete -p raft-proxy"
        self.assertIn("complete ", self.inside("bash", "-c", completion))
        self.inside("systemd-analyze", "verify", "raft-proxy.service")

    def test_the_commands_of_the_unit_work_and_a_purge_keeps_the_data(self) -> None:
        ((name,),), (start,), (check, _) = self.setting("User"), self.setting("ExecStart"), self.setting("ExecReload")
        user = f"{name}:{name}"
        self.assertEqual(self.inside("stat", "-c", "%U:%G %a", CONFIG), "root:raft-proxy 640")
        refused = subprocess.run(self.command(user, start), capture_output=True, text=True, check=False)
        self.assertEqual([[str(refused.returncode)]], self.setting("RestartPreventExitStatus"), refused.stderr)
        self.assertIn("placeholder", refused.stderr)

        edited = self.path(CONFIG).read_text().replace("10.0.0.", "127.0.0.")
        for sample in ["replace-me-with-a-password-of-your-own", "replace-me-with-32-random-letters"]:
            edited = edited.replace(sample, os.urandom(32).hex())
        self.path(CONFIG).write_text(edited)
        self.inside(*check, user=user)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(str(self.path("/run/notify")))
            manager.settimeout(PATIENCE)
            self.path("/run/notify").chmod(0o666)
            self.environment.append("NOTIFY_SOCKET=/run/notify")
            with self.running(user, start, ready="") as node:
                # The other two members are not running.
                self.assertIn(b"READY=1\n", manager.recv(256))
                self.install()
                self.assertEqual(self.path(CONFIG).read_text(), edited)
                node.send_signal(signal.SIGHUP)
                wait_for(lambda: "NOAUTH" in self.redis(6400, "PING"), lambda: "PING")
            self.environment.pop()

        data = sorted(self.path("/var/lib/raft-proxy").rglob("*"))
        self.assertTrue(data)
        self.inside("dpkg", "--no-triggers", "--purge", "raft-proxy")
        self.assertFalse(self.path("/usr/bin/raft-proxy").exists() or self.path(CONFIG).exists())
        self.assertEqual(sorted(self.path("/var/lib/raft-proxy").rglob("*")), data)


class FromSource(MachineTest):
    def test_make_install_and_uninstall(self) -> None:
        self.copy_host()
        place = [f"BINARY={BINARY}", f"DESTDIR={self.root}"]
        run("make", "install", *place)
        self.assert_runs_demo("raft-proxy")
        self.inside("systemd-analyze", "verify", "--man=no", "raft-proxy.service")

        place.append("PREFIX=/opt/my tools")
        prefix = self.path("/opt/my tools")
        (prefix / "bin").mkdir(parents=True)
        (prefix / "bin/other").touch()
        run("make", "install", *place)
        self.assertEqual(self.inside("/opt/my tools/bin/raft-proxy", "--version"), run(BINARY, "--version"))
        run("make", "uninstall", *place)
        self.assertEqual([path for path in prefix.rglob("*") if path.is_file()], [prefix / "bin/other"])

    def test_cargo_install_from_git(self) -> None:
        """Installs the last commit. `CARGO_INSTALL_FLAGS` can select a profile that is already compiled."""
        self.copy_host()
        source: list[str | Path] = ["--git", CHECKOUT.as_uri(), "--rev", run("git", "rev-parse", "HEAD")]
        # With the checkout's compiler flags, Cargo reuses the dependencies of `make dist`.
        flags = ["--config", str(CHECKOUT / ".cargo/config.toml")]
        flags += shlex.split(os.getenv("CARGO_INSTALL_FLAGS", "--profile dist"))
        root = self.path("/opt/cargo")
        install: list[str | Path] = ["cargo", "install", "--locked", *source, "--root", root, *flags, "raft-proxy"]
        run(CHECKOUT / "scripts/with-rocksdb", *install, cwd=self.scratch, timeout=None)
        # Cargo installs only the binary, which loads an installed RocksDB from where it is.
        for line in run("ldd", root / "bin/raft-proxy").splitlines():
            if "librocksdb" in line:
                directory = Path(line.partition(" => ")[2].rpartition(" (")[0]).parent
                self.path(directory).mkdir(parents=True, exist_ok=True)
                run("mount", "--bind", "-o", "ro", directory, self.path(directory))
        self.assert_runs_demo("/opt/cargo/bin/raft-proxy")
