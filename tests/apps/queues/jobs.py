"""A producer or a worker for the failover matrix: `jobs.py (celery | rq | redis-py) (producer | worker)`.

tests/tests/failover/matrix/application.rs describes the environment and the output.
"""

import logging
import os
import sys
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

MODE, QUEUE, PASSWORD = (os.environ[name] for name in ("MODE", "QUEUE", "PASSWORD"))
NODES = [(host, int(port)) for host, port in (node.split(":") for node in os.environ["NODES"].split(","))]
TIMEOUTS = {"socket_timeout": 5, "socket_connect_timeout": 1}
# By default, redis-py retries a dead sentinel for seconds before it asks the next one.
SENTINEL = {"password": PASSWORD, "socket_timeout": 1, "retry": Retry(NoBackoff(), 0)}
RQ_BACKLOG = 3
INTERVAL = 1 / float(os.environ["JOB_RATE"])


def report(event, text):
    os.write(1, f"{event} {text}".replace("\n", " ").encode() + b"\n")


def perform(job):
    report("done", job)


class ReportErrors(logging.Handler):
    def emit(self, record):
        if record.exc_info or record.levelno >= logging.ERROR:
            report("error", record.getMessage())


def connect():
    if MODE == "sentinel":
        return redis.Sentinel(NODES, sentinel_kwargs=SENTINEL, password=PASSWORD, **TIMEOUTS).master_for("mymaster")
    if MODE == "cluster":
        nodes = [redis.cluster.ClusterNode(*node) for node in NODES]
        return redis.RedisCluster(startup_nodes=nodes, password=PASSWORD, **TIMEOUTS)
    return redis.Redis.from_url("redis://:{}@{}:{}".format(PASSWORD, *NODES[0]), **TIMEOUTS)


def repeat(step, pause):
    while True:
        try:
            step()
            time.sleep(pause)
        except Exception as error:  # noqa: BLE001 - every error that an application sees is counted
            report("error", repr(error))
            time.sleep(0.1)


def with_redis_py():
    client = connect()

    def pop():
        if popped := client.brpop(QUEUE, 1):
            perform(popped[1].decode())

    return lambda job: client.lpush(QUEUE, job), lambda: repeat(pop, 0)


def with_rq():
    from rq import Queue, SimpleWorker

    queue = Queue(QUEUE, connection=connect())

    def work():
        # RQ derives its socket timeout from worker_ttl.
        SimpleWorker([queue], connection=queue.connection, worker_ttl=16).work(logging_level="WARNING")

    def enqueue(job):
        # A job costs the worker many round trips. On a busy machine, it would fall ever further behind.
        while queue.count >= RQ_BACKLOG:
            time.sleep(INTERVAL)
        queue.enqueue("jobs.perform", job)

    return enqueue, work


def with_celery():
    from celery import Celery

    scheme = "sentinel" if MODE == "sentinel" else "redis"
    app = Celery(broker=";".join(f"{scheme}://:{PASSWORD}@{host}:{port}" for host, port in NODES))
    options = {"global_keyprefix": QUEUE, "master_name": "mymaster", "sentinel_kwargs": SENTINEL, **TIMEOUTS}
    app.conf.update(broker_transport_options=options, worker_hijack_root_logger=False)
    arguments = ["--quiet", "worker", "--pool=solo"]
    if MODE == "haproxy":
        # A subscription may be on another node than the BRPOP. When it closes, Celery runs one more job and requeues it.
        app.conf.update(worker_enable_remote_control=False)
        arguments += ["--without-gossip", "--without-mingle"]
    return app.task(name="perform")(perform).delay, lambda: app.worker_main(arguments)


def main(library, role):
    logging.getLogger().addHandler(ReportErrors())
    enqueue, work = {"redis-py": with_redis_py, "rq": with_rq, "celery": with_celery}[library]()

    def produce():
        job = time.time_ns() // 1_000_000
        enqueue(job)
        report("sent", job)

    if role == "worker":
        work()
    else:
        repeat(produce, INTERVAL)


if __name__ == "__main__":
    main(*sys.argv[1:])
