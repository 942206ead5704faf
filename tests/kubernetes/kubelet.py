"""Plays scheduler, kubelet and DNS for one namespace: runs the pods that the API server holds, as processes."""

import base64
import contextlib
import http.client
import itertools
import re
import shutil
import signal
import ssl
import threading
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from control_plane import NODES, ControlPlane, Json, NotFoundError
from sandbox import Container, Names, Network

_TICK = 0.5


class Kubelet:
    def __init__(self, api: ControlPlane, namespace: str, directory: Path) -> None:
        self.api, self.namespace, self.directory = api, namespace, directory
        self.core, self.names = f"/api/v1/namespaces/{namespace}", Names(directory)
        # The latest pod of each name.
        self.pods: dict[str, Pod] = {}
        # Pods with these names stay pending.
        self.unschedulable: set[str] = set()
        # Restarts, unclean exits, and errors of this class.
        self.incidents: list[str] = []
        self.closing = threading.Event()
        self._threads: list[threading.Thread] = []
        self._spawn(self._watch)

    def close(self) -> None:
        self.closing.set()
        for thread in self._threads:
            thread.join()

    def endpoints(self, service: str) -> list[Json]:
        """The endpoints of a Service that receive traffic."""
        path = f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices"
        slices = self.api.call("GET", f"{path}?labelSelector=kubernetes.io/service-name%3D{service}")["items"]
        return [end for part in slices for end in part.get("endpoints") or [] if end["conditions"].get("ready")]

    def secret(self, name: str) -> dict[str, str]:
        data = self.api.call("GET", f"{self.core}/secrets/{name}")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def _spawn(self, task: Callable[[], None]) -> None:
        def guarded() -> None:
            try:
                task()
            except Exception:  # noqa: BLE001 - The test fails on it.
                self.incidents.append(traceback.format_exc())

        thread = threading.Thread(target=guarded)
        thread.start()
        self._threads.append(thread)

    def _watch(self) -> None:
        started: set[str] = set()
        while not self.closing.wait(_TICK):
            addresses = {}
            for service in self.api.call("GET", f"{self.core}/services")["items"]:
                name = service["metadata"]["name"]
                for end in self.endpoints(name) if service["spec"]["clusterIP"] == "None" else []:
                    addresses[f"{end['hostname']}.{name}.{self.namespace}.svc.cluster.local"] = end["addresses"][0]
            self.names.publish(addresses)
            for manifest in self.api.call("GET", f"{self.core}/pods")["items"]:
                name, uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
                if uid not in started and name not in self.unschedulable:
                    started.add(uid)
                    self.pods[name] = Pod(self, manifest)
                    self._spawn(self.pods[name].live)


class Pod:
    def __init__(self, kubelet: Kubelet, manifest: Json) -> None:
        self._kubelet, self._api, self._spec = kubelet, kubelet.api, manifest["spec"]
        self.name, self.uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
        self._path, self._projected = f"{kubelet.core}/pods/{self.name}", dict[str, dict[str, str]]()
        node = {"kind": "Node", "name": NODES[int(self.name.rpartition("-")[2]) % len(NODES)]}
        self._api.call("POST", f"{self._path}/binding", {"metadata": {"name": self.name}, "target": node})
        labels = self._api.call("GET", self._path)["metadata"]["labels"]
        self._fields = {"metadata.name": self.name} | {f"metadata.labels['{key}']": labels[key] for key in labels}
        self.network = Network()
        self.volumes = {volume["name"]: self._source(volume) for volume in self._spec["volumes"]}
        # In the order in which they start.
        specs = [*self._spec.get("initContainers", []), *self._spec["containers"]]
        self.containers = {spec["name"]: self._container(spec) for spec in specs}

    def live(self) -> None:
        try:
            self._project()
            for container in self.containers.values():
                container.start()
            if self._supervise():
                self._terminate()
        finally:
            for container in self.containers.values():
                container.stop()
            self.network.close()

    def _supervise(self) -> bool:
        """Restarts containers and runs the probes. Returns whether it has ended because the pod is deleted."""
        spec, is_ready, has_started = self._spec["containers"][0], False, False
        failures = {kind: 0 for kind in ("readinessProbe", "livenessProbe") if kind in spec}
        self._report(is_ready)
        for turn in itertools.count():
            if self._kubelet.closing.wait(1):
                break
            if "deletionTimestamp" in self._api.call("GET", self._path)["metadata"]:
                return True
            # A mounted ConfigMap or Secret that is deleted keeps its files.
            with contextlib.suppress(NotFoundError):
                self._project()
            for name, container in self.containers.items():
                if not container.runs():
                    self._kubelet.incidents.append(f"{self.name}: {name} exited with {container.stop()}")
                    container.start()
            has_started = has_started or "startupProbe" not in spec or self._probe(spec, "startupProbe")
            for kind in (kind for kind in failures if has_started and turn % spec[kind]["periodSeconds"] == 0):
                failures[kind] = 0 if self._probe(spec, kind) else failures[kind] + 1
                has_failed = failures[kind] >= spec[kind]["failureThreshold"]
                if kind == "livenessProbe" and has_failed:
                    self.containers[spec["name"]].stop()
                if kind == "readinessProbe" and (has_failed if is_ready else failures[kind] == 0):
                    is_ready = not is_ready
                    self._report(is_ready)
        return False

    def _terminate(self) -> None:
        main = self._spec["containers"][0]
        time.sleep(main["lifecycle"]["preStop"]["sleep"]["seconds"])
        for name, container in reversed(self.containers.items()):
            status = container.stop(signal.SIGTERM, self._spec["terminationGracePeriodSeconds"])
            if status != 0 and name == main["name"]:
                self._kubelet.incidents.append(f"{self.name}: {name} stopped with {status}")
        self._api.call("DELETE", self._path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def _report(self, is_ready: bool) -> None:
        now, address = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), self.network.address
        conditions = [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}]
        status = {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "conditions": conditions}
        self._api.call("PATCH", f"{self._path}/status", {"status": status})

    def _probe(self, spec: Json, kind: str) -> bool:
        get, timeout = spec[kind]["httpGet"], spec[kind]["timeoutSeconds"]
        port = next(port["containerPort"] for port in spec["ports"] if port["name"] == get["port"])
        connection = http.client.HTTPConnection(self.network.address, port, timeout=timeout)
        if get["scheme"] == "HTTPS":
            # The kubelet does not verify certificates.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            connection = http.client.HTTPSConnection(self.network.address, port, timeout=timeout, context=context)
        try:
            connection.request("GET", get["path"])
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def _source(self, volume: Json) -> Path:
        path = self._kubelet.directory / f"{self.uid}-{volume['name']}"
        if claim := volume.get("persistentVolumeClaim"):
            found = self._api.call("GET", f"{self._kubelet.core}/persistentvolumeclaims/{claim['claimName']}")
            path = self._kubelet.directory / found["metadata"]["uid"]
        path.mkdir(exist_ok=True)
        return path

    def _project(self) -> None:
        """Writes ConfigMaps and Secrets as the kubelet does: into a new directory, to which `..data` is switched."""
        for volume in (volume for volume in self._spec["volumes"] if "persistentVolumeClaim" not in volume):
            if source := volume.get("configMap"):
                files = self._api.call("GET", f"{self._kubelet.core}/configmaps/{source['name']}")["data"]
            else:
                source = volume["secret"]
                files = self._kubelet.secret(source["secretName"])
            if self._projected.get(volume["name"]) == files:
                continue
            self._projected[volume["name"]], root = files, self.volumes[volume["name"]]
            old, new = (root / "..data").resolve(), root / f"..{time.monotonic_ns()}"
            new.mkdir()
            for name, text in files.items():
                (new / name).write_text(text)
                (new / name).chmod(source["defaultMode"])
                if not (root / name).is_symlink():
                    (root / name).symlink_to(f"..data/{name}")
            (root / "..data_tmp").symlink_to(new.name)
            (root / "..data_tmp").rename(root / "..data")
            if old.name != "..data":
                shutil.rmtree(old)

    def _container(self, spec: Json) -> Container:
        env: dict[str, str] = {}
        for variable in spec.get("env", []):
            source = variable.get("valueFrom", {})
            if reference := source.get("secretKeyRef"):
                secret = self._kubelet.secret(reference["name"])
                if reference["key"] in secret or not reference.get("optional"):
                    env[variable["name"]] = secret[reference["key"]]
            elif source:
                env[variable["name"]] = self._fields[source["fieldRef"]["fieldPath"]]
            else:
                env[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], variable["value"])
        mounts = []
        for mount in spec["volumeMounts"]:
            path = self.volumes[mount["name"]] / mount.get("subPath", "")
            path.mkdir(exist_ok=True)
            mounts.append((path, mount["mountPath"], mount.get("readOnly", False)))
        return Container(
            image=spec["image"],
            command=spec["command"] + spec.get("args", []),
            env=env,
            mounts=mounts,
            network=self.network,
            names=self._kubelet.names,
            log=self._kubelet.directory / f"{self.name}-{spec['name']}.log",
            user=self._spec["securityContext"]["runAsUser"],
            directory=spec.get("workingDir", "/"),
        )
