"""Writes through redis-py's cluster client with its default settings until standard input ends, and checks every reply."""

import itertools
import select
import sys

import redis

client = redis.RedisCluster(host="127.0.0.1", port=int(sys.argv[2]))
keys = [f"redis-py:{number}" for number in range(8)]
for turn in itertools.count(1):
    if turn % 2:
        with client.lock("redis-py:lock", timeout=60):
            counts = [client.incr(key) for key in keys]
    else:
        pipeline = client.pipeline()
        for key in keys:
            pipeline.incr(key)
        counts = pipeline.execute()
    assert counts == [turn] * len(keys), (turn, counts)
    print(turn, flush=True)
    if select.select([sys.stdin], [], [], 0.01)[0]:
        break
