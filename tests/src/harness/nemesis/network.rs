//! Silent packet loss and slow links.

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::Fault;
use crate::harness::deployment::Deployment;
use crate::harness::failure::{Failure, Result};
use crate::netns::Network;

fn network(deployment: &Deployment) -> Result<&Network> {
    deployment.network.as_ref().ok_or_else(|| Failure::Machine("there are no namespaces".to_owned()))
}

/// Directions in which every packet is lost.
pub(super) struct Cut {
    /// The cut directions, as source and destination slots.
    lost: Vec<(usize, usize)>,
    /// Control directions, which work unless another fault cuts them.
    beside: Vec<(usize, usize)>,
    /// The number of control directions that were seen to work.
    works: usize,
}

impl Cut {
    /// Cuts a node off from all others in both directions.
    pub(super) fn isolating(slot: usize, others: &[usize]) -> Self {
        let lost = others.iter().flat_map(|other| [(slot, *other), (*other, slot)]).collect();
        let beside = others.windows(2).map(|two| (two[0], two[1])).collect();
        Self { lost, beside, works: 0 }
    }

    /// Drops either all outbound or all inbound peer traffic of a node.
    pub(super) fn one_way(slot: usize, others: &[usize], lot: u64) -> Self {
        let out: Vec<_> = others.iter().map(|other| (slot, *other)).collect();
        let back: Vec<_> = others.iter().map(|other| (*other, slot)).collect();
        let (lost, beside) = if lot.is_multiple_of(2) { (out, back) } else { (back, out) };
        Self { lost, beside, works: 0 }
    }

    /// Cuts a node off from all but the first of `others`, in both directions.
    pub(super) fn leaving_one(slot: usize, others: &[usize]) -> Self {
        Self { beside: vec![(slot, others[0])], ..Self::isolating(slot, &others[1..]) }
    }

    /// Random directions from and to a minority that includes `slot`. Also returns the rest of that minority.
    pub(super) fn matrix(slot: usize, mut others: Vec<usize>, lot: u64) -> (Vec<usize>, Self) {
        let mut lots = StdRng::seed_from_u64(lot);
        others.shuffle(&mut lots);
        let (minority, majority) = others.split_at((others.len() / 2).saturating_sub(1));
        let nodes = [&[slot], minority, majority].concat();
        let (mut lost, is_symmetric) = (Vec::new(), lots.random());
        for (place, &one) in nodes[..=minority.len()].iter().enumerate() {
            for &other in &nodes[place + 1..] {
                // At least one direction is lost.
                let out = lost.is_empty() || lots.random();
                let back = if is_symmetric { out } else { lots.random() };
                lost.extend(out.then_some((one, other)).into_iter().chain(back.then_some((other, one))));
            }
        }
        let beside = majority.windows(2).map(|two| (two[0], two[1])).collect();
        (minority.to_vec(), Self { lost, beside, works: 0 })
    }

    /// Cuts the link between two nodes in both directions.
    pub(super) fn between(one: usize, other: usize) -> Self {
        Self { lost: vec![(one, other), (other, one)], beside: Vec::new(), works: 0 }
    }

    fn check(&self, network: &Network) -> Result<()> {
        for (from, to) in &self.lost {
            if network.reaches(*from, *to).map_err(Failure::Machine)? {
                return Err(Failure::NoFault(format!("the way from slot {} to {} works", from + 1, to + 1)));
            }
        }
        Ok(())
    }
}

impl Fault for Cut {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        let network = network(deployment)?;
        self.lost.iter().for_each(|(from, to)| network.lose(*from, *to));
        for (from, to) in &self.beside {
            self.works += usize::from(network.reaches(*from, *to).map_err(Failure::Machine)?);
        }
        Ok(())
    }

    fn look(&mut self, deployment: &mut Deployment) -> Result<()> {
        self.check(network(deployment)?)
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        let network = network(deployment)?;
        self.lost.iter().for_each(|(from, to)| network.mend(*from, *to));
        let ways: Vec<String> =
            self.lost.iter().map(|(from, to)| format!("{}→{}", from + 1, to + 1)).collect();
        Ok(format!("no datagram came through {}; {} ways beside worked", ways.join(" "), self.works))
    }
}

/// Bytes of a datagram that fills a packet.
const FULL_PACKET: usize = 1400;

/// Rate-limits a node's outbound peer traffic. Packets are dropped when the queue is full.
pub(super) struct Slow {
    slot: usize,
    others: Vec<usize>,
    kilobits: u32,
    held_up: u64,
}

impl Slow {
    pub(super) fn of(slot: usize, others: Vec<usize>, lot: u64) -> Self {
        Self { slot, others, kilobits: [64, 200, 600][lot as usize % 3], held_up: 0 }
    }
}

impl Fault for Slow {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        let network = network(deployment)?;
        for other in &self.others {
            network.slow(self.slot, &network.host(*other), self.kilobits).map_err(Failure::Machine)?;
        }
        Ok(())
    }

    fn look(&mut self, deployment: &mut Deployment) -> Result<()> {
        let network = network(deployment)?;
        self.held_up = network.held_up(self.slot).map_err(Failure::Machine)?;
        if self.held_up == 0 {
            // A node that another fault has cut off from the leader sends little, so generate traffic.
            for other in &self.others {
                network.send(self.slot, *other, FULL_PACKET).map_err(Failure::Machine)?;
            }
            self.held_up = network.held_up(self.slot).map_err(Failure::Machine)?;
        }
        if self.held_up > 0 { Ok(()) } else { Err(Failure::NoFault("no packet had to wait".to_owned())) }
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        network(deployment)?.hurry(self.slot).map_err(Failure::Machine)?;
        let (slot, packets, kilobits) = (self.slot + 1, self.held_up, self.kilobits);
        Ok(format!("{packets} packets from slot {slot} had to wait for {kilobits} kbit/s"))
    }
}
