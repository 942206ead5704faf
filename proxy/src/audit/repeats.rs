//! Aggregates events that any client can trigger at will, such as logins and denials. The first is written immediately,
//! and repeats become a periodic record with a count. Thus neither an application that logs in for each request nor an
//! attacker can rotate changes out of the file or fill the disk.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use adapter::failpoint::long_timer;

use super::event::{Kind, Record};

/// The window within which similar events are aggregated.
const WINDOW: Duration = Duration::from_secs(10);
/// The maximum number of distinct groups. Further events are grouped by kind and outcome only.
const MAX_GROUPS: usize = 1024;

/// The key by which events are grouped.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct GroupKey {
    kind: Kind,
    who: Option<(IpAddr, String)>,
    /// The first word of the request.
    what: String,
    outcome: &'static str,
}

/// The repeats since the group's first event was written.
struct Group {
    until: Instant,
    times: u64,
    last: Option<Record>,
}

/// The open aggregation windows.
#[derive(Default)]
pub(super) struct Repeats(HashMap<GroupKey, Group>);

impl Repeats {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the record if it should be written now. Otherwise counts it as a repeat.
    pub(super) fn pass(&mut self, record: Record, now: Instant) -> Option<Record> {
        if !record.event.is_aggregated() {
            return Some(record);
        }
        let what = record.what.split(' ').next().unwrap_or_default().to_ascii_lowercase();
        let who = record.address.map(|address| (address.ip(), record.user.clone()));
        let mut likeness = GroupKey { kind: record.event, who, what, outcome: record.outcome };
        if self.0.len() >= MAX_GROUPS && !self.0.contains_key(&likeness) {
            likeness = GroupKey { who: None, what: String::new(), ..likeness };
        }
        match self.0.get_mut(&likeness) {
            Some(gathered) => {
                gathered.times += 1;
                gathered.last = Some(record);
                None
            }
            None => {
                self.0.insert(likeness, Group { until: now + long_timer(WINDOW), times: 0, last: None });
                Some(record)
            }
        }
    }

    /// Closes the expired windows and returns their summaries.
    pub(super) fn due(&mut self, now: Instant) -> Vec<Record> {
        self.take(|gathered| gathered.until <= now)
    }

    /// Closes all windows and returns their summaries.
    pub(super) fn all(&mut self) -> Vec<Record> {
        self.take(|_| true)
    }

    fn take(&mut self, is_wanted: impl Fn(&Group) -> bool) -> Vec<Record> {
        let taken = self.0.extract_if(|_, gathered| is_wanted(gathered));
        let records =
            taken.filter_map(|(_, Group { times, last, .. })| last.map(|last| last.with_count(times)));
        records.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::event::{Event, LogPosition, Outcome};

    fn record(kind: Kind, host: u32, what: &str, outcome: Outcome<'_>) -> Record {
        let address = Some((std::net::Ipv4Addr::from_bits(host), 7).into());
        Record::new(Event { kind, user: "default", address, what, outcome }, LogPosition::default())
    }

    #[test]
    fn the_first_event_is_written_immediately_and_repeats_are_counted() {
        let (mut repeats, start) = (Repeats::default(), Instant::now());
        let wrong = |host| record(Kind::Login, host, "AUTH", Outcome::Failed("wrong"));
        assert!(repeats.pass(wrong(1), start).is_some());
        assert!(repeats.pass(wrong(1), start).is_none());
        assert!(repeats.pass(wrong(1), start).is_none());
        assert!(repeats.pass(wrong(2), start).is_some(), "another address");
        let right = record(Kind::Login, 1, "AUTH", Outcome::Done);
        assert!(repeats.pass(right, start).is_some(), "who has guessed it at last stands alone");
        assert!(repeats.due(start).is_empty());
        let told = repeats.due(start + WINDOW);
        assert_eq!(told.iter().map(|record| record.times).collect::<Vec<_>>(), [Some(2)]);
        assert!(repeats.is_empty());
    }

    #[test]
    fn changes_are_never_aggregated() {
        let mut repeats = Repeats::default();
        for _ in 0..3 {
            let change = record(Kind::Change, 1, "CONFIG SET", Outcome::Failed("no"));
            assert!(repeats.pass(change, Instant::now()).is_some());
        }
    }

    #[test]
    fn the_number_of_groups_is_bounded() {
        let (mut repeats, start) = (Repeats::default(), Instant::now());
        let written = (0..10 * MAX_GROUPS as u32)
            .filter(|host| {
                let wrong = record(Kind::Login, *host, "AUTH", Outcome::Failed("wrong"));
                repeats.pass(wrong, start).is_some()
            })
            .count();
        assert_eq!(written, MAX_GROUPS + 1);
        let times: u64 = repeats.all().iter().filter_map(|record| record.times).sum();
        assert_eq!(times as usize, 9 * MAX_GROUPS - 1, "nobody is forgotten");
    }
}
