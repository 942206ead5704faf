//! Generates data and writes, and works out their effects itself.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use redis::{Cmd, ToRedisArgs, cmd};

use super::model::{Bytes, Changes, Data, Entry, Group, LIBRARIES, Model, Place, Stream, Value};
use super::server::Product;

/// The values of two keys, by which a [gate](super::gate) sees how far a copy is. They are too short to be compressed.
pub(super) const MIDDLE: &str = "the-middle-value";
pub(super) const LAST: &str = "the-last-value";
/// The prefix of keys that expire during the move. The model omits them.
pub(super) const BRIEF: &str = "brief:";
/// Other expiry times are whole hours after this one.
pub(super) const FIRST_EXPIRY: i64 = 4_000_000_000_123;
pub(super) const HOUR: i64 = 3_600_000;
/// Servers disagree about how to pack a stream value of this size.
pub(super) const AMBIGUOUS_SIZE: usize = 16_378;

const LIBRARY: &str = "#!lua name=moved\nredis.register_function('one', function() return 1 end)";
const AWKWARD: [&[u8]; 7] = [b"", b"\r\n", b"\xff\xfe", b"\0", b"*?[\\", b"{a} b", b"\xc3\xa9"];
/// Around the limits of compact encodings, of length prefixes and of pages.
const SIZES: [usize; 11] = [1, 44, 45, 64, 65, 4096, 8193, AMBIGUOUS_SIZE, 16_384, 70_000, 262_145];
const COUNTS: [usize; 6] = [128, 129, 256, 257, 512, 513];
/// Up to this many items, the counts of HyperLogLogs and Bloom filters are exact.
const EXACT_COUNT: u64 = 32;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    String,
    Counter,
    Bitmap,
    List,
    Set,
    Hash,
    SortedSet,
    Stream,
    Json,
    Vectors,
    HyperLogLog,
    Bloom,
}

impl Kind {
    pub(super) const COLLECTIONS: [Self; 5] =
        [Self::List, Self::Set, Self::Hash, Self::SortedSet, Self::Stream];
    pub(super) const OTHERS: [Self; 7] = [
        Self::String,
        Self::Counter,
        Self::Bitmap,
        Self::Json,
        Self::Vectors,
        Self::HyperLogLog,
        Self::Bloom,
    ];

    fn empty(self) -> Entry {
        let value = match self {
            Self::String | Self::Counter | Self::Bitmap => Value::String(Bytes::new()),
            Self::List => Value::List(Default::default()),
            Self::Set => Value::Set(Default::default()),
            Self::Hash => Value::Hash(Default::default()),
            Self::SortedSet => Value::SortedSet(Default::default()),
            Self::Stream => Value::Stream(Stream::default()),
            Self::Json => Value::Json(Vec::new()),
            Self::Vectors => Value::Vectors(Vec::new()),
            Self::HyperLogLog => Value::HyperLogLog(0),
            Self::Bloom => Value::Bloom(0),
        };
        Entry { expiry: None, value }
    }
}

/// A write that only its last command carries out.
pub(super) struct Write {
    pub(super) commands: Vec<Cmd>,
    pub(super) changes: Changes,
}

pub(super) struct Generator {
    product: Product,
    pub(super) model: Model,
    /// The keys that no write changes.
    pub(super) stable: Data,
    /// The keys that writes change, and their current states.
    busy: Vec<(Place, Option<(Kind, Entry)>)>,
    kinds: Vec<Kind>,
    has_field_expiry: bool,
    random: SmallRng,
    serial: u64,
}

pub(super) fn call(name: &str, arguments: impl ToRedisArgs) -> Cmd {
    let mut command = cmd(name);
    command.arg(arguments);
    command
}

pub(super) fn vector_name(index: usize) -> Bytes {
    [index.to_string().as_bytes(), b"\xff"].concat()
}

fn string(value: impl Into<Bytes>) -> Entry {
    Entry { expiry: None, value: Value::String(value.into()) }
}

impl Generator {
    /// Generates all that `product` can hold. Returns the commands that create it too.
    pub(super) fn new(product: Product, has_field_expiry: bool, seed: u64) -> (Self, Vec<Cmd>) {
        let kinds = Kind::COLLECTIONS.into_iter().chain(Kind::OTHERS).filter(|kind| product.holds(*kind));
        let mut this = Self {
            product,
            model: Model { initial: Data::new(), writes: Vec::new() },
            stable: Data::new(),
            busy: Vec::new(),
            kinds: kinds.collect(),
            has_field_expiry,
            random: SmallRng::seed_from_u64(seed),
            serial: 0,
        };
        // More keys than a page of `SCAN` has.
        let mut strings = Vec::from_iter((0..300).map(|_| (this.name(), this.name())));
        strings.extend([(Bytes::new(), Bytes::new()), (b"0".into(), this.noise(262_145))]);
        strings.push((this.noise(1000), i64::MIN.to_string().into()));
        let mut commands = this.set(0, strings);
        commands.extend(this.set(1, vec![(b"middle".into(), MIDDLE.into())]));
        for kind in this.kinds.clone() {
            for elements in this.shapes(kind) {
                commands.extend(this.create(kind, elements));
            }
        }
        commands.extend(this.set(15, vec![(b"last".into(), LAST.into())]));
        if product.is_recent() {
            commands.push(call("FUNCTION", ("LOAD", LIBRARY)));
            this.model.initial.insert((LIBRARIES, b"moved".into()), string(LIBRARY));
        }
        this.model.initial.extend(this.stable.clone());
        (this, commands)
    }

    /// The elements of each key of a kind.
    fn shapes(&mut self, kind: Kind) -> Vec<Vec<Bytes>> {
        let mut shapes = vec![vec![self.name(), self.name(), self.name()], vec![Bytes::new(), self.name()]];
        if kind == Kind::String || Kind::COLLECTIONS.contains(&kind) {
            let sizes =
                [if kind == Kind::Stream { AMBIGUOUS_SIZE } else { self.pick(&SIZES) }, self.pick(&SIZES)];
            shapes.extend(sizes.map(|size| vec![self.noise(size)]));
        }
        if Kind::COLLECTIONS.contains(&kind) {
            shapes.push((0..self.pick(&COUNTS)).map(|_| self.name()).collect());
            // Integers of every width.
            let integers = (-256..self.pick(&COUNTS) as i64 - 256).map(|n| n.pow(7).to_string().into());
            shapes.push(integers.collect());
        }
        shapes
    }

    fn set(&mut self, database: u8, pairs: Vec<(Bytes, Bytes)>) -> Vec<Cmd> {
        let database = if self.product.has_databases() { database } else { 0 };
        let commands = self.select(database).into_iter().chain([call("MSET", &pairs)]).collect();
        self.stable.extend(pairs.into_iter().map(|(key, value)| ((database, key), string(value))));
        commands
    }

    fn create(&mut self, kind: Kind, elements: Vec<Bytes>) -> Vec<Cmd> {
        let (place, mut entry) = (self.place(), kind.empty());
        let mut commands = Vec::from_iter(self.select(place.0));
        commands.extend(self.add(kind, &place.1, &mut entry.value, elements));
        for _ in 0..4 {
            commands.extend(self.alter(&place.1, &mut entry.value));
        }
        if self.random.random() {
            commands.push(self.toggle_expiry(&place.1, &mut entry));
        }
        if self.random.random() {
            self.stable.insert(place, entry);
        } else {
            self.model.initial.insert(place.clone(), entry.clone());
            self.busy.push((place, Some((kind, entry))));
        }
        commands
    }

    /// Makes a random write, and has `send` return whether it was acknowledged, or nothing if it was refused.
    pub(super) fn write(&mut self, send: impl FnOnce(&Write) -> Option<bool>) {
        let count = match self.random.random_range(0..10) {
            0 => 0,
            1..=3 if self.product != Product::Kiwi => 2,
            _ => 1,
        };
        let before = Vec::from_iter((0..count).map(|_| self.take_key()));
        let (mut after, mut commands) = (before.clone(), Vec::new());
        for ((database, key), state) in &mut after {
            commands.extend(self.select(*database));
            commands.push(self.change(key, state));
        }
        match count {
            0 => commands
                .push(call("PSETEX", (format!("{BRIEF}{}", self.next()), self.pick(&[1, 50, 900]), 1))),
            1 => {}
            _ => commands = [vec![cmd("MULTI")], commands, vec![cmd("EXEC")]].concat(),
        }
        let changes = after.iter().cloned().map(|(place, state)| (place, state.map(|(_, entry)| entry)));
        let write = Write { commands, changes: changes.collect() };
        match send(&write) {
            None => self.busy.extend(before),
            Some(is_acknowledged) => {
                self.model.writes.push((write.changes, is_acknowledged));
                self.busy.extend(after.into_iter().filter(|_| is_acknowledged));
            }
        }
    }

    /// Records a new key in database 0 as the last write, and returns it. The caller sets it to its name.
    pub(super) fn marker(&mut self) -> Bytes {
        let key = self.name();
        self.model.writes.push((vec![((0, key.clone()), Some(string(key.clone())))], true));
        key
    }

    fn take_key(&mut self) -> (Place, Option<(Kind, Entry)>) {
        if self.busy.len() < 10 || self.random.random_ratio(1, 20) {
            return (self.place(), None);
        }
        self.busy.swap_remove(self.random.random_range(0..self.busy.len()))
    }

    fn change(&mut self, key: &[u8], state: &mut Option<(Kind, Entry)>) -> Cmd {
        let other = match (self.random.random_range(0..10), &mut *state) {
            (0, Some(_)) => state.take().map(|_| call("DEL", key)),
            (1, Some((_, entry))) => Some(self.toggle_expiry(key, entry)),
            (2..=5, Some((_, entry))) => self.alter(key, &mut entry.value),
            _ => None,
        };
        other.unwrap_or_else(|| {
            let (kind, element) = (*self.kinds.choose(&mut self.random).unwrap(), self.name());
            let (kind, entry) = state.get_or_insert_with(|| (kind, kind.empty()));
            self.add(*kind, key, &mut entry.value, vec![element]).remove(0)
        })
    }

    /// Adds elements. One element takes one command.
    fn add(&mut self, kind: Kind, key: &[u8], value: &mut Value, elements: Vec<Bytes>) -> Vec<Cmd> {
        let number = self.next();
        let command = match value {
            Value::String(text) if kind == Kind::Counter => {
                let sum = str::from_utf8(text).unwrap().parse().unwrap_or(0) + number;
                *text = sum.to_string().into();
                call("INCRBY", (key, number))
            }
            Value::String(bits) if kind == Kind::Bitmap => {
                let offset = 8 * bits.len() + self.random.random_range(0..10_000);
                bits.resize(offset / 8, 0);
                bits.push(0x80 >> (offset % 8));
                call("SETBIT", (key, offset, 1))
            }
            Value::String(text) => {
                text.extend(elements.concat());
                call("APPEND", (key, elements.concat()))
            }
            Value::List(list) => {
                list.extend(elements.clone());
                call("RPUSH", (key, elements))
            }
            Value::Set(set) => {
                set.extend(elements.clone());
                call("SADD", (key, elements))
            }
            Value::Hash(hash) => {
                let pairs = Vec::from_iter(elements.iter().zip(elements.iter().rev()));
                hash.extend(pairs.iter().map(|&(field, value)| (field.clone(), (value.clone(), None))));
                call("HMSET", (key, pairs))
            }
            Value::SortedSet(set) => {
                let most = if self.product == Product::Kiwi { f64::MAX } else { f64::INFINITY };
                let scores =
                    [0.0, 0.1, 1e-300, -1.5e300, 9_007_199_254_740_991.0, number as f64 / 3.0, most, -most];
                let scored = Vec::from_iter(elements.into_iter().map(|member| (member, self.pick(&scores))));
                set.extend(scored.clone());
                let pairs = scored.into_iter().map(|(member, score)| (format!("{score:e}"), member));
                call("ZADD", (key, Vec::from_iter(pairs)))
            }
            Value::Stream(stream) => {
                let add = |element| {
                    let fields = vec![self.pick(&AWKWARD).to_vec(), element];
                    stream.last_id += 1;
                    stream.entries.insert(stream.last_id, fields.clone());
                    call("XADD", (key, id(stream.last_id), fields))
                };
                return elements.into_iter().map(add).collect();
            }
            Value::Json(items) => {
                let item = serde_json::json!({"n": number, "é\n\"": [-2.5, null, true, "", {}, i64::MAX]});
                items.push(item.clone());
                match items.len() {
                    1 => call("JSON.SET", (key, "$", format!("[{item}]"))),
                    _ => call("JSON.ARRAPPEND", (key, "$", item.to_string())),
                }
            }
            Value::Vectors(vectors) => {
                let vector = vec![self.random.random_range(1..1000), self.random.random_range(-1000..1000)];
                vectors.push(vector.clone());
                call("VADD", (key, "VALUES", 2, vector, vector_name(vectors.len() - 1), "NOQUANT"))
            }
            Value::HyperLogLog(count) | Value::Bloom(count) => {
                *count = EXACT_COUNT.min(*count + 1);
                call(if kind == Kind::Bloom { "BF.ADD" } else { "PFADD" }, (key, *count - 1))
            }
        };
        vec![command]
    }

    /// Changes a collection in another way, which never empties it.
    fn alter(&mut self, key: &[u8], value: &mut Value) -> Option<Cmd> {
        match value {
            Value::Hash(hash) if self.has_field_expiry && self.random.random() => {
                let (field, (_, expiry)) = hash.iter_mut().next_back()?;
                Some(call("HPEXPIREAT", (key, *expiry.insert(self.expiry()), "FIELDS", 1, field)))
            }
            Value::Stream(stream) => self.alter_stream(key, stream),
            _ if self.random.random() => None,
            Value::List(list) if list.len() > 2 => list.pop_front().map(|_| call("LPOP", key)),
            Value::Set(set) if set.len() > 2 => Some(call("SREM", (key, set.pop_last()?))),
            Value::Hash(hash) if hash.len() > 2 => Some(call("HDEL", (key, hash.pop_first()?.0))),
            Value::SortedSet(set) if set.len() > 2 => Some(call("ZREM", (key, set.pop_last()?.0))),
            _ => None,
        }
    }

    fn alter_stream(&mut self, key: &[u8], stream: &mut Stream) -> Option<Cmd> {
        let Some((name, group)) = stream.groups.iter_mut().next() else {
            let name = self.name();
            stream.groups.insert(name.clone(), Group::default());
            return Some(call("XGROUP", ("CREATE", key, name, 0)));
        };
        match self.random.random_range(0..4) {
            0 => Some(call("XACK", (key, name, id(group.pending.pop_first()?.0)))),
            1 if stream.entries.len() > 1 => Some(call("XDEL", (key, id(stream.entries.pop_first()?.0)))),
            _ => {
                let (next, consumer) =
                    (*stream.entries.range(group.last_delivered + 1..).next()?.0, self.name());
                group.last_delivered = next;
                group.pending.insert(next, consumer.clone());
                Some(call("XREADGROUP", ("GROUP", name, consumer, "COUNT", 1, "STREAMS", key, ">")))
            }
        }
    }

    fn toggle_expiry(&mut self, key: &[u8], entry: &mut Entry) -> Cmd {
        match entry.expiry.take() {
            Some(_) => call("PERSIST", key),
            None => call("PEXPIREAT", (key, *entry.expiry.insert(self.expiry()))),
        }
    }

    fn select(&self, database: u8) -> Option<Cmd> {
        self.product.has_databases().then(|| call("SELECT", database))
    }

    fn place(&mut self) -> Place {
        (if self.product.has_databases() { self.pick(&[0, 0, 1, 9]) } else { 0 }, self.name())
    }

    /// A binary name that no other equals, even as lossy UTF-8.
    fn name(&mut self) -> Bytes {
        [self.pick(&AWKWARD), format!("n{}", self.next()).as_bytes(), self.pick(&AWKWARD)].concat()
    }

    fn noise(&mut self, size: usize) -> Bytes {
        let mut bytes = vec![0; size];
        self.random.fill(&mut bytes[..]);
        bytes
    }

    fn expiry(&mut self) -> i64 {
        FIRST_EXPIRY + self.next() as i64 * HOUR
    }

    fn next(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.random).unwrap()
    }
}

fn id(number: u64) -> String {
    format!("{number}-1")
}
