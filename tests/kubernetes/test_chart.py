"""Installs the chart against a real API server, and runs its pods."""

import os
import shlex
import socket
import ssl
import sys
import tempfile
import time
import unittest
from pathlib import Path

from control_plane import ControlPlane
from release import CHART, NAME, Release, Writer
from sandbox import KIWI_IMAGE, PROXY_IMAGE, redis, run, wait_for

KIWI = ["kiwi.enabled=true", f"kiwi.image.repository={KIWI_IMAGE}", "kiwi.image.tag=test"]


class Rendering(unittest.TestCase):
    def test_the_chart_passes_lint(self) -> None:
        for values in ([], [*KIWI, "tls.enabled=true", "priorityClassName=high", "podLabels.team=data"]):
            run("helm", "lint", "--strict", CHART, "--set", ",".join([f"image.repository={PROXY_IMAGE}", *values]))

    def test_the_chart_has_the_version_of_the_binary(self) -> None:
        version = run(os.environ["RAFT_PROXY_BIN"], "--version").split()[1]
        rendered = run("helm", "template", CHART, "--set", f"image.repository={PROXY_IMAGE}")
        self.assertIn(f'image: "{PROXY_IMAGE}:{version}"', rendered)

    def test_secret_options_stay_out_of_the_config_map(self) -> None:
        values = f"image.repository={PROXY_IMAGE},config.source.password=hush,config.backup.s3_secret_access_key=hush"
        rendered = run("helm", "template", CHART, "--set", values)
        self.assertNotIn("hush", rendered)
        self.assertIn('"RAFT_PROXY_BACKUP_S3_SECRET_ACCESS_KEY":"aHVzaA=="', rendered)

    def test_zones_are_used_on_request(self) -> None:
        for value, count in [("false", 0), ("true", 2)]:
            rendered = run("helm", "template", CHART, "--set", f"image.repository={PROXY_IMAGE},zoneAware={value}")
            self.assertEqual(rendered.count("topology.kubernetes.io/zone"), count)

    def test_bad_values_are_explained(self) -> None:
        for value, message in [
            ("image.repository=", "image.repository must be set"),
            ("kiwi.enabled=true", "kiwi.image.repository and kiwi.image.tag"),
            ("replicaCount=0", "replicaCount"),
            ("replicas=5", "replicas"),
            ("shardOf=db", "give all shards one auth.existingSecret"),
            ("shardOf=db,auth.existingSecret=own,tls.enabled=true", "tls.existingSecret from one CA"),
            ("config.cluster.size=5", "config.cluster.size is set by the chart"),
            ("config.listen.password=x", "use auth.existingSecret"),
            (",".join([*KIWI, "kiwi.config.binding=0.0.0.0"]), "kiwi.config.binding is set by the chart"),
            (",".join([*KIWI, "config.storage.password=a#b"]), "Kiwi's password cannot contain"),
        ]:
            with self.subTest(value), self.assertRaises(RuntimeError) as refusal:
                run("helm", "template", CHART, "--set", f"image.repository={PROXY_IMAGE},{value}")
            self.assertIn(message, str(refusal.exception).partition(" failed: ")[2])


class Installed(unittest.TestCase):
    api: ControlPlane

    @classmethod
    def setUpClass(cls) -> None:
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        cls.api = ControlPlane(Path(directory.name))
        cls.addClassCleanup(cls.api.close)

    def prepare(self, namespace: str) -> Release:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory, self.has_passed = Path(directory.name), False
        self.release = Release(self.api, namespace, self.directory)
        self.addCleanup(self.show_logs_of_a_failure)
        self.addCleanup(self.release.kubelet.close)
        return self.release

    def show_logs_of_a_failure(self) -> None:
        if not self.has_passed:
            print(*self.release.kubelet.incidents, sep="\n", file=sys.stderr)
            for log in sorted(self.directory.glob("*.log")):
                print(f"--- {log.name}", *log.read_text().splitlines()[-40:], sep="\n", file=sys.stderr)

    def start_writer(self) -> Writer:
        writer = Writer(self.release)
        self.addCleanup(writer.stop)
        wait_for("a write", lambda: writer.keys)
        return writer

    def finish(self, writer: Writer) -> None:
        """Checks that every pod has every acknowledged write, and that no container has crashed."""
        writer.stop()
        for address in self.release.ready():
            self.assertEqual(self.release.ask(address, "EXISTS", *writer.keys), str(len(writer.keys)))
        self.assertEqual(self.release.kubelet.incidents, [])
        self.has_passed = True

    def scale_up_down_and_up(self) -> dict[str, int]:
        release, pods = self.release, self.release.kubelet.pods
        three, uids = release.settle(3), {name: pod.uid for name, pod in pods.items()}
        release.upgrade("replicaCount=5")
        first, volume = release.settle(5), pods[f"{NAME}-4"].volumes["data"]
        with self.assertRaisesRegex(RuntimeError, "from 5 to 2 would lose the majority"):
            release.upgrade("replicaCount=2")
        release.upgrade("replicaCount=3")
        self.assertEqual(release.settle(3), three)
        self.assertTrue((volume / "node/identity").exists())
        release.upgrade("replicaCount=5")
        second = release.settle(5)
        self.assertEqual(pods[f"{NAME}-4"].volumes["data"], volume)
        self.assertEqual(set(first.values()) & set(second.values()), set(three.values()))
        self.assertEqual({name: pods[name].uid for name in uids}, uids, "scaling restarts no pod")
        return second

    def lose_volume(self, ordinal: int, ids: dict[str, int]) -> None:
        release, name = self.release, f"{NAME}-{ordinal}"
        old = release.kubelet.pods[name]
        release.kubectl("delete", "pvc", f"data-{name}", "--wait=false")
        release.kubectl("delete", "pod", name)
        wait_for("a new pod", lambda: release.kubelet.pods[name] is not old)
        now = release.settle(len(ids))
        self.assertNotEqual(release.kubelet.pods[name].volumes["data"], old.volumes["data"])
        self.assertEqual([pod for pod in ids if now[pod] != ids[pod]], [name])

    def run_command_of(self, notes: str) -> None:
        command = shlex.split(next(line for line in notes.splitlines() if " exec " in line).partition(" -- ")[2])
        done = self.release.kubelet.pods[f"{NAME}-0"].containers["raft-proxy"].execute(command)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn(f"{NAME}-2.", done.stdout)

    def test_each_pod_takes_the_zone_of_its_machine(self) -> None:
        release = self.prepare("zones")
        release.install("zoneAware=true", "config.cluster.leader_zone=zone-of-machine-2")
        release.password = release.kubelet.secret(f"{NAME}-auth")["password"]
        ids, writer = release.settle(3), self.start_writer()
        address = release.ready()[0]
        expected = {ids[f"{NAME}-{ordinal}"]: f"zone-of-machine-{ordinal}" for ordinal in range(3)}
        wait_for("the zones", lambda: {one["id"]: one["zone"] for one in release.members(address)} == expected)
        preferred = ids[f"{NAME}-2"]
        wait_for("the leader", lambda: all(one["node"]["leader"] == preferred for one in release.members(address)))
        self.finish(writer)

    def test_embedded_engine(self) -> None:
        release = self.prepare("embedded")
        notes = release.install("config.limits.max_clients=2000", "config.log.max_file_bytes=20000000")
        release.password = release.kubelet.secret(f"{NAME}-auth")["password"]
        release.settle(3)
        self.run_command_of(notes)
        address = release.ready()[0]
        self.assertIn("NOAUTH", redis(address, 6400, "", "SET", "k", "v"))
        self.assertEqual(release.ask(address, "CONFIG", "GET", "maxclients").split(), ["maxclients", "2000"])
        writer = self.start_writer()
        ids = self.scale_up_down_and_up()

        # A rolling restart, in which one pod stays away for several times `remove_dead_after`.
        before = {pod.uid for pod in release.kubelet.pods.values()}
        release.kubelet.unschedulable.add(f"{NAME}-4")
        release.upgrade("config.limits.max_clients=3000")
        wait_for("the first pod to stop", lambda: not release.kubelet.pods[f"{NAME}-4"].containers["raft-proxy"].runs())
        time.sleep(10)
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": f"{NAME}-0"}}
        evict = f"{release.kubelet.core}/pods/{NAME}-0/eviction?dryRun=All"
        self.assertEqual(self.api.request("POST", evict, eviction)[0], 429)
        release.kubelet.unschedulable.clear()
        self.assertEqual(release.settle(5), ids)
        self.assertFalse(before & {pod.uid for pod in release.kubelet.pods.values()})
        wait_for("the budget to allow an eviction", lambda: self.api.request("POST", evict, eviction)[0] == 201)

        self.lose_volume(0, ids)

        # All pods stop, and return with other addresses and secrets.
        writer.stop()
        ids = release.settle(5)
        self.api.tool("helm", "uninstall", "db", "--namespace", release.namespace)
        wait_for("the pods to stop", lambda: not release.kubectl("get", "pods", "--output=name"))
        release.install("replicaCount=5")
        release.password = release.kubelet.secret(f"{NAME}-auth")["password"]
        self.assertEqual(release.settle(5), ids)
        self.finish(writer)

    def restart_all(self, *values: str) -> None:
        release = self.release
        before = {pod.uid for pod in release.kubelet.pods.values()}
        release.upgrade(*values)
        release.kubectl("delete", "pods", "--all")
        wait_for("new pods", lambda: not before & {pod.uid for pod in release.kubelet.pods.values()})

    def execute(self, *args: str) -> None:
        pods = self.release.kubelet.pods
        wait_for("the container", lambda: [one for one in pods[f"{NAME}-0"].containers.values() if one.runs()])
        done = pods[f"{NAME}-0"].containers["raft-proxy"].execute(["/usr/bin/raft-proxy", *args])
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_unsafe_rollouts_and_maintenance(self) -> None:
        release = self.prepare("maintenance")
        release.kubectl("create", "serviceaccount", "backups")
        release.install("ipv6=true", "serviceAccountName=backups", "config.source.password=hush")
        release.password = release.kubelet.secret(f"{NAME}-auth")["password"]
        release.settle(3)
        self.assertIn("(secret)", release.ask(release.ready()[0], "CONFIG", "GET", "source.password"))
        writer = self.start_writer()
        writer.stop()
        self.execute("backup", "/var/lib/raft-proxy/backup")
        backup = (release.kubelet.pods[f"{NAME}-0"].volumes["data"] / "backup").read_bytes()
        with self.assertRaisesRegex(RuntimeError, "use two upgrades"):
            release.upgrade("replicaCount=2", "image.tag=other")
        release.kubelet.unschedulable.add(f"{NAME}-0")
        release.kubectl("delete", "pod", f"{NAME}-0")
        for change in ("image.tag=other", "replicaCount=2"):
            with self.assertRaisesRegex(RuntimeError, f"not ready: {NAME}-0"):
                release.upgrade(change)
        release.kubelet.unschedulable.clear()
        release.settle(3)

        release.kubectl("delete", "pvc", f"data-{NAME}-1", f"data-{NAME}-2", "--wait=false")
        self.restart_all("maintenance=true")
        self.execute("recover", "--unsafe")
        self.restart_all("maintenance=false")
        release.settle(3)
        self.assertEqual(release.ask(release.ready()[0], "DEL", *writer.keys), str(len(writer.keys)))

        release.kubectl("delete", "pvc", "--all", "--wait=false")
        self.restart_all("maintenance=true")
        self.execute("--version")
        (release.kubelet.pods[f"{NAME}-0"].volumes["data"] / "backup").write_bytes(backup)
        self.execute("restore", "/var/lib/raft-proxy/backup", "--cluster-size", "0")
        self.restart_all("maintenance=false")
        release.settle(3)
        self.finish(writer)

    def test_a_second_release_becomes_a_shard(self) -> None:
        release = self.prepare("shards")
        release.install("replicaCount=1")
        release.password = release.kubelet.secret(f"{NAME}-auth")["password"]
        release.settle(1)
        first = release.ready()[0]
        self.assertEqual(release.ask(first, "MSET", "a", "1", "b", "2"), "OK")
        values = f"--set=image.repository={PROXY_IMAGE},replicaCount=1,shardOf={NAME}"
        notes = self.api.tool("helm", "install", "second", CHART, "--namespace", "shards", values)
        endpoints = wait_for("the second release", lambda: release.kubelet.endpoints("second-kiwi-raft"))
        second = endpoints[0]["addresses"][0]
        for line in (line for line in notes.splitlines() if " ctl shard " in line):
            container = release.kubelet.pods["second-kiwi-raft-0"].containers["raft-proxy"]
            done = container.execute(shlex.split(line.partition(" -- ")[2]))
            self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual([release.ask(address, "DBSIZE") for address in (first, second)], ["1", "1"])
        self.has_passed = True

    def test_kiwi_with_tls_and_an_existing_secret(self) -> None:
        release = self.prepare("kiwi")
        release.password = os.urandom(16).hex()
        keys = [f"--from-literal=password={release.password}", f"--from-literal=cluster-secret={os.urandom(16).hex()}"]
        release.kubectl("create", "secret", "generic", "own", *keys)
        notes = release.install(*KIWI, "tls.enabled=true", "auth.existingSecret=own")
        authority = self.directory / "ca.crt"
        authority.write_text(release.kubelet.secret(f"{NAME}-tls")["ca.crt"])
        release.client_options = ["--tls", "--cacert", str(authority)]
        release.settle(3)
        self.run_command_of(notes)
        address = release.ready()[0]
        self.assertNotEqual(redis(address, 6400, release.password, "PING"), "PONG")
        self.assertIn("Connection refused", redis(address, 7379, "", "PING"))
        with socket.create_connection((address, 6400)) as plain:
            ssl.create_default_context(cafile=authority).wrap_socket(plain, server_hostname=f"{NAME}.kiwi.svc").close()
        with self.assertRaisesRegex(RuntimeError, "kiwi.enabled cannot change"):
            release.upgrade("kiwi.enabled=false")

        kiwi_password, writer = release.kubelet.secret(f"{NAME}-kiwi")["password"], self.start_writer()
        self.lose_volume(1, self.scale_up_down_and_up())
        writer.stop()
        for pod in release.kubelet.pods.values():
            local = ["ip", "netns", "exec", pod.network.name, "redis-cli", "-p", "7379"]
            self.assertIn("NOAUTH", run(*local, "GET", "k"))
            exists = [*local, "--no-auth-warning", "-a", kiwi_password, "EXISTS", *writer.keys]
            wait_for(f"every key on the Kiwi of {pod.name}", lambda: run(*exists).strip() == str(len(writer.keys)))  # noqa: B023
        self.finish(writer)
