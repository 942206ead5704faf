"""Runs the services of the Compose example, as Compose itself resolves them."""

import json
import os
import tempfile
import unittest
from pathlib import Path

from sandbox import KIWI_IMAGE, PROXY_IMAGE, ROOT, Container, Names, Network, redis, run, wait_for


class Example(unittest.TestCase):
    def test_each_sidecar_has_its_kiwi_on_loopback(self) -> None:
        password, temporary = os.urandom(16).hex(), tempfile.TemporaryDirectory()
        self.addCleanup(temporary.cleanup)
        directory, file = Path(temporary.name), ROOT / "examples/three-kiwi-nodes/compose.yaml"
        env = {"KIWI_IMAGE": KIWI_IMAGE, "RAFT_PROXY_IMAGE": PROXY_IMAGE, "CLIENT_PASSWORD": password}
        env |= {"CLUSTER_SECRET": os.urandom(16).hex(), "KIWI_PASSWORD": os.urandom(16).hex()}
        model = json.loads(run("docker-compose", "--file", file, "config", "--format", "json", env=env))

        names, services = Names(directory), model["services"]
        networks = {name: Network() for name, service in services.items() if "network_mode" not in service}
        aliases = {name: services[name]["networks"]["cluster"]["aliases"] for name in networks}
        names.publish({alias: networks[name].address for name in networks for alias in aliases[name]})
        containers = {}
        for name in services.keys() - networks.keys():
            service, mounts = services[name], []
            for volume in service["volumes"]:
                (directory / volume["source"]).mkdir()
                mounts.append((directory / volume["source"], volume["target"], False))
            for config in service.get("configs", []):
                (directory / f"{name}.conf").write_text(model["configs"][config["source"]]["content"])
                mounts.append((directory / f"{name}.conf", config["target"], True))
            network, log = networks[service["network_mode"].removeprefix("service:")], directory / f"{name}.log"
            variables = service.get("environment", {})
            containers[name] = Container(
                service["image"], service["entrypoint"], variables, mounts, network, names, log
            )
            containers[name].start()
            self.addCleanup(containers[name].stop)

        proxies = [containers[f"proxy{number}"] for number in (1, 2, 3)]
        health = services["proxy1"]["healthcheck"]["test"][1:]
        wait_for("healthy sidecars", lambda: all(proxy.execute(health).returncode == 0 for proxy in proxies))
        wait_for("a write", lambda: redis(proxies[0].network.address, 6400, password, "SET", "k", "v") == "OK")
        local = [["ip", "netns", "exec", proxy.network.name, "redis-cli", "-p", "7379"] for proxy in proxies]
        get = ["--no-auth-warning", "-a", env["KIWI_PASSWORD"], "GET", "k"]
        wait_for("the value on every Kiwi", lambda: all(run(*cli, *get).strip() == "v" for cli in local))
        self.assertIn("NOAUTH", run(*local[0], "GET", "k"))
        run("ip", "netns", "exec", proxies[0].network.name, *services["kiwi1"]["healthcheck"]["test"][1:])
        for proxy in proxies:
            self.assertEqual(proxy.env["RAFT_PROXY_STORAGE_ADDRESS"], "127.0.0.1:7379")
            self.assertIn("Connection refused", redis(proxy.network.address, 7379, "", "PING"))
