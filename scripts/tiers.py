#!/usr/bin/env python3
"""Selects tests by tier. A tier is a make target, named in `#[ignore = "make TARGET: reason"]`; the default is `test`.

tiers.py run TIER[,TIER] [ARGUMENT...]   runs the tests of these tiers; the arguments go to `cargo nextest run`
tiers.py list TIER                       prints the names of a tier's tests
tiers.py check LOG...                    verifies that these runs together passed each test of `make test-all` once
"""

import json
import os
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

SCRIPTS = Path(__file__).resolve().parent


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


def all_tests() -> Iterator[Test]:
    targets = re.findall(r"^([a-z0-9-]+):", (SCRIPTS.parent / "Makefile").read_text(), re.MULTILINE)
    labels = {"manual", *(f"make {target}" for target in targets if target != "test")}
    listing = json.loads(output("cargo", "nextest", "list", "--locked", "--workspace", "--message-format=json"))
    for binary, suite in listing["rust-suites"].items():
        cases = suite["testcases"]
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


def run(tiers: list[str], arguments: list[str]) -> None:
    tests = list(all_tests())
    # An explicit `--run-ignored` reaches every tier.
    if not any(argument.startswith("--run-ignored") for argument in arguments):
        selected = set(select(tests, tiers))
        skipped = [test.name for test in tests if test.tier != "test" and test not in selected]
        separator = [] if "--" in arguments else ["--"]
        arguments = ["--run-ignored", "all" if "test" in tiers else "only", *arguments, *separator]
        arguments += [word for name in skipped for word in ("--skip", name)]
    os.execv(SCRIPTS / "run-tests", ["run-tests", "--workspace", *arguments])


def check(logs: list[str]) -> None:
    tests = list(all_tests())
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
        case ["run", names, *rest]:
            run(names.split(","), rest)
        case ["list", name]:
            print(*(test.name for test in all_tests() if test.tier == name), sep="\n")
        case ["check", *rest]:
            check(rest)
        case _:
            sys.exit(__doc__)
