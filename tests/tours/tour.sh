#!/usr/bin/env bash
# A tour of the commands with redis-cli at the port given: each line is a command and what redis-cli prints for it.
set -euo pipefail
port=$1

expect() {
    local wanted=$1 got
    shift
    got=$(redis-cli -p "$port" "$@" | tr '\n' ' ' | sed 's/ *$//')
    if [ "$got" != "$wanted" ]; then
        echo "redis-cli $*: wanted '$wanted', got '$got'" >&2
        exit 1
    fi
}

expect OK FLUSHALL
expect PONG PING
expect OK SET greeting hello EX 100
expect hello GET greeting
expect 100 TTL greeting
expect '2' RPUSH list a b
expect 'a b' LRANGE list 0 -1
expect 1 HSET hash field value
expect 'field value' HGETALL hash
expect 1 HSET hash brief value
expect 1 HEXPIRE hash 100 FIELDS 1 brief
expect '100 -1' HTTL hash FIELDS 2 brief field
expect 2 HPEXPIRE hash 0 FIELDS 1 brief
expect 2 SADD set x y
expect 2 SCARD set
expect 1 ZADD zset 1.5 m
expect 'm 1.5' ZRANGE zset 0 -1 WITHSCORES
expect 'WRONGTYPE Operation against a key holding the wrong kind of value' LPUSH greeting x
expect "ERR unknown command 'NOSUCH', with args beginning with: 'a' 'b'" NOSUCH a b
expect "ERR wrong number of arguments for 'get' command" GET
expect 'list a' BLPOP none list 0
expect 'zset m 1.5' BZPOPMIN zset 0
expect b BLMOVE list list LEFT RIGHT 0
expect '' BLPOP none 0.01
expect 1 ZADD zset 1.5 m
expect 0 PUBLISH news hello
expect 1 PFADD visitors ann bob cid ann
expect 3 PFCOUNT visitors
expect 2 GEOADD Sicily 13.361389 38.115556 Palermo 15.087269 37.502669 Catania
expect 166.2742 GEODIST Sicily Palermo Catania km
expect 'Catania 56.4413' GEOSEARCH Sicily FROMLONLAT 15 37 BYRADIUS 100 km WITHDIST
expect 2 DEL visitors Sicily
expect 'notify-keyspace-events' CONFIG GET notify-keyspace-events
expect 'OK' CONFIG SET save ''
expect k COMMAND GETKEYS MSET k v
expect 1-1 XADD stream 1-1 field value
expect OK XGROUP CREATE stream group 0
expect 'stream 1-1 field value' XREADGROUP GROUP group consumer BLOCK 0 STREAMS stream '>'
expect 1 XACK stream group 1-1
expect 'stream 1-1 field value' XREAD BLOCK 0 STREAMS stream 0
expect 1 DEL stream
expect 5 DBSIZE
expect 1 DEL list
expect string TYPE greeting
expect 'OK' SELECT 0
expect 'ERR DB index is out of range' SELECT 16
expect 'hello' -3 GET greeting
expect OK SAVE
expect OK SLOWLOG RESET
expect OK DEBUG SLEEP 0
test "$(redis-cli -p "$port" INFO commandstats | grep -c '^cmdstat_set:')" = 1
test "$(redis-cli -p "$port" MEMORY USAGE greeting)" -gt 10
test "$(redis-cli -p "$port" ROLE | head -1)" = "$(redis-cli -p "$port" INFO replication | sed -n 's/^role:\([a-z]*\).*/\1/p')"
test "$(redis-cli -p "$port" INFO server | grep -c '^tcp_port:')" = 1
test "$(redis-cli -p "$port" --scan --pattern 'gree*')" = greeting
seq 1 1000 | sed 's/.*/SET mass:& &/' | redis-cli -p "$port" --pipe | grep -q 'errors: 0, replies: 1000'
expect 1000 GET mass:1000
echo 'tour done'
