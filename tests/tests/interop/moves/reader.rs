//! Reads all of a server into the model's form, with commands that Kiwi and Redis 6.2 answer correctly too.

use std::collections::{BTreeMap, HashMap};

use redis::{Connection, ErrorKind, FromRedisValue, RedisResult, ToRedisArgs, from_redis_value_ref};
use tests::ask::retry;
use tests::differential::now_ms;

use super::clients::connect;
use super::generator::{BRIEF, FIRST_EXPIRY, HOUR, call, vector_name};
use super::model::{Bytes, Data, Entry, Group, LIBRARIES, Stream, Value};
use super::server::Product;

/// How far an expiry time may be off once it has been read or sent as a TTL.
const TTL_TOLERANCE_MS: i64 = 60_000;

type Fields = HashMap<String, redis::Value>;

/// Reads a server that holds data for `product`, once it answers. Unless `is_exact`, it reads expiry times as TTLs.
pub(super) fn read(port: u16, product: Product, is_exact: bool) -> Data {
    retry("a readable server", || Reader { connection: connect(port)?, product, is_exact }.all())
}

struct Reader {
    connection: Connection,
    product: Product,
    is_exact: bool,
}

impl Reader {
    fn ask<T: FromRedisValue>(&mut self, name: &str, arguments: impl ToRedisArgs) -> RedisResult<T> {
        call(name, arguments).query(&mut self.connection)
    }

    fn all(&mut self) -> RedisResult<Data> {
        let mut data = Data::new();
        for database in 0..if self.product.has_databases() { 16 } else { 1 } {
            if database > 0 {
                self.ask::<()>("SELECT", database)?;
            }
            for key in self.ask::<Vec<Bytes>>("KEYS", "*")? {
                if key.starts_with(BRIEF.as_bytes()) {
                    assert_ne!(self.ask::<i64>("PTTL", &key)?, -1, "{} is permanent", key.escape_ascii());
                } else {
                    let entry = Entry { value: self.value(&key)?, expiry: self.expiry(&key)? };
                    data.insert((database, key), entry);
                }
            }
        }
        if self.product.is_recent() {
            for library in self.ask::<Vec<Fields>>("FUNCTION", ("LIST", "WITHCODE"))? {
                let entry = Entry { expiry: None, value: Value::String(field(&library, "library_code")?) };
                data.insert((LIBRARIES, field(&library, "library_name")?), entry);
            }
        }
        Ok(data)
    }

    fn expiry(&mut self, key: &[u8]) -> RedisResult<Option<i64>> {
        Ok(match self.ask::<i64>(if self.is_exact { "PEXPIRETIME" } else { "PTTL" }, key)? {
            -2 => return Err((ErrorKind::Client, "a listed key is gone").into()),
            -1 => None,
            time if self.is_exact => Some(time),
            ttl => {
                let time = now_ms() as i64 + ttl;
                let nearest = FIRST_EXPIRY + (time - FIRST_EXPIRY + HOUR / 2) / HOUR * HOUR;
                Some(if (time - nearest).abs() <= TTL_TOLERANCE_MS { nearest } else { time })
            }
        })
    }

    fn value(&mut self, key: &[u8]) -> RedisResult<Value> {
        Ok(match &*self.ask::<String>("TYPE", key)? {
            "string" | "bitmap" => match self.ask::<Bytes>("GET", key)? {
                bytes if bytes.starts_with(b"HYLL") => Value::HyperLogLog(self.ask("PFCOUNT", key)?),
                bytes => Value::String(bytes),
            },
            "list" => Value::List(self.ask::<Vec<Bytes>>("LRANGE", (key, 0, -1))?.into()),
            "set" => Value::Set(self.scan("SSCAN", key)?.into_iter().collect()),
            "hash" => self.hash(key)?,
            "zset" => {
                let scored: Vec<(Bytes, f64)> = self.ask("ZRANGE", (key, 0, -1, "WITHSCORES"))?;
                Value::SortedSet(scored.into_iter().collect())
            }
            "stream" => Value::Stream(self.stream(key)?),
            "ReJSON-RL" => Value::Json(serde_json::from_str(&self.ask::<String>("JSON.GET", key)?).unwrap()),
            "vectorset" => {
                let mut vectors = Vec::new();
                for index in 0..self.ask("VCARD", key)? {
                    // Servers store the direction and the length, and round both.
                    let vector: Vec<f64> = self.ask("VEMB", (key, vector_name(index)))?;
                    vectors.push(vector.into_iter().map(|part| part.round() as i64).collect());
                }
                Value::Vectors(vectors)
            }
            "MBbloom--" => {
                let items = Vec::from_iter(0..self.ask::<u64>("BF.CARD", key)?);
                Value::Bloom(self.ask::<Vec<u64>>("BF.MEXISTS", (key, items))?.iter().sum())
            }
            other => return Err((ErrorKind::Client, "a listed key has the type", other.to_owned()).into()),
        })
    }

    fn scan(&mut self, name: &str, key: &[u8]) -> RedisResult<Vec<Bytes>> {
        let (mut cursor, mut all) = (b"0".to_vec(), Vec::new());
        loop {
            let (next, page): (Bytes, Vec<Bytes>) = self.ask(name, (key, &cursor, "COUNT", 1000))?;
            all.extend(page);
            if next == b"0" {
                return Ok(all);
            }
            cursor = next;
        }
    }

    fn hash(&mut self, key: &[u8]) -> RedisResult<Value> {
        let pairs = self.scan("HSCAN", key)?;
        let fields = Vec::from_iter(pairs.iter().step_by(2));
        let times: Vec<i64> = match self.product.is_recent() {
            true => self.ask("HPEXPIRETIME", (key, "FIELDS", fields.len(), &fields))?,
            false => vec![-1; fields.len()],
        };
        let entry = |(pair, time): (&[Bytes], i64)| {
            (pair[0].clone(), (pair[1].clone(), (time != -1).then_some(time)))
        };
        Ok(Value::Hash(pairs.chunks(2).zip(times).map(entry).collect()))
    }

    fn stream(&mut self, key: &[u8]) -> RedisResult<Stream> {
        let number = |id: String| match id.strip_suffix("-1") {
            Some(number) => number.parse().unwrap(),
            None if id == "0-0" => 0,
            None => panic!("no entry had the id {id}"),
        };
        let mut groups = BTreeMap::new();
        for group in self.ask::<Vec<Fields>>("XINFO", ("GROUPS", key))? {
            let name: Bytes = field(&group, "name")?;
            let pending: Vec<(String, Bytes, i64, u64)> =
                self.ask("XPENDING", (key, &name, "-", "+", 10_000))?;
            assert!(pending.iter().all(|(.., deliveries)| *deliveries == 1), "{pending:?}");
            let pending = pending.into_iter().map(|(id, consumer, ..)| (number(id), consumer)).collect();
            groups
                .insert(name, Group { last_delivered: number(field(&group, "last-delivered-id")?), pending });
        }
        let entries: Vec<(String, Vec<Bytes>)> = self.ask("XRANGE", (key, "-", "+"))?;
        Ok(Stream {
            last_id: number(field(&self.ask("XINFO", ("STREAM", key))?, "last-generated-id")?),
            groups,
            entries: entries.into_iter().map(|(id, fields)| (number(id), fields)).collect(),
        })
    }
}

fn field<T: FromRedisValue>(fields: &Fields, name: &str) -> RedisResult<T> {
    Ok(from_redis_value_ref(&fields[name])?)
}
