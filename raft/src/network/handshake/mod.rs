//! Mutual authentication by the cluster secret, which starts every peer connection, and the encryption of the rest.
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
//! TLS protects everything after the welcome, exactly once:
//!
//! * On plain TCP, both sides derive [their TLS keys](SharedKeys) from the connection key, so a relay cannot take the
//!   place of either. The ClientHello follows the claim, and the ServerHello follows the welcome, whatever the verdict.
//!   That takes no further round trip.
//! * With `[tls_raft]`, the handshake itself runs inside TLS. The connection key then covers that session's channel
//!   binding, so the proofs fail if the two sides are not the ends of one session.
//!
//! The exceptions are simulated connections, and [nodes of the previous release](crate::legacy::PlaintextPeers).

mod error;
mod frame;
#[cfg(test)]
mod tests;

use tls::{Offer, SharedKeys, Stream, Transport};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

pub(crate) use self::error::HandshakeError;
use self::frame::{Challenge, Hello, Welcome};
#[cfg(test)]
pub(crate) use self::frame::{HELLO_BYTES, MAGIC};
use super::credentials::{Claim, Credentials, Verdict};
use super::secret::{Key, Tag};
use super::version::Version;
use crate::legacy;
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
struct Keys {
    key: Key,
    needs_encryption: bool,
}

impl Keys {
    fn new(root: &Key, transport: Option<Transport>, hello: &Hello, challenge: &Challenge) -> Self {
        let transport = transport.filter(|_| !legacy::is_plaintext(challenge.chosen));
        let (hello, challenge) = (hello.encode(), challenge.encode());
        let mut parts = vec![&hello[..], &challenge[..]];
        if let Some(Transport::Tls(binding)) = &transport {
            parts.push(binding);
        }
        let needs_encryption = matches!(transport, Some(Transport::Plaintext));
        Self { key: root.derive("raft-proxy connection", &parts), needs_encryption }
    }

    fn listener(&self) -> Tag {
        self.key.tag(LISTENER, &[])
    }

    /// The keys for TLS after the welcome, if the connection needs it.
    fn tls(&self) -> Option<SharedKeys> {
        self.needs_encryption.then(|| SharedKeys {
            client: self.key.tag("caller's TLS key", &[]),
            server: self.key.tag("listener's TLS key", &[]),
        })
    }
}

/// Runs the caller's side. Returns the encrypted stream and the authenticated peer, even if its verdict is a rejection.
pub(crate) async fn connect(
    mut stream: Stream,
    me: &Credentials,
    target: NodeId,
) -> Result<(Stream, AuthenticatedPeer), HandshakeError> {
    let transport = stream.transport().await?;
    match call(&mut stream, transport, me, target).await? {
        (peer, Some(offer)) => Ok((stream.connect_shared(offer).await?, peer)),
        (peer, None) => Ok((stream, peer)),
    }
}

/// The caller's side up to the welcome: verifies the listener's proof, then sends this node's.
pub(super) async fn call<S>(
    stream: &mut S,
    transport: Option<Transport>,
    me: &Credentials,
    target: NodeId,
) -> Result<(AuthenticatedPeer, Option<Offer>), HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let hello = Hello { versions: me.offered(), nonce: rand::random() };
    stream.write_all(&hello.encode()).await?;
    stream.flush().await?;
    let challenge = Challenge::read(stream).await?;
    // Compute the version locally instead of trusting the listener's choice.
    let common = hello.versions.common(challenge.versions);
    let Some(version) = common.filter(|version| *version == challenge.chosen) else {
        return Err(HandshakeError::NoCommonVersion { theirs: challenge.versions, ours: hello.versions });
    };
    let proof = frame::read_tag(stream).await?;
    // The listener's proof determines which secret is used.
    let roots = me.secrets.roots();
    let keys = roots.all().map(|root| (root, Keys::new(root, transport, &hello, &challenge)));
    let mut proven = keys.filter(|(_, keys)| keys.key.verifies(LISTENER, &[], &proof));
    let (root, keys) = proven.next().ok_or(HandshakeError::Secret)?;
    let claim = frame::encode_claim(&me.claim(target));
    let (offer, client_hello) = keys.tls().map(|keys| keys.offer()).transpose()?.unzip();
    let proof = keys.key.tag(CALLER, &[&claim]);
    stream.write_all(&[&claim[..], &proof, &client_hello.unwrap_or_default()].concat()).await?;
    stream.flush().await?;
    let (welcome, bytes) = Welcome::read(stream).await?;
    let proof = frame::read_tag(stream).await?;
    if !keys.key.verifies(WELCOME, &[&claim, &bytes], &proof) {
        return Err(HandshakeError::Secret);
    }
    let Welcome { verdict, node, cluster } = welcome;
    Ok((AuthenticatedPeer { verdict, node, cluster, version, root: root.clone() }, offer))
}

/// The listener's state after it has verified the caller's proof.
pub(crate) struct AuthenticatedCaller {
    /// The root key that authenticated the connection.
    pub(crate) root: Key,
    pub(crate) version: Version,
    keys: Keys,
    encoded: Vec<u8>,
    pub(crate) claim: Claim,
}

/// Runs the listener's side: sends this node's proof, then verifies the caller's. Calls `greeted` once a valid hello
/// has arrived.
pub(crate) async fn answer<S>(
    stream: &mut S,
    transport: Option<Transport>,
    me: &Credentials,
    greeted: impl FnOnce(),
) -> Result<AuthenticatedCaller, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let hello = Hello::read(stream).await?;
    greeted();
    let versions = me.offered();
    let Some(version) = versions.common(hello.versions) else {
        let challenge = Challenge { versions, chosen: 0, nonce: [0; 32] };
        stream.write_all(&challenge.encode()).await?;
        stream.flush().await?;
        // Shut down gracefully, or the peer's kernel may discard the challenge before it is read.
        stream.shutdown().await?;
        return Err(HandshakeError::NoCommonVersion { theirs: hello.versions, ours: versions });
    };
    let challenge = Challenge { versions, chosen: version, nonce: rand::random() };
    let root = me.secrets.roots().own.clone();
    let keys = Keys::new(&root, transport, &hello, &challenge);
    stream.write_all(&[&challenge.encode()[..], &keys.listener()].concat()).await?;
    stream.flush().await?;
    let (claim, encoded) = frame::read_claim(stream).await?;
    let proof = frame::read_tag(stream).await?;
    if !keys.key.verifies(CALLER, &[&encoded], &proof) {
        return Err(HandshakeError::Secret);
    }
    Ok(AuthenticatedCaller { root, version, keys, encoded, claim })
}

impl AuthenticatedCaller {
    /// Sends this node's verdict to the authenticated caller, and returns the encrypted stream.
    pub(crate) async fn accept(
        &self,
        mut stream: Stream,
        me: &Credentials,
        verdict: Verdict,
    ) -> Result<Stream, HandshakeError> {
        self.welcome(&mut stream, me, verdict).await?;
        match self.keys.tls() {
            Some(keys) => Ok(stream.accept_shared(&keys).await?),
            None => Ok(stream),
        }
    }

    async fn welcome<S>(
        &self,
        stream: &mut S,
        me: &Credentials,
        verdict: Verdict,
    ) -> Result<(), HandshakeError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let welcome = Welcome { verdict, node: me.node, cluster: (*me.cluster).to_owned() }.encode();
        let proof = self.keys.key.tag(WELCOME, &[&self.encoded, &welcome]);
        stream.write_all(&[&welcome[..], &proof].concat()).await?;
        stream.flush().await?;
        Ok(())
    }
}
