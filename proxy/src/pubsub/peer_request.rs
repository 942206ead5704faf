//! Peer messages for Pub/Sub.
//!
//! A [`PeerRequest`] is an ordered batch of calls. The age of the newest message that did not arrive may follow it. Its
//! response has one [`Answer`] per call.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use raft::types::NodeId;
use serde::{Deserialize, Serialize};

use super::subscriptions::{Kind, Subscriptions};

/// One Pub/Sub operation for a member to run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Call {
    /// Delivers a message to local subscribers, and returns their number.
    Publish { channel: Bytes, message: Bytes, sharded: bool },
    /// Lists the subscribed names that match the pattern.
    Names { kind: Kind, pattern: Option<Bytes> },
    /// Counts the subscribers of each name.
    Counts { kind: Kind, names: Vec<Bytes> },
}

impl Call {
    /// The approximate size in memory.
    pub(super) fn size(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Publish { channel, message, .. } => channel.len() + message.len(),
                Self::Names { pattern, .. } => pattern.as_ref().map_or(0, Bytes::len),
                Self::Counts { names, .. } => names.iter().map(|name| size_of::<Bytes>() + name.len()).sum(),
            }
    }

    /// Runs the call on this node.
    pub(super) fn answer(&self, subscriptions: &Subscriptions) -> Answer {
        match self {
            Self::Publish { channel, message, sharded } => {
                Answer::Counts(vec![subscriptions.publish(channel, message, *sharded) as u64])
            }
            Self::Names { kind, pattern } => Answer::Names(subscriptions.names(*kind, pattern.as_deref())),
            Self::Counts { kind, names } => Answer::Counts(subscriptions.counts(*kind, names)),
        }
    }
}

/// The result of a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Answer {
    /// Subscriber counts, in request order.
    Counts(Vec<u64>),
    /// Channel names or patterns.
    Names(Vec<Bytes>),
}

/// A batch of calls for one member.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PeerRequest {
    /// The sender's process id, which is random for each start.
    pub(super) process: u64,
    /// A sequence number per sender process and receiver.
    pub(super) number: u64,
    pub(super) calls: Vec<Call>,
}

/// The latest sequence number from each member, so that a request that timed out is not delivered after later ones.
#[derive(Default)]
pub struct PeerSequences(Mutex<Vec<(NodeId, u64, u64)>>);

impl PeerSequences {
    /// Runs a member's request and encodes the response. A malformed or stale request gets an empty response.
    pub fn answer(&self, subscriptions: &Subscriptions, from: NodeId, question: &[u8]) -> Bytes {
        let Ok((PeerRequest { process, number, calls }, rest)) = postcard::take_from_bytes(question) else {
            tracing::warn!(from, "a member's Pub/Sub request is malformed");
            return Bytes::new();
        };
        // Hold the lock throughout, so that the next request cannot overtake this one.
        let mut heard = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match heard.iter_mut().find(|(node, ..)| *node == from) {
            Some((_, last, newest)) if *last == process && number <= *newest => return Bytes::new(),
            Some(known) => *known = (from, process, number),
            None => heard.push((from, process, number)),
        }
        if let Ok(Some(age)) = postcard::from_bytes::<Option<Duration>>(rest) {
            subscriptions.disconnect_older_than(age);
        }
        let answers: Vec<Answer> = calls.iter().map(|call| call.answer(subscriptions)).collect();
        // Writing to memory does not fail.
        postcard::to_vec(&answers).unwrap_or_default().into()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use adapter::Reply;

    use super::*;
    use crate::clients::{Clients, Directive};
    use crate::pubsub::Subscribed;

    fn question(process: u64, number: u64, message: &'static str) -> Vec<u8> {
        let publish = Call::Publish { channel: "c".into(), message: message.into(), sharded: false };
        let names = Call::Names { kind: Kind::Channel, pattern: None };
        postcard::to_vec(&PeerRequest { process, number, calls: vec![publish, names] }).unwrap()
    }

    #[test]
    fn a_loss_disconnects_the_subscribers_that_were_there() {
        let (clients, subscriptions, heard) = (Clients::default(), Arc::default(), PeerSequences::default());
        let address = ([127, 0, 0, 1], 1).into();
        let client = clients.add(address, address, -1);
        let mut subscribed = Subscribed::new(&subscriptions, &client);
        subscribed.add(Kind::Channel, &[b"c"]);
        let ages = [(None, Directive::Serve), (Some(3600), Directive::Serve), (Some(0), Directive::Close)];
        for (number, (seconds, expected)) in (1..).zip(ages) {
            let request =
                (PeerRequest { process: 1, number, calls: Vec::new() }, seconds.map(Duration::from_secs));
            assert!(!heard.answer(&subscriptions, 7, &postcard::to_vec(&request).unwrap()).is_empty());
            assert_eq!(client.directive(), expected);
        }
    }

    #[test]
    fn peer_requests_run_once_in_order_and_malformed_ones_are_ignored() {
        let (clients, subscriptions, heard) = (Clients::default(), Arc::default(), PeerSequences::default());
        let address = ([127, 0, 0, 1], 1).into();
        let client = clients.add(address, address, -1);
        let mut subscribed = Subscribed::new(&subscriptions, &client);
        subscribed.add(Kind::Channel, &[b"c"]);
        let answer = heard.answer(&subscriptions, 7, &question(1, 5, "five"));
        let expected = [Answer::Counts(vec![1]), Answer::Names(vec!["c".into()])];
        assert_eq!(postcard::from_bytes::<Vec<Answer>>(&answer).unwrap(), expected);
        for (from, process, number, is_heard) in [
            (7, 1, 5, false),
            (7, 1, 4, false),
            (7, 1, 6, true),
            (8, 1, 6, true),
            (7, 2, 1, true),
            (7, 2, 1, false),
        ] {
            let answer = heard.answer(&subscriptions, from, &question(process, number, "more"));
            assert_eq!(!answer.is_empty(), is_heard, "{from} {process} {number}");
        }
        let whole = question(3, 1, "cut");
        for length in 0..whole.len() {
            assert!(heard.answer(&subscriptions, 9, &whole[..length]).is_empty(), "cut at {length}");
        }
        let _ = heard.answer(&subscriptions, 9, &[0xff; 100]);
        let told = std::iter::from_fn(|| client.mailbox.take()).map(|push| match &*push {
            Reply::Push(items) => items[2].clone(),
            other => other.clone(),
        });
        assert_eq!(told.collect::<Vec<_>>(), [&b"five"[..], b"more", b"more", b"more"].map(Reply::bulk));
        drop(subscribed);
        assert_eq!((subscriptions.len(Kind::Channel), client.is_subscriber()), (0, false));
    }
}
