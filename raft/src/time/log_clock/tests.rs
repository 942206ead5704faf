use super::*;

const HOUR: Duration = Duration::from_secs(3600);
const START: Duration = Duration::from_secs(1_800_000_000);

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// The clocks at `monotonic` after the start, with the wall clock fast by `ahead`.
fn at(monotonic: Duration, ahead: Duration) -> Now {
    Now { monotonic, wall: START + monotonic + ahead }
}

fn right(monotonic: Duration) -> Now {
    at(monotonic, Duration::ZERO)
}

fn ms(since_start: Duration) -> u64 {
    millis(START + since_start)
}

/// A report made at `now` by a wall clock that is fast by `ahead`.
fn wall(now: Duration, ahead: Duration) -> ClockReport {
    ClockReport { wall: START + now + ahead, log: None }
}

#[test]
fn a_lone_wall_clock_that_jumps_an_hour_ahead_and_back_moves_the_log_by_half_a_percent() {
    let mut state = State::default();
    assert_eq!(state.next(right(secs(0))), ms(secs(0)));
    let mut last = state.next(at(secs(1), HOUR));
    assert_eq!(last, ms(secs(1)) + 5);
    for second in 2..100 {
        let next = state.next(at(secs(second), HOUR));
        assert_eq!(next - last, 1005);
        last = next;
    }
    // Once the wall clock is corrected, the log time runs slightly slow until it matches.
    for second in 100..300 {
        let next = state.next(right(secs(second)));
        assert!((995..=1000).contains(&(next - last)), "{}", next - last);
        last = next;
    }
    assert_eq!(last, ms(secs(299)));
}

#[test]
fn many_batches_in_a_short_time_gain_no_more_than_one() {
    let mut state = State::default();
    state.next(right(secs(0)));
    for micros in 1..=1_000_000 {
        state.next(at(Duration::from_micros(micros), HOUR));
    }
    assert_eq!(state.next(at(secs(1), HOUR)), ms(secs(1)) + 5);
}

#[test]
fn a_log_that_is_an_hour_ahead_of_all_clocks_goes_on_at_the_pace_of_the_monotonic_clock() {
    let mut state = State { floor: START + HOUR, ..State::default() };
    assert_eq!(state.next(right(secs(0))), ms(HOUR));
    assert_eq!(state.next(right(secs(10))), ms(HOUR + secs(10)) - 50);
}

#[test]
fn one_wrong_clock_of_three_is_ignored() {
    for wrong in [HOUR, Duration::ZERO] {
        let mut state = State::default();
        let clocks = BTreeMap::from([(2, wall(secs(0), wrong)), (3, wall(secs(0), Duration::ZERO))]);
        state.heard(1, None, &clocks, right(secs(0)));
        assert_eq!(state.next(right(secs(0))), ms(secs(0)));
        let own = Now { monotonic: secs(60), wall: START - HOUR };
        let clocks =
            BTreeMap::from([(2, wall(secs(60), Duration::ZERO)), (3, wall(secs(60), Duration::ZERO))]);
        state.heard(1, Some(1), &clocks, own);
        assert_eq!(state.next(own), ms(secs(60)));
        assert_eq!(state.skews(1, own).members[&1], -3_660_000);
    }
}

#[test]
fn a_member_does_not_trust_its_own_wall_clock_alone() {
    let mut state = State { floor: START, needed: 1, ..State::default() };
    assert_eq!((state.is_known(), state.reading(at(secs(5), HOUR))), (false, START));
    state.heard(1, None, &BTreeMap::from([(2, wall(secs(5), Duration::ZERO))]), at(secs(5), HOUR));
    state.heard(1, None, &BTreeMap::new(), at(secs(20), HOUR));
    assert_eq!((state.is_known(), state.next(at(secs(20), HOUR))), (true, ms(secs(20))));
}

#[test]
fn only_a_majority_of_clocks_changes_the_offset_and_then_the_log_keeps_its_pace() {
    let mut state = State { needed: 1, ..State::default() };
    let mut hear = |other, own| {
        state.heard(1, Some(1), &BTreeMap::from([(2, wall(secs(0), other))]), at(secs(0), own));
        state.next(at(secs(0), own));
        state.better_offset(at(secs(0), own))
    };
    assert_eq!(hear(HOUR, HOUR), None);
    assert_eq!(hear(HOUR, Duration::ZERO), None);
    assert_eq!(hear(Duration::ZERO, Duration::ZERO), Some(3_600_000));
    state.offset = 3_600_000;
    assert_eq!(state.next(right(secs(1000))), ms(HOUR + secs(1000)));
    assert_eq!(state.better_offset(right(secs(1000))), None);
}

#[test]
fn the_earlier_of_two_clocks_is_used() {
    let mut state = State::default();
    state.heard(1, None, &BTreeMap::from([(2, wall(secs(0), Duration::ZERO))]), at(secs(0), HOUR));
    assert_eq!(state.next(at(secs(0), HOUR)), ms(secs(0)));
}

#[test]
fn a_new_leader_continues_the_log_time_regardless_of_its_wall_clock() {
    let mut old = State::default();
    old.next(right(secs(0)));
    for own in [START - HOUR, START + HOUR] {
        let mut new = State::default();
        let own = |monotonic| Now { monotonic, wall: own + monotonic };
        let told = ClockReport { wall: START + secs(30), log: Some(old.reading(right(secs(30)))) };
        new.heard(2, Some(1), &BTreeMap::from([(1, told)]), own(secs(30)));
        // The old leader is gone, and no other member reports.
        new.heard(2, None, &BTreeMap::new(), own(secs(36)));
        let next = new.next(own(secs(36)));
        assert!(next.abs_diff(ms(secs(36))) <= 30, "{next} and {}", ms(secs(36)));
    }
}

#[test]
fn a_slow_link_to_the_leader_sets_no_time_back() {
    let mut state = State { transit: Duration::from_millis(700), ..State::default() };
    for second in 1..20 {
        let (now, late) = (secs(second), Duration::from_millis(if second == 1 { 0 } else { 350 }));
        let said = ClockReport { wall: START + now, log: Some(START + now - late) };
        state.heard(2, Some(1), &BTreeMap::from([(1, said)]), right(now));
        assert_eq!(millis(state.reading(right(now))), ms(now));
    }
}

#[test]
fn a_delayed_report_is_ignored_but_a_persistent_lead_is_corrected() {
    let said = |now, log| BTreeMap::from([(1, ClockReport { wall: START + now, log: Some(START + log) })]);
    let mut state = State::default();
    let mut hear = |monotonic, log| {
        state.heard(2, Some(1), &said(monotonic, log), right(monotonic));
        millis(state.reading(right(monotonic)))
    };
    assert_eq!(hear(secs(1), secs(1)), ms(secs(1)));
    // This report is delayed by 900 ms; the next is not.
    assert_eq!(hear(secs(2), Duration::from_millis(1100)), ms(secs(2)));
    assert_eq!(hear(secs(3), secs(3)), ms(secs(3)));
    // If the leader's reports stay behind, the least delayed one is eventually adopted.
    for late in [400, 150, 300] {
        assert_eq!(hear(secs(4), secs(4) - Duration::from_millis(late)), ms(secs(4)));
    }
    let steering = 15;
    let (then, told) = (secs(7), secs(7) - Duration::from_millis(200));
    assert_eq!(hear(then, told), ms(then) - 150 + steering);
}

#[test]
fn a_restarted_node_takes_the_time_from_a_peer_or_else_the_wall_clocks() {
    let knows = ClockReport { wall: START, log: Some(START - HOUR) };
    let mut state = State::default();
    state.heard(1, None, &BTreeMap::from([(2, knows)]), right(secs(0)));
    assert_eq!(state.next(right(secs(0))), ms(secs(0)) - 3_600_000);
    let mut state = State { floor: START - HOUR, ..State::default() };
    state.heard(1, None, &BTreeMap::from([(2, wall(secs(0), Duration::ZERO))]), right(secs(0)));
    assert_eq!(state.next(right(secs(0))), ms(secs(0)));
}

#[test]
fn a_time_from_followers_is_raised_until_the_leader_answers_or_this_node_leads_or_time_is_up() {
    let late = |by: u64, now: Duration| {
        let log = Some(START + now - Duration::from_millis(by));
        BTreeMap::from([(2, ClockReport { wall: START + now, log })])
    };
    let learning = || {
        let mut state = State::default();
        for (said, lag) in [(700, 700), (400, 400), (600, 400)] {
            state.heard(1, None, &late(said, secs(1)), right(secs(1)));
            assert_eq!(millis(state.reading(right(secs(1)))), ms(secs(1)) - lag);
        }
        state
    };
    for (leader, then) in [(Some(2), secs(1)), (Some(1), secs(1)), (None, secs(1) + LEARNING)] {
        let mut state = learning();
        state.heard(1, leader, &late(400, then), right(then));
        assert!(!state.is_learning(right(then)));
        let settled = state.reading(right(then));
        state.heard(1, None, &late(0, then), right(then));
        assert_eq!(state.reading(right(then)), settled, "{leader:?}");
    }
}

#[test]
fn the_time_never_falls_below_that_of_the_log() {
    let mut state = State::default();
    let first = state.next(right(secs(0)));
    state.applied(START + secs(5), right(secs(1)));
    assert_eq!(state.next(right(secs(1))), first + 5000);
    // A slow leader reports an earlier time.
    let late = ClockReport { wall: START, log: Some(START) };
    for second in 1..20 {
        state.heard(1, Some(2), &BTreeMap::from([(2, late)]), right(secs(second)));
        assert!(state.next(right(secs(second))) >= first + 5000);
    }
}

#[test]
fn only_a_leader_with_the_clocks_of_a_majority_chooses_the_time() {
    let (clock, walls) = (LogClock::of_member(0), BTreeMap::from([(2, wall(secs(0), Duration::ZERO))]));
    for (leader, clocks, is_chosen) in [(1, &BTreeMap::new(), false), (2, &walls, false), (1, &walls, true)] {
        clock.heard(1, Some(leader), Duration::ZERO, clocks);
        assert_eq!((clock.may_propose(), clock.report().log.is_some()), (is_chosen, is_chosen));
    }
}

#[test]
fn clock_steps_around_the_warning_and_offset_limits() {
    for step in [SKEW, STEP, -SKEW, -STEP].into_iter().flat_map(|n| n - 1..=n + 1) {
        let mut state = State::default();
        state.next(right(secs(0)));
        let now = Now { monotonic: secs(0), wall: shifted(START, step) };
        state.warn(1, now);
        assert_eq!(state.warned.contains_key(&None), step.abs() >= SKEW, "{step}");
        assert_eq!(state.better_offset(now), (step.abs() >= STEP).then_some(-step));
    }
}

/// The leader of three, at the start of its log. Each follower's clock is ahead, and its report late, by these times.
fn leader_hearing(own: Millis, followers: [(Millis, Millis); 2]) -> (State, Now) {
    let mut state = State { needed: 1, anchor: Some(Anchor { log: START, at: secs(0) }), ..State::default() };
    let said = |(ahead, late): (Millis, Millis)| ClockReport {
        wall: shifted(START, ahead - late),
        log: Some(shifted(START, -late)),
    };
    let now = Now { monotonic: secs(0), wall: shifted(START, own) };
    state.heard(1, Some(1), &(2..).zip(followers.map(said)).collect(), now);
    (state, now)
}

#[test]
fn the_offset_follows_a_step_of_a_majority_but_no_single_clock_and_no_slow_link() {
    for (own, followers, offset) in [
        (-200, [(-200, 0), (0, 0)], Some(200)),
        (-199, [(-199, 0), (-199, 0)], None),
        (0, [(200, 0), (200, 0)], Some(-200)),
        (-4000, [(-4000, 700), (-4000, 700)], Some(4000)),
        (-3700, [(-4000, 0), (-4300, 0)], Some(4000)),
        (-4000, [(0, 0), (0, 0)], None),
        (4000, [(0, 0), (-4000, 0)], None),
        (0, [(0, 5000), (0, 5000)], None),
        (-4000, [(0, 700), (0, 700)], None),
    ] {
        let (mut state, now) = leader_hearing(own, followers);
        assert_eq!(state.better_offset(now), offset, "{own} {followers:?}");
        state.offset = offset.unwrap_or(0);
        assert_eq!(state.better_offset(now), None, "writes go on once it is stored");
    }
}

#[test]
fn a_late_report_without_a_log_time_is_no_step_up_to_the_longest_transit() {
    for late in [MAX_TRANSIT + STEP - 1, MAX_TRANSIT + STEP] {
        let (mut state, now) = leader_hearing(0, [(0, late); 2]);
        state.others.values_mut().for_each(|other| other.offset = None);
        assert_eq!(state.better_offset(now).is_some(), late == MAX_TRANSIT + STEP);
    }
}

#[test]
fn a_member_notices_a_step_of_its_own_clock_from_half_the_limit() {
    let state = State { compared: Some(right(secs(1)).boot_time()), ..State::default() };
    for step in [99, 100, -99, -100] {
        let now = Now { monotonic: secs(60), wall: shifted(START + secs(60), step) };
        assert_eq!(state.has_stepped(now), step.abs() == STEP / 2);
    }
}
