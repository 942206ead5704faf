//! Mutual authentication by the cluster secret, which starts every peer connection.
//!
//! ```text
//! caller                                                  listener
//! hello     := magic | oldest u16 | newest u16 | nonce      ->
//!           <- challenge := magic | oldest u16 | newest u16 | chosen u16 | nonce | proof
//! claim     := node u64 | target u64 | length u8 | cluster | proof ->
//!           <- welcome := verdict u8 | node u64 | length u8 | cluster | proof
//! ```
//! All numbers are little-endian. Nonces and proofs are 32 bytes each. If there is no common version, `chosen` and the
//! nonce are zero. This exchange has the same format in all versions.
//!
//! The connection key is derived from the secret, the hello and the challenge without its proof. It is therefore unique
//! to the connection and bound to both nonces and the negotiated version. The listener's proof covers no further data,
//! the caller's covers the claim, and the welcome's covers the claim and the welcome. Each proof has its own label. As
//! a result:
//!
//! * The secret is never sent, and a proof cannot be replayed on another connection.
//! * A listener without the secret learns only a nonce, because the listener authenticates first. Any caller receives
//!   one proof, from which a weak secret could be guessed; see `SECURITY.md`.
//! * A proof cannot be reflected to its sender or relayed to another node: its label encodes the direction, and the
//!   claim holds both node IDs and the cluster ID. A caller that reaches the wrong node learns so from the verdict.
//! * During secret rotation a node accepts two secrets. The listener's proof selects one, which the caller then uses.
//! * An attacker cannot downgrade the connection below the newest common version.
//!
//! The handshake does not protect later traffic. Without TLS, an on-path attacker can read and modify it.

mod error;
mod frame;
#[cfg(test)]
mod tests;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

pub(crate) use self::error::HandshakeError;
use self::frame::{Challenge, Hello, Welcome};
#[cfg(test)]
pub(crate) use self::frame::{HELLO_BYTES, MAGIC};
use super::credentials::{Claim, Credentials, Verdict};
use super::secret::{Key, Tag};
use super::version::Version;
use crate::types::NodeId;

const LISTENER: &str = "listener";
const CALLER: &str = "caller";
const WELCOME: &str = "welcome";

/// A peer that proved knowledge of the cluster secret, as seen by the caller.
#[derive(Debug)]
pub(crate) struct AuthenticatedPeer {
    pub(crate) verdict: Verdict,
    /// The peer's node ID. A peer without one sends 0, or its consent to bootstrap a cluster; see [`crate::node`].
    pub(crate) node: NodeId,
    /// The peer's cluster ID; empty if it has none.
    pub(crate) cluster: String,
    pub(crate) version: Version,
    /// The root key that authenticated the connection.
    pub(crate) root: Key,
}

/// The keys of one connection.
struct Keys(Key);

impl Keys {
    fn new(root: &Key, hello: &Hello, challenge: &Challenge) -> Self {
        Self(root.derive("raft-proxy connection", &[&hello.encode(), &challenge.encode()]))
    }

    fn listener(&self) -> Tag {
        self.0.tag(LISTENER, &[])
    }
}

/// Runs the caller's side: verifies the listener's proof, then sends this node's. Returns the authenticated peer even
/// if its verdict is a rejection.
pub(crate) async fn call<S>(
    stream: &mut S,
    me: &Credentials,
    target: NodeId,
) -> Result<AuthenticatedPeer, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let hello = Hello { versions: me.versions, nonce: rand::random() };
    stream.write_all(&hello.encode()).await?;
    stream.flush().await?;
    let challenge = Challenge::read(stream).await?;
    // Compute the version locally instead of trusting the listener's choice.
    let common = me.versions.common(challenge.versions);
    let Some(version) = common.filter(|version| *version == challenge.chosen) else {
        return Err(HandshakeError::NoCommonVersion { theirs: challenge.versions, ours: me.versions });
    };
    let proof = frame::read_tag(stream).await?;
    // The listener's proof determines which secret is used.
    let roots = me.secrets.roots();
    let keys = roots.all().map(|root| (root, Keys::new(root, &hello, &challenge)));
    let mut proven = keys.filter(|(_, keys)| keys.0.verifies(LISTENER, &[], &proof));
    let (root, keys) = proven.next().ok_or(HandshakeError::Secret)?;
    let claim = frame::encode_claim(&me.claim(target));
    stream.write_all(&[&claim[..], &keys.0.tag(CALLER, &[&claim])].concat()).await?;
    stream.flush().await?;
    let (welcome, bytes) = Welcome::read(stream).await?;
    let proof = frame::read_tag(stream).await?;
    if !keys.0.verifies(WELCOME, &[&claim, &bytes], &proof) {
        return Err(HandshakeError::Secret);
    }
    let Welcome { verdict, node, cluster } = welcome;
    Ok(AuthenticatedPeer { verdict, node, cluster, version, root: root.clone() })
}

/// The listener's state after it has verified the caller's proof.
pub(crate) struct AuthenticatedCaller {
    /// The root key that authenticated the connection.
    pub(crate) root: Key,
    keys: Keys,
    encoded: Vec<u8>,
    pub(crate) claim: Claim,
}

/// Runs the listener's side: sends this node's proof, then verifies the caller's. Calls `greeted` once a valid hello
/// has arrived.
pub(crate) async fn answer<S>(
    stream: &mut S,
    me: &Credentials,
    greeted: impl FnOnce(),
) -> Result<AuthenticatedCaller, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let hello = Hello::read(stream).await?;
    greeted();
    let Some(version) = me.versions.common(hello.versions) else {
        let challenge = Challenge { versions: me.versions, chosen: 0, nonce: [0; 32] };
        stream.write_all(&challenge.encode()).await?;
        stream.flush().await?;
        // Shut down gracefully, or the peer's kernel may discard the challenge before it is read.
        stream.shutdown().await?;
        return Err(HandshakeError::NoCommonVersion { theirs: hello.versions, ours: me.versions });
    };
    let challenge = Challenge { versions: me.versions, chosen: version, nonce: rand::random() };
    let root = me.secrets.roots().own.clone();
    let keys = Keys::new(&root, &hello, &challenge);
    stream.write_all(&[&challenge.encode()[..], &keys.listener()].concat()).await?;
    stream.flush().await?;
    let (claim, encoded) = frame::read_claim(stream).await?;
    let proof = frame::read_tag(stream).await?;
    if !keys.0.verifies(CALLER, &[&encoded], &proof) {
        return Err(HandshakeError::Secret);
    }
    Ok(AuthenticatedCaller { root, keys, encoded, claim })
}

impl AuthenticatedCaller {
    /// Sends this node's verdict to the authenticated caller.
    pub(crate) async fn welcome<S>(
        &self,
        stream: &mut S,
        me: &Credentials,
        verdict: Verdict,
    ) -> Result<(), HandshakeError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let welcome = Welcome { verdict, node: me.node, cluster: (*me.cluster).to_owned() }.encode();
        let proof = self.keys.0.tag(WELCOME, &[&self.encoded, &welcome]);
        stream.write_all(&[&welcome[..], &proof].concat()).await?;
        stream.flush().await?;
        Ok(())
    }
}
