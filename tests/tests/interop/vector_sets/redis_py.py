"""redis-py's vector set client, in both protocols. The argument is the port."""

import sys

import redis
from redis.commands.vectorset.commands import QuantizationOptions

for protocol in (2, 3):
    client = redis.Redis(port=int(sys.argv[1]), protocol=protocol, decode_responses=True)
    client.delete("films")
    films = client.vset()
    for name, vector, year in [("old", [1, 0], 1950), ("new", [0, 2], 2020)]:
        options = {"quantization": QuantizationOptions.NOQUANT, "attributes": {"year": year}}
        assert films.vadd("films", vector, name, cas=True, ef=100, numlinks=8, **options)
    assert (films.vcard("films"), films.vdim("films"), films.vemb("films", "new")) == (2, 2, [0, 2])
    assert films.vsim("films", [3, 0], with_scores=True) == {"old": 1, "new": 0.5}
    assert films.vsim("films", "old", filter=".year > 2000", truth=True) == ["new"]
    assert films.vlinks("films", "old") == [["new"]]
    assert films.vgetattr("films", "old") == {"year": 1950}
    assert films.vsetattr("films", "old", "")
    assert films.vgetattr("films", "old") is None
    assert films.vinfo("films")["attributes-count"] == 1
    assert sorted(films.vrandmember("films", 5)) == ["new", "old"]
    assert films.vrem("films", "new")
    assert films.vinfo("films")["attributes-count"] == 0
