//! Finds the shortest cycle in a directed graph.

use std::collections::VecDeque;

/// An adjacency list: for each node, the targets and labels of its edges.
pub(super) type Edges<E> = Vec<Vec<(usize, E)>>;

/// The nodes of the shortest cycle, each with its outgoing edge. Empty if the graph is acyclic.
pub(super) fn shortest<E: Copy>(edges: &Edges<E>) -> Vec<(usize, E)> {
    let is_left = reachable_from_cycles(edges);
    let nodes = (0..edges.len()).filter(|node| is_left[*node]);
    nodes.filter_map(|node| around(edges, &is_left, node)).min_by_key(Vec::len).unwrap_or_default()
}

/// Marks the nodes on or reachable from a cycle, by repeatedly removing nodes without incoming edges.
fn reachable_from_cycles<E>(edges: &Edges<E>) -> Vec<bool> {
    let mut arriving = vec![0usize; edges.len()];
    edges.iter().flatten().for_each(|(to, _)| arriving[*to] += 1);
    let mut free: Vec<usize> = (0..edges.len()).filter(|node| arriving[*node] == 0).collect();
    while let Some(node) = free.pop() {
        for (to, _) in &edges[node] {
            arriving[*to] -= 1;
            if arriving[*to] == 0 {
                free.push(*to);
            }
        }
    }
    arriving.into_iter().map(|count| count > 0).collect()
}

/// The shortest cycle through `start`, by breadth-first search.
fn around<E: Copy>(edges: &Edges<E>, is_left: &[bool], start: usize) -> Option<Vec<(usize, E)>> {
    // The predecessor and edge by which each node was first reached.
    let mut reached: Vec<Option<(usize, E)>> = vec![None; edges.len()];
    let mut next = VecDeque::from([start]);
    while let Some(node) = next.pop_front() {
        for (to, edge) in edges[node].iter().filter(|(to, _)| is_left[*to]) {
            if reached[*to].is_some() {
                continue;
            }
            reached[*to] = Some((node, *edge));
            if *to == start {
                return Some(way_back(&reached, start));
            }
            next.push_back(*to);
        }
    }
    None
}

fn way_back<E: Copy>(reached: &[Option<(usize, E)>], start: usize) -> Vec<(usize, E)> {
    let (mut way, mut at) = (Vec::new(), start);
    while let Some(step) = reached[at] {
        way.push(step);
        at = step.0;
        if at == start {
            break;
        }
    }
    way.reverse();
    way
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(edges: &[(usize, usize)]) -> Edges<()> {
        let mut graph = vec![Vec::new(); 8];
        edges.iter().for_each(|(from, to)| graph[*from].push((*to, ())));
        graph
    }

    fn nodes(edges: &[(usize, usize)]) -> Vec<usize> {
        shortest(&graph(edges)).into_iter().map(|(node, ())| node).collect()
    }

    #[test]
    fn the_shortest_cycle_is_found_and_an_acyclic_graph_has_none() {
        assert!(nodes(&[(0, 1), (1, 2), (0, 2), (2, 3)]).is_empty());
        assert_eq!(nodes(&[(0, 1), (1, 2), (2, 3), (3, 1), (3, 4)]), [1, 2, 3]);
        assert_eq!(nodes(&[(0, 1), (1, 2), (2, 0), (2, 5), (5, 2)]), [2, 5]);
        assert_eq!(nodes(&[(6, 6)]), [6]);
    }
}
