#!/usr/bin/env python3
"""Schedules tests by their recorded times, so that those that mostly wait run many at a time.

schedule.py config          prints nextest's overrides for the times in .config/test-times
schedule.py record FILE...  replaces those times with the ones that `time-test` has written to these files
"""

import math
import sys
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

RECORDED = Path(__file__).resolve().parent.parent / ".config/test-times"
# `test-threads` in .config/nextest.toml. The times were recorded on two cores.
SLOTS, CORES = 12, 2
# A shorter test is not recorded, and takes the default number of slots.
MIN_SECONDS = 2.0


class Times(NamedTuple):
    binary: str
    name: str
    wall: float
    cpu: float

    def slots(self) -> int:
        """Its share of the machine. At most a half, because a test that needs more says so in nextest.toml."""
        return min(max(math.ceil(self.cpu / self.wall * SLOTS / CORES), 1), SLOTS // 2)

    def priority(self) -> int:
        """Equal shares run together, and the longest of them first."""
        return self.slots() * 10 + min(round(math.log2(self.wall)), 9)


def config() -> None:
    groups: dict[tuple[int, int], list[str]] = defaultdict(list)
    for line in RECORDED.read_text().splitlines()[1:]:
        wall, cpu, binary, name = line.split()
        test = Times(binary, name, float(wall), float(cpu))
        groups[test.slots(), test.priority()].append(f"(binary_id(={binary}) & test(={name}))")
    for (slots, priority), tests in groups.items():
        print(f"[[profile.default.overrides]]\nfilter = '{' | '.join(tests)}'")
        print(f"threads-required = {slots}\npriority = {priority}")
    print(f"[[profile.default.overrides]]\nfilter = 'all()'\nthreads-required = {SLOTS // 4}")


def record(files: list[str]) -> None:
    rows = (line.split() for file in files for line in Path(file).read_text().splitlines())
    tests = sorted(Times(binary, name, float(wall), float(user) + float(system)) for wall, user, system, binary, name in rows)
    lines = [f"{test.wall:.1f} {test.cpu:.1f} {test.binary} {test.name}\n" for test in tests if test.wall >= MIN_SECONDS]
    RECORDED.write_text("# Wall and CPU seconds, from `make record-times`.\n" + "".join(lines))


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["config"]:
            config()
        case ["record", *rest]:
            record(rest)
        case _:
            sys.exit(__doc__)
