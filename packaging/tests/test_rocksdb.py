"""The choice of RocksDB by scripts/with-rocksdb, and its verification by proxy/build.rs. Needs no privileges."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
(REQUIRED,) = re.findall(r'"librocksdb-sys"\nversion = ".*\+(.*)"', (CHECKOUT / "Cargo.lock").read_text())


class RocksDb(unittest.TestCase):
    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.scratch = Path(scratch.name).resolve()
        self.matching, self.old = self.install(REQUIRED), self.install("7.8.3")

    def install(self, version: str) -> Path:
        """Returns the library directory of an installation with an empty library."""
        lib = self.scratch / version / "lib"
        (lib / "pkgconfig").mkdir(parents=True)
        (lib / f"librocksdb.so.{version}").touch()
        (lib / "librocksdb.so").symlink_to(f"librocksdb.so.{version}")
        (lib / "librocksdb.a").touch()
        package = f'libdir="{lib}"\nName: rocksdb\nDescription: RocksDB\nVersion: {version}\n'
        (lib / "pkgconfig/rocksdb.pc").write_text(package)
        return lib

    def call(self, *command: str | Path, **variables: str | Path) -> tuple[int, str]:
        env = {"PATH": os.environ["PATH"], "HOME": self.scratch, "PKG_CONFIG_LIBDIR": self.scratch, **variables}
        done = subprocess.run(command, cwd=CHECKOUT / "proxy", env=env, capture_output=True, text=True, check=False)
        return done.returncode, done.stderr + done.stdout

    def select(self, **variables: str | Path) -> tuple[int, str]:
        show = 'printf %s "${ROCKSDB_LIB_DIR-bundled}"'
        return self.call(CHECKOUT / "scripts/with-rocksdb", "sh", "-c", show, **variables)

    def test_an_installed_library_is_used_only_if_it_matches(self) -> None:
        self.assertEqual(self.select(), (0, "bundled"))
        self.assertEqual(self.select(PKG_CONFIG_PATH=self.matching / "pkgconfig"), (0, str(self.matching)))
        self.assertEqual(self.select(PKG_CONFIG_PATH=self.matching / "pkgconfig", ROCKSDB="bundled"), (0, "bundled"))
        status, output = self.select(PKG_CONFIG_PATH=self.old / "pkgconfig")
        self.assertEqual(status, 0)
        self.assertRegex(output, f"is 7.8.3, but raft-proxy needs {REQUIRED}.*\nbundled$")

    def test_auto_prefers_a_prebuilt_library_and_reports_the_fallback(self) -> None:
        installer = self.scratch / "bin/micromamba"
        installer.parent.mkdir()
        installer.write_text("#!/bin/sh\nexit 1\n")
        installer.chmod(0o755)
        auto = {"ROCKSDB": "auto", "HOME": str(self.scratch), "PATH": f"{installer.parent}:{os.environ['PATH']}"}
        self.assertEqual(self.select(**auto, PKG_CONFIG_PATH=self.matching / "pkgconfig"), (0, str(self.matching)))
        status, output = self.select(**auto)
        self.assertEqual(status, 0)
        self.assertRegex(output, "could not be installed from conda-forge: using the bundled one.*\nbundled$")
        cached = self.scratch / ".cache/kiwi-raft/rocksdb"
        cached.parent.mkdir(parents=True)
        cached.symlink_to(self.matching.parent)
        self.assertEqual(self.select(**auto), (0, str(self.matching)))

    def test_a_named_library_must_match(self) -> None:
        for directory in [self.matching, self.matching.parent]:
            self.assertEqual(self.select(ROCKSDB=directory), (0, str(self.matching)))
        mismatch = f"7.8.3, but raft-proxy needs {REQUIRED}"
        for directory, message in [(self.old, mismatch), (self.scratch, "there is no librocksdb.so")]:
            status, output = self.select(ROCKSDB=directory)
            self.assertEqual(status, 1)
            self.assertIn(message, output)

    def test_the_build_script_verifies_the_library(self) -> None:
        script = self.scratch / "build-script"
        subprocess.run(["rustc", "--edition=2024", "proxy/build.rs", "-o", script], cwd=CHECKOUT, check=True)
        mismatch = f"is RocksDB 7.8.3, but raft-proxy needs {REQUIRED}"
        cases: list[tuple[dict[str, str | Path], int, str]] = [
            ({"ROCKSDB_LIB_DIR": self.matching}, 0, f"-rpath,{self.matching}\n"),
            ({"ROCKSDB_LIB_DIR": self.old}, 1, mismatch),
            ({"ROCKSDB_LIB_DIR": self.old, "ROCKSDB_STATIC": "1"}, 1, mismatch),
            ({"ROCKSDB_LIB_DIR": self.scratch}, 1, "librocksdb.so does not exist"),
            ({"ROCKSDB_LIB_DIR": "lib"}, 1, "absolute path"),
        ]
        for variables, expected, message in cases:
            status, output = self.call(script, **variables)
            self.assertEqual(status, expected, output)
            self.assertIn(message, output)
        for status, output in [self.call(script), self.call(script, ROCKSDB_LIB_DIR=self.old, ROCKSDB_COMPILE="1")]:
            self.assertEqual(status, 0)
            self.assertNotIn("rpath", output)
