"""Checks redis-py's client-side cache. Arguments: the port to read from and the port to write to."""

import sys
import time

import redis
from redis.cache import CacheConfig

PATIENCE_SECONDS = 60


def main(read_port: int, write_port: int) -> None:
    reader = redis.Redis(port=read_port, protocol=3, cache_config=CacheConfig())
    writer = redis.Redis(port=write_port)
    observer = redis.Redis(port=read_port)

    def served() -> int:
        return int(observer.info("commandstats")["cmdstat_get"]["calls"])

    for value in (b"first", b"second", b"third"):
        writer.set("key", value)
        deadline = time.monotonic() + PATIENCE_SECONDS
        while reader.get("key") != value:
            assert time.monotonic() < deadline, "the cached value was not invalidated"
            time.sleep(0.01)
        before = served()
        assert [reader.get("key") for _ in range(50)] == [value] * 50
        # A late invalidation may cost one more read, and the last one may have been counted late.
        assert served() - before <= 3, "the reads did not come from the cache"


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
