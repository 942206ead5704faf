"""redis-py's JSON client, over RESP2 and RESP3."""

import redis
from common import refused, url
from redis.commands.json.path import Path


def documents(client: redis.Redis, key: str) -> None:
    json = client.json()
    user = {"name": "Zoë", "age": 41, "admin": False, "tags": ["a"], "home": {"zip-code": "10115", "age": 120.5}}
    assert json.set(key, Path.root_path(), user) and not json.set(key, "$", {}, nx=True)
    assert json.get(key) == user and json.get(key, "$..age") == [41, 120.5]
    assert json.get(key, Path("name"), Path(".home.zip-code")) == {"name": "Zoë", ".home.zip-code": "10115"}
    assert json.numincrby(key, "$..age", 1) == [42, 121.5]
    assert json.toggle(key, "admin") is True and json.strappend(key, "!", "$.name") == [5]
    assert json.arrappend(key, "$.tags", "c", {"d": 1}) == [3] and json.arrinsert(key, "tags", 1, "b") == 4
    assert json.arrindex(key, "$.tags", "c") == [2] and json.arrpop(key, "tags") == {"d": 1}
    assert json.arrtrim(key, "tags", 1, -1) == 2 and json.arrlen(key, "$.*") == [None, None, None, 2, None]
    assert json.objkeys(key, "home") == ["zip-code", "age"] and json.objlen(key) == 5
    assert json.merge(key, "$", {"home": {"age": None}, "admin": None}) and json.clear(key, "$.tags") == 1
    assert json.get(key) == {"name": "Zoë!", "age": 42, "tags": [], "home": {"zip-code": "10115"}}
    assert json.debug("MEMORY", key) > 0 and json.strlen(key, "name") == 5
    assert "does not exist" in refused(redis.ResponseError, lambda: json.get(key, "missing"))
    assert json.delete(key) == 1 and json.get(key) is None


def several(client: redis.Redis, key: str) -> None:
    json = client.json()
    items = [{"name": "pen", "price": 2}, {"name": "ink", "price": 9}]
    assert json.mset([(f"{key}:1", "$", items), (f"{key}:2", "$", [])])
    assert json.mget([f"{key}:1", f"{key}:2", "none"], '$[?(@.price > 5 && @.name =~ "^i")].name') == [["ink"], [], None]
    with json.pipeline() as pipeline:
        pipeline.set(key, "$", [1]).arrappend(key, "$", 2).get(key)
        assert pipeline.execute() == [True, [2], [1, 2]]


for protocol, number_type in [(2, ["integer"]), (3, [["integer"]])]:
    connection = redis.Redis.from_url(url(), protocol=protocol, decode_responses=True)
    documents(connection, "py:user")
    several(connection, "py:list")
    assert connection.json().type("py:list", "$[0]") == number_type
print("done")
