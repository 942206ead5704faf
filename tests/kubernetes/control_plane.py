"""A real etcd, kube-apiserver and kube-controller-manager on loopback."""

import http.client
import json
import secrets
import ssl
import subprocess
from pathlib import Path
from typing import Any

from sandbox import run, wait_for

Json = dict[str, Any]

NODES = ["machine-0", "machine-1", "machine-2"]
ZONE = "topology.kubernetes.io/zone"
_CONTROLLERS = "statefulset,endpointslice,disruption,serviceaccount,garbagecollector,pvc-protection"


class NotFoundError(Exception):
    pass


class ControlPlane:
    def __init__(self, directory: Path) -> None:
        self._directory, self._token = directory, secrets.token_hex(16)
        self._processes: list[subprocess.Popen[bytes]] = []
        self._certificate, key, config = directory / "server.crt", directory / "server.key", directory / "kubeconfig"
        subject = ["-subj", "/CN=apiserver", "-addext", "subjectAltName=IP:127.0.0.1"]
        run(
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            *subject,
            "-keyout",
            key,
            "-out",
            self._certificate,
        )
        (directory / "tokens").write_text(f"{self._token},admin,1,system:masters\n")
        server = {"server": "https://127.0.0.1:6443", "certificate-authority": str(self._certificate)}
        settings = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": self._token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        config.touch(0o600)
        config.write_text(json.dumps(settings))
        self._env = {"KUBECONFIG": str(config), "HOME": str(directory)}

        self._start("etcd", f"--data-dir={directory}/etcd")
        self._start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            # The default from Kubernetes 1.35.
            "--feature-gates=PodTopologyLabelsAdmission=true",
            "--service-cluster-ip-range=10.96.0.0/16",
            f"--tls-cert-file={self._certificate}",
            f"--tls-private-key-file={key}",
            f"--token-auth-file={directory}/tokens",
            "--service-account-issuer=test",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
        )
        wait_for("the API server", self._is_ready)
        flags = [f"--kubeconfig={config}", f"--controllers={_CONTROLLERS}", "--leader-elect=false", "--secure-port=0"]
        self._start("kube-controller-manager", *flags)
        for node in NODES:
            self.call("POST", "/api/v1/nodes", {"metadata": {"name": node, "labels": {ZONE: f"zone-of-{node}"}}})

    def _start(self, *command: str) -> None:
        with (self._directory / f"{command[0]}.log").open("wb") as log:
            self._processes.append(subprocess.Popen(command, stdout=log, stderr=log))

    def _is_ready(self) -> bool:
        try:
            return self.request("GET", "/readyz")[0] == 200
        except OSError:
            return False

    def close(self) -> None:
        for process in reversed(self._processes):
            process.kill()
            process.wait()

    def request(self, method: str, path: str, body: Json | None = None) -> tuple[int, bytes]:
        context = ssl.create_default_context(cafile=self._certificate)
        connection = http.client.HTTPSConnection("127.0.0.1", 6443, timeout=60, context=context)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": kind}
        try:
            connection.request(method, path, json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def call(self, method: str, path: str, body: Json | None = None) -> Json:
        status, answer = self.request(method, path, body)
        if status == 404:
            raise NotFoundError(path)
        if status >= 300:
            raise RuntimeError(f"{method} {path}: {status} {answer!r}")
        return dict(json.loads(answer))

    def tool(self, *command: str | Path) -> str:
        """Runs helm or kubectl."""
        return run(*command, env=self._env)
