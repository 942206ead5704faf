//! Append requests, frames and handshakes as bytes, for the fuzz targets.

use adapter::Batch;
use bytes::{Bytes, BytesMut};
use conf::{ClusterConfig, Live};
use futures_util::FutureExt;
use openraft::raft::AppendEntriesRequest;
use openraft::{CommittedLeaderId, EntryPayload, Membership};
use tls::Transport;

use super::credentials::Credentials;
use super::frames::{self, Frame};
use super::handshake;
use super::wire::{Append, append_header, decode_append};
use crate::TypeConfig;
use crate::codec::encode_entry;
use crate::types::{Entry, LogId, Members, Peer, TargetRole, Vote};

fn encode(rpc: &AppendEntriesRequest<TypeConfig>, matched: u64) -> Bytes {
    let mut body = BytesMut::from(&append_header(rpc, matched, rpc.entries.len())[..]);
    rpc.entries.iter().for_each(|entry| encode_entry(entry, &mut body));
    body.freeze()
}

/// Decodes and re-encodes an append request. Returns `None` if it is rejected.
pub fn append_again(body: Bytes) -> Option<Bytes> {
    let Append { rpc, matched } = decode_append(body).ok()?;
    Some(encode(&rpc, matched))
}

/// The body of an append request with an entry of each kind.
pub fn append_sample(batch: Batch) -> Bytes {
    let id = |index| LogId::new(CommittedLeaderId::new(3, 2), index);
    let peer = Peer { raft: "a:1".to_owned(), target: TargetRole::Learner, ..Peer::default() };
    let membership = Membership::new(vec![[2].into()], Members::from([(2, Peer::default()), (7, peer)]));
    let payloads = [EntryPayload::Blank, EntryPayload::Normal(batch), EntryPayload::Membership(membership)];
    let entries = (7..).zip(payloads).map(|(index, payload)| Entry { log_id: id(index), payload });
    let rpc = AppendEntriesRequest {
        vote: Vote::new_committed(3, 2),
        prev_log_id: Some(id(6)),
        entries: entries.collect(),
        leader_commit: Some(id(5)),
    };
    encode(&rpc, 6)
}

/// Decodes frames that arrive in two chunks and re-encodes them, stopping at the first invalid one.
pub fn frames_again(pieces: [&[u8]; 2]) -> Vec<u8> {
    let (mut arrived, mut again) = (BytesMut::new(), Vec::new());
    for piece in pieces {
        arrived.extend_from_slice(piece);
        loop {
            match frames::take(&mut arrived) {
                Ok(Some(Frame { number, what, body })) => {
                    again.extend(frames::encode(number, what, std::iter::once(&body)).unwrap_or_default());
                }
                Ok(None) => break,
                Err(_) => return again,
            }
        }
    }
    again
}

/// A node for the handshake fuzz target, with a secret that no input knows.
pub struct Node(Credentials);

impl Node {
    /// Creates a cluster member. Returns `None` if its credentials cannot be created.
    pub fn new(secret: &str) -> Option<Self> {
        let mut config = ClusterConfig::default();
        secret.clone_into(&mut config.cluster.secret);
        Credentials::of(&Live::new(config), 1, "fuzz").ok().map(Self)
    }

    /// Whether a peer that sends `said` and then closes passes the handshake. The peer is the client if `has_called`,
    /// and otherwise the server.
    pub fn takes(&self, said: &[u8], has_called: bool) -> bool {
        let mut stream = tokio::io::join(said, tokio::io::sink());
        let transport = Some(Transport::Plaintext);
        let met = async {
            match has_called {
                true => handshake::answer(&mut stream, transport, &self.0, || {}).await.is_ok(),
                false => handshake::call(&mut stream, transport, &self.0, 2).await.is_ok(),
            }
        };
        // All input is in memory, so the future is ready immediately.
        met.now_or_never() == Some(true)
    }
}
