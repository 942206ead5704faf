"""Celery with a result backend: tasks are sent to one node, and done by workers on the others.

As a worker, this file is what `celery --app` is given. With `lose` behind the ports, the last node is lost once it has
said that it works; then there is no worker on it.
"""

import os
import subprocess
import sys
import time
from pathlib import Path

from celery import Celery, chain, chord, group

PORT = os.environ.get("WORKER_PORT") or sys.argv[1]

app = Celery("celery_workers", broker=f"redis://127.0.0.1:{PORT}/1", backend=f"redis://127.0.0.1:{PORT}/2")
app.conf.update(broker_connection_retry_on_startup=True, worker_hijack_root_logger=False)


@app.task
def add(one, other):
    return one + other


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True, max_retries=3)
def succeeds_in_the_end(task):
    if task.request.retries < 2:
        raise task.retry(countdown=0)
    return task.request.retries


@app.task
def fails():
    raise ValueError("as it must")


def worker(port):
    """A worker whose broker and backend are a node."""
    command = [sys.executable, "-m", "celery", "--app", "celery_workers", "worker", "--pool", "threads"]
    command += ["--concurrency", "2", "--hostname", f"node{port}@localhost", "--loglevel", "warning"]
    environment = {**os.environ, "WORKER_PORT": port}
    return subprocess.Popen(command, env=environment, cwd=Path(__file__).parent)


def are_done():
    results = [add.delay(number, 1) for number in range(50)]
    assert [result.get(timeout=60) for result in results] == list(range(1, 51))
    assert chain(add.s(1, 2), add.s(3))().get(timeout=60) == 6
    assert group(add.s(number, number) for number in range(10))().get(timeout=60) == list(range(0, 20, 2))
    assert chord((add.s(number, 1) for number in range(10)), total.s())().get(timeout=60) == 55
    assert succeeds_in_the_end.delay().get(timeout=60) == 2
    failed = fails.delay()
    assert repr(failed.get(timeout=60, propagate=False)) == "ValueError('as it must')" and failed.failed()


def wait_for_their_time():
    later = add.apply_async((1, 1), countdown=1)
    assert not later.ready()
    assert later.get(timeout=60) == 2


def are_forgotten_when_revoked():
    revoked = add.apply_async((1, 1), countdown=1)
    revoked.revoke()
    sooner = add.apply_async((2, 2), countdown=1.5)
    assert sooner.get(timeout=60) == 4
    assert revoked.state == "REVOKED", revoked.state


def go_on_when_a_node_is_lost():
    """Each task is sent once, and is answered."""
    done, slowest_at_last = 0, 0
    begun = last = time.monotonic()
    while last < begun + 9 or done < 150:
        assert add.apply_async((done, 1), task_id=f"task {done}").get(timeout=10) == done + 1
        done += 1
        now = time.monotonic()
        slowest_at_last, last = (0 if last < begun + 6 else max(slowest_at_last, now - last)), now
        if done == 50:
            print("working", flush=True)
    assert slowest_at_last < 2, slowest_at_last


def main():
    ports = [argument for argument in sys.argv[1:] if argument.isdigit()]
    loses = "lose" in sys.argv
    workers = [worker(port) for port in (ports[:-1] if loses else ports[1:])]
    try:
        if loses:
            go_on_when_a_node_is_lost()
        else:
            are_done()
            wait_for_their_time()
            are_forgotten_when_revoked()
        # Every worker is heard by the others, and answers.
        assert len(app.control.ping(timeout=3)) == len(workers)
        for process in workers:
            process.terminate()
        assert [process.wait(timeout=30) for process in workers] == [0] * len(workers)
    finally:
        for process in workers:
            process.kill()
    print("done")


if __name__ == "__main__":
    main()
