"""An installed chart, as its operator and its clients see it."""

import json
import threading
from pathlib import Path

from control_plane import ControlPlane, Json
from kubelet import Kubelet
from sandbox import PROXY_IMAGE, ROOT, redis, wait_for

CHART = ROOT / "packaging/helm/kiwi-raft"
NAME = "db-kiwi-raft"


class Release:
    def __init__(self, api: ControlPlane, namespace: str, directory: Path) -> None:
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})
        self.api, self.namespace, self.kubelet = api, namespace, Kubelet(api, namespace, directory)
        self.password = ""
        self.client_options: list[str] = []

    def install(self, *values: str) -> str:
        return self._helm("install", f"image.repository={PROXY_IMAGE}", "config.raft.remove_dead_after=3s", *values)

    def upgrade(self, *values: str) -> str:
        return self._helm("upgrade", *values)

    def _helm(self, verb: str, *values: str) -> str:
        flags = [f"--set={value}" for value in values] + (["--reuse-values"] if verb == "upgrade" else [])
        return self.api.tool("helm", verb, "db", CHART, "--namespace", self.namespace, *flags)

    def kubectl(self, *args: str) -> str:
        return self.api.tool("kubectl", "--namespace", self.namespace, *args)

    def ready(self) -> list[str]:
        """The addresses behind the clients' Service."""
        return [end["addresses"][0] for end in self.kubelet.endpoints(NAME)]

    def ask(self, address: str, *args: str) -> str:
        return redis(address, 6400, self.password, *self.client_options, *args)

    def members(self, address: str) -> list[Json]:
        answer = self.ask(address, "RAFT.STATUS")
        return list(json.loads(answer)) if answer.startswith("[") else []

    def settle(self, size: int) -> dict[str, int]:
        """Waits until `size` pods are up to date and ready, and are the only members. Returns their node ids."""

        def look() -> dict[str, int] | None:
            found = self.api.call("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/{NAME}")
            counts = [found["status"].get(key) for key in ("replicas", "readyReplicas", "updatedReplicas")]
            is_observed = found["status"].get("observedGeneration") == found["metadata"]["generation"]
            if not is_observed or counts != [size] * 3 or len(ready := self.ready()) != size:
                return None
            views = [self.members(address) for address in ready]
            if not all(len(view) == size and all(one["voter"] and one["node"] for one in view) for view in views):
                return None
            return {member["raft"].split(".")[0]: member["id"] for member in views[0]}

        ids = wait_for(f"{size} ready voters", look)
        assert sorted(ids) == [f"{NAME}-{ordinal}" for ordinal in range(size)], ids
        return ids


class Writer:
    """Writes new keys through the Service, and remembers the acknowledged ones."""

    def __init__(self, release: Release) -> None:
        self._release, self._stopping = release, threading.Event()
        self._thread = threading.Thread(target=self._write)
        self.keys: list[str] = []
        self._thread.start()

    def _write(self) -> None:
        number = 0
        while not self._stopping.wait(0.3):
            number, ready = number + 1, self._release.ready()
            if ready and self._release.ask(ready[number % len(ready)], "SET", f"key{number}", "1") == "OK":
                self.keys.append(f"key{number}")

    def stop(self) -> None:
        self._stopping.set()
        self._thread.join()
