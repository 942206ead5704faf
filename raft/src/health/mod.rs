//! `HealthMonitor` probes every link between members from both ends and shares the results with all nodes.
//!
//! | Module | Purpose |
//! |---|---|
//! | `headroom` | the free disk space of the members |
//! | [`link`] | one link as this node measures it, with hysteresis |
//! | [`report`] | the link reports that nodes exchange |
//! | [`datagram`] | reports over UDP, which reveal one-way packet loss |
//! | [`judge`] | combines reports to find one-way links and dead or partitioned members |
//! | [`view`] | the view shown to operators |
//!
//! Once per interval, each node probes every other member over a dedicated connection to the Raft port. The probe and
//! its reply carry all fresh reports that the sender has, so reports spread over any remaining path. The monitor never
//! waits for Raft or blocks it.

mod datagram;
mod headroom;
mod judge;
mod link;
mod report;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use hyper::StatusCode;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

pub use crate::network::traffic::Connections;
pub use crate::report::alarms::Alarm;
pub use view::{Fault, HealthView, LinkHealth, LinkState, MemberHealth, MemberState};

use self::datagram::{Datagrams, HealthDatagram, Key};
use self::headroom::Headroom;
use self::judge::{Debouncer, Evidence};
use self::link::Link;
use self::report::{LinkReport, Message, Report, Reports};
use crate::host;
use crate::network::path;
use crate::network::peers::Peers;
use crate::network::pool::{CallError, Pool};
use crate::network::wire::{self, Malformed};
use crate::report::alarms::{self, Alarms};
use crate::time::boot_clock::{self, Moment};
use crate::time::log_clock::{ClockReport, LogClock, Skews};
use crate::types::NodeId;

/// The maximum probe timeout; a shorter interval lowers it.
const MAX_PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// A report is fresh for this many intervals. A relayed report is up to two intervals old on arrival.
const FRESH: u32 = 4;
/// A member counts as heard for this many intervals after its last datagram.
const HEARD: u32 = 2;
/// Consecutive observations required before reporting a state that depends on several nodes' reports. Reports change at
/// different times, and for up to three intervals a mix of old and new ones can suggest a wrong state.
const MIN_OBSERVATIONS: u32 = 4;
/// The timeout for resolving a member's address.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(200);

/// A monitored member.
#[derive(Clone, Debug)]
pub(crate) struct Watched {
    pub(crate) voter: bool,
    /// `host:port` of its Raft listener.
    pub(crate) raft: String,
}

/// The monitored members by id.
pub(crate) type Roster = BTreeMap<NodeId, Watched>;

/// Returns the current members.
pub(crate) type RosterSource = Box<dyn Fn() -> Roster + Send + Sync>;

/// Probes the other members and combines all nodes' reports into a health view.
pub(crate) struct HealthMonitor {
    me: NodeId,
    interval: Duration,
    /// The round-trip time at which a link counts as slow.
    slow_from: Duration,
    peers: Peers,
    datagrams: Option<Arc<Datagrams>>,
    clock: Arc<LogClock>,
    alarms: Arc<Alarms>,
    roster: OnceLock<RosterSource>,
    state: Mutex<State>,
}

struct State {
    roster: Roster,
    incarnation: u64,
    round: u64,
    links: BTreeMap<NodeId, Link>,
    heard: BTreeMap<NodeId, LastDatagram>,
    reports: Reports,
    /// The last alarms of each other member. They remain visible after a member has stopped because of one.
    alarms: BTreeMap<NodeId, Vec<Alarm>>,
    headroom: Headroom,
    shown_links: Debouncer<(NodeId, NodeId), LinkState>,
    shown_members: Debouncer<NodeId, MemberState>,
}

/// The newest datagram of a member.
#[derive(Clone, Copy)]
struct LastDatagram {
    at: Moment,
    incarnation: u64,
    round: u64,
}

impl HealthMonitor {
    /// Creates a monitor without starting it. `listener` is the address of this node's Raft listener.
    pub(crate) async fn new(
        config: &conf::ClusterConfig,
        me: NodeId,
        cluster_id: &str,
        listener: Option<SocketAddr>,
        peers: Peers,
        clock: Arc<LogClock>,
        alarms: Arc<Alarms>,
    ) -> Arc<Self> {
        let datagrams = match listener.filter(|_| !config.cluster.secret.is_empty()) {
            None => None,
            Some(address) => match Datagrams::bind(address, Key::new(cluster_id, peers.secrets())).await {
                Ok(datagrams) => Some(Arc::new(datagrams)),
                Err(error) => {
                    tracing::warn!(%address, %error, "no UDP port: one-way packet loss cannot be detected");
                    None
                }
            },
        };
        let state = State {
            roster: Roster::new(),
            incarnation: host::unix_ms(),
            round: 0,
            links: BTreeMap::new(),
            heard: BTreeMap::new(),
            reports: Reports::default(),
            alarms: BTreeMap::new(),
            headroom: Headroom::default(),
            shown_links: Debouncer::default(),
            shown_members: Debouncer::default(),
        };
        Arc::new(Self {
            me,
            interval: config.raft.health_interval,
            slow_from: config.raft.heartbeat_interval / 2,
            peers,
            datagrams,
            clock,
            alarms,
            roster: OnceLock::new(),
            state: Mutex::new(state),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends probes and receives datagrams. Never returns.
    pub(crate) async fn run(self: Arc<Self>, roster: RosterSource) {
        // Only the first call sets the source.
        let _ = self.roster.set(roster);
        tokio::join!(self.measure(), self.listen());
    }

    async fn measure(&self) {
        let mut ticks = tokio::time::interval(self.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.round(self.roster()).await;
        }
    }

    fn roster(&self) -> Roster {
        self.roster.get().map(|members| members()).unwrap_or_default()
    }

    async fn listen(&self) {
        let Some(datagrams) = &self.datagrams else { return };
        loop {
            let beat = datagrams.receive().await;
            let mut state = self.state();
            if beat.is_for(self.me, state.incarnation) {
                state.hear(beat.report, self.interval);
            }
        }
    }

    /// Probes all other members concurrently.
    async fn round(&self, roster: Roster) {
        let (report, body, incarnations) = {
            let mut state = self.state();
            state.adopt(roster, self.me);
            let report = state.renew(self.me, self.interval, self.clock.report());
            (report, self.message(&state), state.reports.incarnations())
        };
        let mut asking = JoinSet::new();
        for (id, pool) in self.pools() {
            let (body, wait) = (body.clone(), self.interval.min(MAX_PROBE_TIMEOUT));
            let beat = self.datagrams.clone().zip(incarnations.get(&id)).map(|(datagrams, incarnation)| {
                (datagrams, HealthDatagram { to: id, incarnation: *incarnation, report: report.clone() })
            });
            asking.spawn(async move {
                let ((), answer) = tokio::join!(send_beat(beat, &pool), ask(&pool, body, wait));
                (id, answer)
            });
        }
        while let Some(asked) = asking.join_next().await {
            // Only a panic ends such a task early.
            let Ok((id, answer)) = asked else { continue };
            self.answered(id, answer);
        }
        let mut state = self.state();
        state.renew(self.me, self.interval, self.clock.report());
        state.judge(self.me, self.interval);
    }

    /// Fetches the other members' clocks without waiting for the next round. Returns true once the leader has reported
    /// the log time, or false once `wanted` members and the leader have replied or failed.
    pub(crate) async fn fetch_clocks(&self, wanted: usize, leader: Option<NodeId>) -> bool {
        let roster = self.roster();
        let body = {
            let mut state = self.state();
            state.adopt(roster, self.me);
            state.renew(self.me, self.interval, self.clock.report());
            self.message(&state)
        };
        // The remaining calls run to completion: an aborted call closes its connection, perhaps amid the handshake.
        let mut asking = FuturesUnordered::new();
        for (id, pool) in self.pools() {
            let body = body.clone();
            asking.push(crate::spawn(async move { (id, ask(&pool, body, MAX_PROBE_TIMEOUT).await) }));
        }
        let (mut answers, mut awaited) = (0, leader.filter(|leader| *leader != self.me));
        while (answers < wanted || awaited.is_some())
            && let Some(asked) = asking.next().await
        {
            let Ok((id, answer)) = asked else { continue };
            let is_leader = awaited.take_if(|leader| *leader == id).is_some();
            let Ok((_, message)) = answer else { continue };
            answers += usize::from(!message.reports.is_empty());
            let has_time =
                message.reports.iter().any(|report| report.node == id && report.clock.log.is_some());
            self.state().take(message, id, self.me);
            if is_leader && has_time {
                return true;
            }
        }
        false
    }

    fn message(&self, state: &State) -> Vec<u8> {
        wire::encode(&Message {
            reports: state.told(self.interval),
            alarms: self.alarms.active(),
            headroom: state.headroom.own,
        })
    }

    fn pools(&self) -> Vec<(NodeId, Arc<Pool>)> {
        let state = self.state();
        let others = state.roster.iter().filter(|(id, _)| **id != self.me);
        others.map(|(id, member)| (*id, self.peers.at(*id, &member.raft))).collect()
    }

    fn answered(&self, id: NodeId, answer: Result<(Duration, Message), Fault>) {
        let mut state = self.state();
        let link = state.links.entry(id).or_default();
        match answer {
            Ok((took, message)) => {
                link.answered(took, self.slow_from);
                self.peers.traffic(id).round_trip(took);
                state.take(message, id, self.me);
            }
            Err(fault) => link.failed(fault),
        }
    }

    /// Stores the reports in a member's probe and returns the reply.
    pub(crate) fn answer(&self, sender: NodeId, body: &[u8]) -> Result<Vec<u8>, Malformed> {
        let message: Message = wire::decode(body)?;
        let mut state = self.state();
        state.take(message, sender, self.me);
        // The reply must carry current clock readings.
        state.renew(self.me, self.interval, self.clock.report());
        Ok(self.message(&state))
    }

    /// Publishes this node's free disk space, and returns that of the members that a write needs.
    pub(crate) fn share_headroom(
        &self,
        own: u64,
        leader: Option<NodeId>,
        voters: &[BTreeSet<NodeId>],
    ) -> u64 {
        let mut state = self.state();
        state.headroom.own = (own < u64::MAX).then_some(own);
        let is_down = |id| state.links.get(&id).is_some_and(|link| link.measured == link::Measured::Down);
        state.headroom.of_quorum(self.me, leader, voters, is_down)
    }

    /// Whether recent probes to a member have failed.
    pub(crate) fn is_down(&self, id: NodeId) -> bool {
        self.state().links.get(&id).is_some_and(|link| link.measured == link::Measured::Down)
    }

    /// The other members that report a fault of their disk or storage.
    pub(crate) fn impaired(&self) -> Vec<NodeId> {
        self.state()
            .alarms
            .iter()
            .filter(|(_, alarms)| alarms::impair_leading(alarms))
            .map(|(id, _)| *id)
            .collect()
    }

    /// Whether recent probes to any member have failed.
    pub(crate) fn is_any_down(&self) -> bool {
        self.state().links.values().any(|link| link.measured == link::Measured::Down)
    }

    /// How long a member's reports may be in transit: the last round-trip time, or else the maximum probe timeout.
    pub(crate) fn transit(&self, id: NodeId) -> Duration {
        self.state().links.get(&id).and_then(|link| link.last_round_trip).unwrap_or(MAX_PROBE_TIMEOUT)
    }

    /// The estimated current clocks of the members with fresh reports.
    pub(crate) fn clocks(&self) -> BTreeMap<NodeId, ClockReport> {
        self.state().reports.clocks(self.interval * FRESH, boot_clock::best_effort())
    }

    /// The reported state of all links and members.
    pub(crate) fn view(&self) -> HealthView {
        let roster = self.roster();
        let skews = self.clock.skews(self.me);
        let state = self.state();
        let now = boot_clock::best_effort();
        let members: BTreeSet<NodeId> = roster.keys().copied().collect();
        let evidence = state.evidence(self.me, &members, self.interval, now);
        let voters = roster.iter().filter(|(_, member)| member.voter).map(|(id, _)| *id).collect();
        let links = pairs(&members).map(|(from, to)| {
            let shown = state.shown_links.shown((from, to));
            let reported = evidence.reported(from, to);
            let works = matches!(shown, LinkState::Up | LinkState::Slow | LinkState::OneWay);
            LinkHealth {
                from,
                to,
                state: shown,
                round_trip_us: reported.and_then(|link| link.round_trip_us).filter(|_| works),
                fault: reported.and_then(|link| link.fault),
            }
        });
        HealthView {
            node: self.me,
            quorum: evidence.quorum(&voters),
            links: links.collect(),
            members: roster
                .iter()
                .map(|(id, member)| self.member(&state, *id, member, &skews, now))
                .collect(),
            log_time_skew_ms: skews.log,
        }
    }

    fn member(
        &self,
        state: &State,
        id: NodeId,
        member: &Watched,
        skews: &Skews,
        now: Moment,
    ) -> MemberHealth {
        let age = if id == self.me { Some(Duration::ZERO) } else { state.reports.age(id, now) };
        let told = || state.alarms.get(&id).cloned().unwrap_or_default();
        MemberHealth {
            alarms: if id == self.me { self.alarms.active() } else { told() },
            id,
            voter: member.voter,
            state: state.shown_members.shown(id),
            clock_skew_ms: skews.members.get(&id).copied(),
            heard_ms: age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
            connections: (id != self.me).then(|| self.peers.traffic(id).connections()),
        }
    }
}

impl State {
    /// Updates the members and drops the state of former ones.
    fn adopt(&mut self, roster: Roster, me: NodeId) {
        let members: BTreeSet<NodeId> = roster.keys().copied().collect();
        self.links.retain(|id, _| members.contains(id) && *id != me);
        self.heard.retain(|id, _| members.contains(id));
        self.alarms.retain(|id, _| members.contains(id));
        self.headroom.keep(&members);
        self.reports.keep(&members);
        self.shown_members.keep(|id| members.contains(&id));
        self.shown_links.keep(|(from, to)| members.contains(&from) && members.contains(&to));
        self.roster = roster;
    }

    /// Creates this node's next report.
    fn renew(&mut self, me: NodeId, interval: Duration, clock: ClockReport) -> Report {
        self.round += 1;
        let now = boot_clock::best_effort();
        let others: Vec<NodeId> = self.roster.keys().copied().filter(|id| *id != me).collect();
        let links = others.into_iter().map(|to| {
            let link = self.links.entry(to).or_default();
            let heard = self.heard.get(&to);
            let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
            LinkReport {
                to,
                measured: link.measured,
                fault: link.fault,
                round_trip_us: link.round_trip.map(micros),
                hears: heard.is_some_and(|heard| now.saturating_sub(heard.at) <= interval * HEARD),
            }
        });
        let links = links.collect();
        let report = Report { node: me, incarnation: self.incarnation, round: self.round, links, clock };
        self.reports.put(report.clone(), now);
        report
    }

    /// The reports to send to other members.
    fn told(&self, interval: Duration) -> Vec<Report> {
        self.reports.told(interval * FRESH, boot_clock::best_effort())
    }

    /// Stores the alarms and report of `sender`, and the reports that it relays.
    fn take(&mut self, Message { reports, alarms, headroom }: Message, sender: NodeId, me: NodeId) {
        let now = boot_clock::best_effort();
        // A node that is starting sends neither.
        if self.roster.contains_key(&sender) && !(reports.is_empty() && alarms.is_empty()) {
            self.alarms.insert(sender, alarms);
            self.headroom.report(sender, headroom);
        }
        for report in reports {
            if report.node == me || !self.roster.contains_key(&report.node) {
                continue;
            }
            if report.node == sender {
                self.reports.put(report, now);
            } else {
                self.reports.take(report, now);
            }
        }
    }

    /// Records a received datagram. Replays are ignored.
    fn hear(&mut self, report: Report, interval: Duration) {
        let (node, incarnation, round, now) =
            (report.node, report.incarnation, report.round, boot_clock::best_effort());
        if !self.roster.contains_key(&node) {
            return;
        }
        let is_known = |incarnation| {
            let fresh = self.reports.fresh(interval * FRESH, now);
            fresh.get(&node).is_some_and(|known| known.incarnation == incarnation)
        };
        let is_new = match self.heard.get(&node) {
            Some(heard) if heard.incarnation == incarnation => round > heard.round,
            Some(heard) => incarnation > heard.incarnation || is_known(incarnation),
            None => true,
        };
        if is_new {
            self.heard.insert(node, LastDatagram { at: now, incarnation, round });
            // Usually the same report has already arrived over TCP.
            self.reports.take(report, now);
        }
    }

    fn evidence<'a>(
        &'a self,
        me: NodeId,
        members: &'a BTreeSet<NodeId>,
        interval: Duration,
        now: Moment,
    ) -> Evidence<'a> {
        let mut reports = self.reports.fresh(interval * FRESH, now);
        reports.retain(|node, _| members.contains(node));
        Evidence { me, members, reports }
    }

    /// Evaluates all reports and logs state changes.
    fn judge(&mut self, me: NodeId, interval: Duration) {
        let members: BTreeSet<NodeId> = self.roster.keys().copied().collect();
        let evidence = self.evidence(me, &members, interval, boot_clock::best_effort());
        let links: Vec<_> = pairs(&members).map(|(from, to)| (from, to, evidence.link(from, to))).collect();
        let states: Vec<_> = members.iter().map(|id| (*id, evidence.member(*id))).collect();
        let details: BTreeMap<NodeId, LinkReport> = links
            .iter()
            .filter_map(|(from, to, _)| {
                Some((*to, evidence.reported(*from, *to).filter(|_| *from == me)?.clone()))
            })
            .collect();
        for (from, to, state) in links {
            let is_about_one_way = [state, self.shown_links.shown((from, to))].contains(&LinkState::OneWay);
            let needed = if is_about_one_way && state != LinkState::Up { MIN_OBSERVATIONS } else { 1 };
            if let Some(was) = self.shown_links.see((from, to), state, needed).filter(|_| from == me) {
                tell_link(me, to, was, state, details.get(&to));
            }
        }
        for (member, state) in states {
            let needed = if state == MemberState::Up { 1 } else { MIN_OBSERVATIONS };
            if let Some(was) = self.shown_members.see(member, state, needed) {
                tell_member(me, member, was, state);
            }
        }
    }
}

fn pairs(members: &BTreeSet<NodeId>) -> impl Iterator<Item = (NodeId, NodeId)> {
    members
        .iter()
        .flat_map(move |from| members.iter().filter(move |to| *to != from).map(move |to| (*from, *to)))
}

/// Logs a link state change. Each node logs only its own links, to avoid duplicates.
fn tell_link(node: NodeId, peer: NodeId, was: LinkState, state: LinkState, link: Option<&LinkReport>) {
    let fault = link.and_then(|link| link.fault).map_or("", Fault::name);
    let round_trip_us = link.and_then(|link| link.round_trip_us).unwrap_or(0);
    if matches!(state, LinkState::Up | LinkState::Unknown) {
        tracing::info!(node, peer, %was, %state, round_trip_us, "link state changed");
    } else {
        tracing::warn!(node, peer, %was, %state, fault, round_trip_us, "link state changed");
    }
    if link.is_some_and(|link| link.fault == Some(Fault::Rejected)) {
        tracing::warn!(node, peer, "the peer refuses this node: its cluster.id or cluster.secret differs");
    }
}

fn tell_member(node: NodeId, member: NodeId, was: MemberState, state: MemberState) {
    if matches!(state, MemberState::Up | MemberState::Unknown) {
        tracing::info!(node, member, %was, %state, "member state changed");
    } else {
        tracing::warn!(node, member, %was, %state, "member state changed");
    }
}

/// Sends the members the alarm that is stopping this node. They show it until the node reports again.
pub(crate) async fn leave_alarm(members: Vec<Arc<Pool>>, alarm: Alarm) {
    let body = wire::encode(&Message { reports: Vec::new(), alarms: vec![alarm], headroom: None });
    let mut telling = JoinSet::new();
    for pool in members {
        let body = body.clone();
        telling.spawn(async move { drop(ask(&pool, body, MAX_PROBE_TIMEOUT).await) });
    }
    telling.join_all().await;
}

/// Probes one member. Any reply other than a rejection of this node shows that the link works.
async fn ask(pool: &Pool, body: Vec<u8>, wait: Duration) -> Result<(Duration, Message), Fault> {
    let began = Instant::now();
    let answer = pool.call(path::HEALTH, body, began + wait).await;
    let took = began.elapsed();
    match answer {
        Ok(answer) => Ok((took, wire::decode(&answer).unwrap_or_default())),
        // The member is starting and has no reports yet.
        Err(CallError::Refused { status: StatusCode::SERVICE_UNAVAILABLE, .. }) => {
            Ok((took, Message::default()))
        }
        Err(CallError::Refused { .. }) => Err(Fault::Rejected),
        Err(CallError::Lost { .. }) => Err(Fault::NoAnswer),
        Err(CallError::NotSent { kind, .. }) => Err(match kind {
            Some(std::io::ErrorKind::ConnectionRefused) => Fault::Refused,
            Some(_) => Fault::Silent,
            None => Fault::NoAnswer,
        }),
    }
}

async fn send_beat(beat: Option<(Arc<Datagrams>, HealthDatagram)>, pool: &Pool) {
    let Some((datagrams, beat)) = beat else { return };
    let address = match pool.last_address() {
        Some(address) => Some(address),
        None => look_up(pool.address()).await,
    };
    if let Some(address) = address {
        datagrams.send(&beat, address);
    }
}

async fn look_up(address: &str) -> Option<SocketAddr> {
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host(address)).await;
    found.ok()?.ok()?.next()
}
