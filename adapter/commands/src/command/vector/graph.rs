//! Builds a search graph for a dump. Redis loads the graph as it is, and would find nothing without one.
//!
//! It is a navigable small world (Malkov et al., 2014): an HNSW with a single layer. Each element is linked both ways
//! to its nearest predecessors, so early links span long distances, provided that the order is random.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::math;

/// The links that each element adds, and the candidates that its search keeps.
const NEW_LINKS: usize = 16;
const CANDIDATES: usize = 64;
/// An element with this many links gets no more.
const MAX_LINKS: usize = 256;

/// The bits of a cosine distance, and the position of the other element.
pub(in crate::command) type Link = (u32, u32);

/// The links of each element, and the number of distances computed. The elements are blobs of unit vectors.
pub(in crate::command) fn build(elements: &[&[u8]]) -> (Vec<Vec<Link>>, u64) {
    let (mut links, mut distances) = (vec![Vec::<Link>::new(); elements.len()], 0);
    // For each element, the last one whose search has visited it.
    let mut visited = vec![0; elements.len()];
    for (new, blob) in (0_u32..).zip(elements).skip(1) {
        let vector: Vec<f32> = math::components(blob).collect();
        let (mut frontier, mut best) = (BinaryHeap::<Reverse<Link>>::new(), BinaryHeap::<Link>::new());
        // The previous element always has room, so the graph stays connected.
        let mut next = &[(0, new - 1), (0, 0)][..];
        loop {
            for &(_, other) in next {
                if std::mem::replace(&mut visited[other as usize], new) == new {
                    continue;
                }
                distances += 1;
                let distance = (1.0 - math::dot(&vector, elements[other as usize])).clamp(0.0, 2.0).to_bits();
                if best.len() < CANDIDATES || best.peek().is_some_and(|(worst, _)| distance < *worst) {
                    frontier.push(Reverse((distance, other)));
                    best.extend((links[other as usize].len() < MAX_LINKS).then_some((distance, other)));
                    if best.len() > CANDIDATES {
                        best.pop();
                    }
                }
            }
            match frontier.pop() {
                Some(Reverse(nearest)) if best.len() < CANDIDATES || best.peek() >= Some(&nearest) => {
                    next = &links[nearest.1 as usize];
                }
                _ => break,
            }
        }
        for (distance, other) in best.into_sorted_vec().into_iter().take(NEW_LINKS) {
            links[new as usize].push((distance, other));
            links[other as usize].push((distance, new));
        }
    }
    (links, distances)
}
