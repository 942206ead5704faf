//! What the nodes' proxies ask each other about Pub/Sub.
//!
//! A [`Question`] carries all that has come together for a member, in its order. Its answer has one [`Answer`] for
//! each.

use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use raft::types::NodeId;
use serde::{Deserialize, Serialize};

use super::subscriptions::{Kind, Subscriptions};

/// One thing that a member is told or asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Call {
    /// Send a message to your subscribers. Answered with their number.
    Publish { channel: Bytes, message: Bytes, sharded: bool },
    /// What are your clients subscribed to that matches this?
    Names { kind: Kind, pattern: Option<Bytes> },
    /// How many of your clients are subscribed to these?
    Counts { kind: Kind, names: Vec<Bytes> },
}

impl Call {
    /// About how many bytes it takes.
    pub(super) fn size(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Publish { channel, message, .. } => channel.len() + message.len(),
                Self::Names { pattern, .. } => pattern.as_ref().map_or(0, Bytes::len),
                Self::Counts { names, .. } => names.iter().map(|name| size_of::<Bytes>() + name.len()).sum(),
            }
    }

    /// This node's answer.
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

/// What is answered to a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Answer {
    /// Numbers, in the order of what was asked for.
    Counts(Vec<u64>),
    /// Names.
    Names(Vec<Bytes>),
}

/// All that has come together for a member.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Question {
    /// Of the process that asks, another one after each start.
    pub(super) process: u64,
    /// Its questions to this member are numbered.
    pub(super) number: u64,
    pub(super) calls: Vec<Call>,
}

/// The last question of each member, so that one which was on its way for too long, and was given up, is not heard
/// behind later ones.
#[derive(Default)]
pub struct Heard(Mutex<Vec<(NodeId, u64, u64)>>);

impl Heard {
    /// Does what a member asks for, and answers it; with nothing if that is malformed, or comes too late.
    pub fn answer(&self, subscriptions: &Subscriptions, from: NodeId, question: &[u8]) -> Bytes {
        let Ok(Question { process, number, calls }) = postcard::from_bytes(question) else {
            tracing::warn!(from, "a member's Pub/Sub request is malformed");
            return Bytes::new();
        };
        // Held until all is done: the next question must not overtake this one.
        let mut heard = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match heard.iter_mut().find(|(node, ..)| *node == from) {
            Some((_, last, newest)) if *last == process && number <= *newest => return Bytes::new(),
            Some(known) => *known = (from, process, number),
            None => heard.push((from, process, number)),
        }
        let answers: Vec<Answer> = calls.iter().map(|call| call.answer(subscriptions)).collect();
        // Writing to memory does not fail.
        postcard::to_allocvec(&answers).unwrap_or_default().into()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may panic")]
mod tests {
    use std::sync::Arc;

    use adapter::Reply;

    use super::*;
    use crate::clients::Clients;
    use crate::pubsub::Subscribed;

    fn question(process: u64, number: u64, message: &'static str) -> Vec<u8> {
        let publish = Call::Publish { channel: "c".into(), message: message.into(), sharded: false };
        let names = Call::Names { kind: Kind::Channel, pattern: None };
        postcard::to_allocvec(&Question { process, number, calls: vec![publish, names] }).unwrap()
    }

    #[test]
    fn what_a_member_asks_is_done_once_and_in_order_and_what_is_malformed_is_not_done() {
        let (clients, subscriptions, heard) = (Clients::default(), Arc::default(), Heard::default());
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
