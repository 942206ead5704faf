//! Links that are cut or slow.

use std::ops::Range;
use std::time::Duration;

use checker::plan::Kind;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::others;
use crate::world::{MACHINES, VOTERS, World};

/// The one-way latency of a slow link, in milliseconds.
const SLOW_MS: Range<u64> = 40..400;

/// Impairs links of the machine in `slot`, or, for a matrix, of a random minority. Returns the links.
pub(super) fn impair(world: &mut World, kind: Kind, slot: usize) -> Vec<(usize, usize)> {
    let mut peers = others(world, slot);
    peers.shuffle(&mut world.random);
    let to_all = || (0..MACHINES).filter(|other| *other != slot).map(|other| (slot, other));
    let both_ways = |(from, to)| [(from, to), (to, from)];
    let links: Vec<(usize, usize)> = match kind {
        Kind::Slow => {
            let latency = Duration::from_millis(world.random.random_range(SLOW_MS));
            world.trace.say(format_args!("the links of machine {} take {latency:?}", slot + 1));
            to_all().for_each(|(from, to)| world.network.delay(from, to, latency));
            return to_all().collect();
        }
        Kind::OneWay if world.random.random() => to_all().collect(),
        Kind::OneWay => to_all().map(|(from, to)| (to, from)).collect(),
        Kind::CutLink => both_ways((slot, peers[0])).into(),
        Kind::OneFollower => to_all().filter(|(_, to)| *to != peers[0]).flat_map(both_ways).collect(),
        Kind::LinkMatrix => {
            let majority = &peers[..=VOTERS / 2];
            let members = world.members();
            let all = members.iter().flat_map(|from| members.iter().map(move |to| (*from, *to)));
            let outside =
                all.filter(|(from, to)| from != to && !(majority.contains(from) && majority.contains(to)));
            outside.filter(|_| world.random.random()).collect()
        }
        _ => to_all().flat_map(both_ways).collect(),
    };
    let names: Vec<String> = links.iter().map(|(from, to)| format!("{}>{}", from + 1, to + 1)).collect();
    world.trace.say(format_args!("cut: {}", names.join(" ")));
    links.iter().for_each(|(from, to)| world.network.cut(*from, *to));
    links
}
