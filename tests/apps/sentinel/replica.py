"""Prints the port of the replica that redis-py reads from, and the value of the key k."""

import sys

from redis.sentinel import Sentinel

client = Sentinel([("127.0.0.1", int(sys.argv[1]))]).slave_for("mymaster", decode_responses=True)
print(client.info("server")["tcp_port"], client.get("k"))
