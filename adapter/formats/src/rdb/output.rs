//! Turns the parts of values into commands of bounded size.

use std::collections::VecDeque;

use adapter_api::error::Outcome;
use adapter_commands::command::generic::rdb::BAD_FORMAT;
use adapter_commands::command::generic::rdb::stream_decoder::Part;
use adapter_commands::command::generic::rdb::value::Item;
use adapter_commands::command::generic::rdb::vector_set::Decoded;
use adapter_commands::command::generic::rdb::{bloom, long_string};
use adapter_commands::command::hash::MAX_FIELD_DEADLINE;
use adapter_commands::command::number::{format_f64, format_u64};
use adapter_commands::command::stream::idempotence::Tracker;
use adapter_commands::command::vector::{Layout, math};
use bytes::Bytes;

/// A command takes no further element once its arguments have this many bytes.
pub(super) const COMMAND_BYTES: usize = long_string::CHUNK_BYTES;
/// A command also takes no further element once it has this many arguments.
pub(super) const COMMAND_ARGS: usize = 4096;

const BFRESTORE: &str = "RAFT.BFRESTORE";
const XRESTORE: &str = "RAFT.XRESTORE";

pub(super) const fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn copy(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// The commands that are complete, and the one that is being filled.
#[derive(Debug, Default)]
pub(super) struct Output {
    pub(super) ready: VecDeque<(u8, Vec<Bytes>)>,
    pub(super) database: u8,
    pub(super) key: Bytes,
    /// The command that adds elements to the key; empty if it is no collection.
    pub(super) adds_by: &'static str,
    open: Vec<Bytes>,
    open_bytes: usize,
    /// The deadlines of the fields in the open command.
    deadlines: Vec<(u64, Bytes)>,
    /// The name of the current consumer group.
    group: Bytes,
    /// The name, seen time and active time of the current consumer.
    consumer: [Bytes; 3],
}

impl Output {
    /// Closes the open command and queues `command` after it.
    pub(super) fn push(&mut self, command: Vec<Bytes>) {
        self.close();
        self.ready.push_back((self.database, command));
    }

    /// Adds a whole command whose first argument is the key.
    pub(super) fn push_on_key(&mut self, name: &'static str, args: impl IntoIterator<Item = Bytes>) {
        self.push([word(name), self.key.clone()].into_iter().chain(args).collect());
    }

    /// Completes the open command.
    pub(super) fn close(&mut self) {
        if self.open.is_empty() {
            return;
        }
        self.ready.push_back((self.database, std::mem::take(&mut self.open)));
        self.open_bytes = 0;
        let mut deadlines = std::mem::take(&mut self.deadlines);
        deadlines.sort_by_key(|(deadline, _)| *deadline);
        for same in deadlines.chunk_by(|one, other| one.0 == other.0) {
            let start = [format_u64(same[0].0.max(1)), word("FIELDS"), format_u64(same.len() as u64)];
            self.push_on_key(
                "HPEXPIREAT",
                start.into_iter().chain(same.iter().map(|(_, field)| field.clone())),
            );
        }
    }

    /// Adds arguments to the open command, or to a new one that starts with `name`, the key and `prefix`.
    fn extend<const N: usize>(&mut self, name: &'static str, prefix: &[Bytes], args: [Bytes; N]) {
        let is_full = self.open_bytes >= COMMAND_BYTES || self.open.len() >= COMMAND_ARGS;
        if is_full || self.open.get(2..2 + prefix.len()) != Some(prefix) {
            self.close();
            self.open.extend([word(name), self.key.clone()]);
            self.open.extend_from_slice(prefix);
            self.adds_by = name;
        }
        self.open_bytes += args.iter().map(Bytes::len).sum::<usize>();
        self.open.extend(args);
    }

    pub(super) fn add_item(&mut self, item: Item<'_>) -> Outcome<()> {
        match item {
            Item::String(value) => self.push_on_key("SET", [copy(value)]),
            Item::Element(element) => self.extend("RPUSH", &[], [copy(element)]),
            Item::Member(member) => self.extend("SADD", &[], [copy(member)]),
            Item::Scored(_, score) if score.is_nan() => return Err(BAD_FORMAT),
            Item::Scored(member, score) => self.extend("ZADD", &[], [format_f64(score).into(), copy(member)]),
            Item::Field(field, value) => self.extend("HSET", &[], [copy(field), copy(value)]),
            Item::TimedField(_, _, deadline) if deadline > MAX_FIELD_DEADLINE => return Err(BAD_FORMAT),
            Item::TimedField(field, value, deadline) => {
                let field = copy(field);
                self.extend("HSET", &[], [field.clone(), copy(value)]);
                self.deadlines.push((deadline, field));
            }
        }
        Ok(())
    }

    pub(super) fn add_vector(&mut self, layout: &Layout, Decoded { name, attributes, vector }: &Decoded<'_>) {
        let mut args =
            vec![word("FP32"), math::blob(vector).into(), copy(name), word(layout.quantization.option())];
        args.extend([word("M"), format_u64(layout.links.into()), word("SETATTR"), copy(attributes)]);
        if layout.input_dimension > 0 {
            args.extend([word("REDUCED-FROM"), format_u64(layout.input_dimension.into())]);
        }
        self.push_on_key("VADD", args);
    }

    pub(super) fn add_bloom_part(&mut self, part: bloom::Part<'_>) -> Outcome<()> {
        match part {
            bloom::Part::Head(chain) => self.push_on_key(BFRESTORE, [word("HEAD"), chain.encode().into()]),
            bloom::Part::Bits(offset, bytes) => {
                self.push_on_key(BFRESTORE, [word("BITS"), format_u64(offset), copy(bytes)])
            }
        }
        Ok(())
    }

    pub(super) fn add_stream_part(&mut self, part: Part<'_>) -> Outcome<()> {
        let optional = |number: Option<u64>| number.map_or(word("-1"), format_u64);
        match part {
            Part::Entry { fields: [], .. } => return Err(BAD_FORMAT),
            Part::Entry { id, fields, .. } => {
                self.push_on_key(
                    "XADD",
                    std::iter::once(id.text()).chain(fields.iter().map(|field| copy(field))),
                );
            }
            Part::Head(head) => {
                if head.len == 0 {
                    // Creates an empty stream.
                    self.push_on_key("XADD", ["MAXLEN", "0", "0-1", "", ""].map(word));
                }
                let (last, added, deleted) =
                    (head.last.text(), format_u64(head.added), head.max_deleted.text());
                self.push_on_key(
                    "XSETID",
                    [last, word("ENTRIESADDED"), added, word("MAXDELETEDID"), deleted],
                );
            }
            Part::Group { name, last, read } => {
                self.group = name.clone();
                let start = [word("XGROUP"), word("CREATE"), self.key.clone(), name, last.text()];
                self.push(start.into_iter().chain([word("ENTRIESREAD"), optional(read)]).collect());
            }
            Part::Pending { id, delivered, count } => {
                let prefix = [word("PENDING"), self.group.clone()];
                self.extend(XRESTORE, &prefix, [id.text(), format_u64(delivered), format_u64(count)]);
            }
            Part::Consumer { name, seen, active } => {
                self.consumer = [name, format_u64(seen), optional(active)];
                self.extend(XRESTORE, &self.consumer_prefix(), []);
            }
            Part::Owned(id) => self.extend(XRESTORE, &self.consumer_prefix(), [id.text()]),
            Part::Released(id) => self.extend(XRESTORE, &[word("RELEASED"), self.group.clone()], [id.text()]),
            Part::Limits { duration, size } => {
                let Tracker { duration: usual_duration, max_size: usual_size, .. } = Tracker::default();
                if (duration, size) != (usual_duration, usual_size) {
                    let (duration, size) = (format_u64(duration), format_u64(size));
                    self.push_on_key(
                        "XCFGSET",
                        [word("IDMP-DURATION"), duration, word("IDMP-MAXSIZE"), size],
                    );
                }
            }
            Part::Produced { producer, token, id } => {
                self.extend(XRESTORE, &[word("PRODUCED"), producer.clone()], [token, id.text()]);
            }
            Part::Counters { added: 0, duplicates: 0 } => {}
            Part::Counters { added, duplicates } => {
                self.push_on_key(XRESTORE, [word("COUNTERS"), format_u64(added), format_u64(duplicates)]);
            }
        }
        Ok(())
    }

    fn consumer_prefix(&self) -> [Bytes; 5] {
        let [name, seen, active] = self.consumer.clone();
        [word("CONSUMER"), self.group.clone(), name, seen, active]
    }
}
