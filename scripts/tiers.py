#!/usr/bin/env python3
"""Selects tests by tier. A tier is a make target, named in `#[ignore = "make TARGET: reason"]`; the default is `test`.

tiers.py run TIER[,TIER] [ARGUMENT...]   runs these tiers on optimized servers; the arguments go to `cargo nextest run`
tiers.py run-optimized ...               the same with optimized tests, for long runs whose clients must keep up
tiers.py check LOG...                    verifies that these runs together passed each test of `make test-all` once
"""

import argparse
import json
import os
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

SCRIPTS = Path(__file__).resolve().parent

# Small test targets whose time goes into the libraries or the simulator, which are optimized anyway.
ALWAYS_OPTIMIZED = {"script::lua", "sim::seeds", "fuzz::seeds", "custom-storage::conformance"}
PROGRAMS = ["raft-proxy", "raft-proxy-redb", "kiwi-stand-in", "counted-proxy"]

# Options of `cargo nextest run` that `cargo nextest list` rejects.
RUN_OPTIONS = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
RUN_OPTIONS.add_argument("--no-capture", "--nocapture", "--no-run", "--fail-fast", "--no-fail-fast", action="store_true")
RUN_OPTIONS.add_argument("--test-threads", "-j", "--max-fail", "--retries", "--stress-count", "--stress-duration")
RUN_OPTIONS.add_argument("--success-output", "--failure-output", "--status-level", "--final-status-level", "--no-tests")


class Test(NamedTuple):
    binary: str
    name: str
    tier: str
    needs_root: bool


def output(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def ignore_reasons(binary: str, names: list[str]) -> dict[str, str]:
    """A test binary prints a reason only when it is asked to run the ignored test."""
    printed = output(binary, "--exact", *names) if names else ""
    reasons = dict(re.findall(r"^test (\S+) .*?ignored, (.*)$", printed, re.MULTILINE))
    return {name: reasons.get(name, "") for name in names}


def list_tests(filters: Sequence[str] = ("--run-ignored=all",)) -> Iterator[Test]:
    targets = re.findall(r"^([a-z0-9-]+):", (SCRIPTS.parent / "Makefile").read_text(), re.MULTILINE)
    labels = {"manual", *(f"make {target}" for target in targets if target != "test")}
    listing = json.loads(output("cargo", "nextest", "list", "--locked", "--workspace", "-Tjson", *filters))
    for binary, suite in listing["rust-suites"].items():
        cases = {name: case for name, case in suite["testcases"].items() if case["filter-match"]["status"] == "matches"}
        reasons = ignore_reasons(suite["binary-path"], [name for name in cases if cases[name]["ignored"]])
        for name in cases:
            label, _, reason = reasons.get(name, "make test").partition(": ")
            if name in reasons and label not in labels:
                sys.exit(f'{binary} {name} is in no tier: write #[ignore = "make TARGET: reason"]')
            yield Test(binary, name, label.removeprefix("make "), "needs root" in reason)


def is_privileged() -> bool:
    probes = (["unshare", flag, "--mount", "true"] for flag in ["--net", "--map-root-user"])
    return all(subprocess.run(probe, stderr=subprocess.DEVNULL, check=False).returncode == 0 for probe in probes)


def select(tests: list[Test], tiers: list[str]) -> list[Test]:
    """The tests of these tiers that this machine can run."""
    selected = [test for test in tests if test.tier in tiers]
    unprivileged = [test for test in selected if not test.needs_root]
    if selected == unprivileged or is_privileged():
        return selected
    if os.environ.get("CI"):
        sys.exit("Cannot create namespaces, which is an error where CI is set.")
    print(f"Cannot create namespaces: {len(selected) - len(unprivileged)} tests need root and are skipped.", flush=True)
    return unprivileged


def targets(tests: list[Test]) -> list[str]:
    # tests/features/Cargo.toml explains this package.
    options = {"--package=features"}
    for package, _, target in (test.binary.partition("::") for test in tests):
        options |= {f"--package={package}", f"--test={target}" if target else "--lib"}
    return sorted(options)


def run(tiers: list[str], arguments: list[str], optimizes_all: bool) -> None:
    """Optimizing is slow, so the tests themselves are usually those that `make test` has built."""
    filters = RUN_OPTIONS.parse_known_args(arguments)[1]
    # An explicit `--run-ignored` reaches every tier.
    if any(argument.startswith("--run-ignored") for argument in arguments):
        selected = list(list_tests(filters))
    else:
        scope = "--run-ignored=all" if "test" in tiers else "--run-ignored=only"
        tests = list(list_tests([scope, *filters]))
        selected = select(tests, tiers)
        skips = [word for test in set(tests) - set(selected) for word in ("--skip", test.name)]
        arguments = [scope, *arguments, *([] if "--" in arguments else ["--"]), *skips]
    if not selected:
        sys.exit("No test matches.")
    environment = dict(os.environ)
    if any(test.binary.startswith("tests::") for test in selected):
        programs = [f"--bin={program}" for program in PROGRAMS]
        subprocess.run([SCRIPTS / "optimized", "cargo", "build", "--locked", "--workspace", *programs], check=True)
        environment["BIN_DIR"] = f"{os.environ.get('CARGO_TARGET_DIR', SCRIPTS.parent / 'target')}/optimized/debug"
    failed = False
    for is_optimized in [False, True]:
        if tests := [test for test in selected if (optimizes_all or test.binary in ALWAYS_OPTIMIZED) == is_optimized]:
            command = [SCRIPTS / "optimized"] * is_optimized + [SCRIPTS / "run-tests"]
            failed |= subprocess.run([*command, *targets(tests), *arguments], env=environment, check=False).returncode != 0
    sys.exit(failed)


def check(logs: list[str]) -> None:
    tests = list(list_tests())
    expected = Counter((test.binary, test.name) for test in select(tests, ["test", "test-all"]))
    text = "\n".join(Path(log).read_text(errors="replace") for log in logs)
    passed = Counter(re.findall(r"^ +(?:PASS|LEAK) \[.* (\S+) (\S+)$", text, re.MULTILINE))
    problems = [f"did not pass: {binary} {name}" for binary, name in expected - passed]
    problems += [f"ran twice, or outside its tier: {binary} {name}" for binary, name in passed - expected]
    if problems:
        sys.exit("\n".join(problems))
    for tier, count in Counter(test.tier for test in tests).most_common():
        print(f"{count:5} tests in the tier {tier}")
    print(f"{passed.total()} passed, 0 failed, {len(tests) - passed.total()} skipped")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["run" | "run-optimized" as how, names, *rest]:
            run(names.split(","), rest, how == "run-optimized")
        case ["check", *rest]:
            check(rest)
        case _:
            sys.exit(__doc__)
