use std::time::Duration;

use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::time::timeout;

use super::error::Protocol;
use super::*;
use crate::network::version::Versions;

const SECRET: &str = "a secret of the tests";
/// Only guards against a hang: each side waits for nothing but the other.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);

fn of(node: NodeId, cluster: &str) -> Credentials {
    Credentials::new(node, cluster, SECRET).unwrap()
}

fn speaking(credentials: Credentials, oldest: u16, newest: u16) -> Credentials {
    Credentials { versions: Versions { oldest, newest }, ..credentials }
}

/// Runs the listener's side, including the verdict.
async fn listen(mut stream: DuplexStream, me: &Credentials) -> Result<(Claim, Verdict), HandshakeError> {
    let proven = answer(&mut stream, None, me, || {}).await?;
    let verdict = me.judge(&proven.claim);
    proven.welcome(&mut stream, me, verdict).await?;
    Ok((proven.claim, verdict))
}

async fn dial(
    mut stream: DuplexStream,
    me: &Credentials,
    target: NodeId,
) -> Result<AuthenticatedPeer, HandshakeError> {
    Ok(call(&mut stream, None, me, target).await?.0)
}

type Outcome = (Result<AuthenticatedPeer, HandshakeError>, Result<(Claim, Verdict), HandshakeError>);

/// The handshake of two nodes that reach each other directly.
async fn meet(caller: &Credentials, target: NodeId, listener: &Credentials) -> Outcome {
    let (near, far) = duplex(4096);
    timeout(TEST_TIMEOUT, async { tokio::join!(dial(near, caller, target), listen(far, listener)) })
        .await
        .unwrap()
}

/// Maps each relayed byte, given its offset in the stream. `None` closes the stream.
type Meddle<'a> = &'a (dyn Fn(usize, u8) -> Option<u8> + Sync);

async fn pass(
    mut from: ReadHalf<DuplexStream>,
    mut to: WriteHalf<DuplexStream>,
    meddle: Meddle<'_>,
) -> Vec<u8> {
    let mut passed = Vec::new();
    let mut byte = [0];
    while let Ok(1) = from.read(&mut byte).await {
        let Some(changed) = meddle(passed.len(), byte[0]) else { break };
        passed.push(changed);
        if to.write_all(&[changed]).await.is_err() {
            break;
        }
    }
    let _ = to.shutdown().await;
    passed
}

/// Runs a handshake through a relay. Also returns the bytes relayed in each direction.
async fn meet_through(
    (caller, target): (&Credentials, NodeId),
    listener: &Credentials,
    forth: Meddle<'_>,
    back: Meddle<'_>,
) -> (Outcome, [Vec<u8>; 2]) {
    let ((near, middle), (other_middle, far)) = (duplex(4096), duplex(4096));
    let ((from_caller, to_caller), (from_listener, to_listener)) = (split(middle), split(other_middle));
    let all = async {
        tokio::join!(
            dial(near, caller, target),
            listen(far, listener),
            pass(from_caller, to_listener, forth),
            pass(from_listener, to_caller, back),
        )
    };
    let (met, listened, forth, back) = timeout(TEST_TIMEOUT, all).await.unwrap();
    ((met, listened), [forth, back])
}

fn honest(_: usize, byte: u8) -> Option<u8> {
    Some(byte)
}

#[tokio::test]
async fn two_members_authenticate_each_other() {
    let (met, listened) = meet(&of(2, "c"), 1, &of(1, "c")).await;
    let (met, (claim, verdict)) = (met.unwrap(), listened.unwrap());
    assert_eq!((met.verdict, met.node, &*met.cluster, met.version), (Verdict::Welcome, 1, "c", 3));
    assert_eq!((verdict, claim), (Verdict::Welcome, of(2, "c").claim(1)));
}

#[tokio::test]
async fn a_node_without_a_cluster_learns_its_id_from_the_welcome() {
    let met = meet(&of(0, ""), 0, &of(7, "c")).await.0.unwrap();
    assert_eq!((met.verdict, met.node, &*met.cluster), (Verdict::Welcome, 7, "c"));
    let met = meet(&of(7, "c"), 9, &of(0, "")).await.0.unwrap();
    assert_eq!((met.verdict, met.node, &*met.cluster), (Verdict::NoCluster, 0, ""));
}

#[tokio::test]
async fn a_secret_mismatch_is_reported_and_the_caller_sends_only_its_hello() {
    let stranger = Credentials::new(1, "c", "another secret of the tests").unwrap();
    let caller = of(2, "c");
    let ((met, listened), [forth, _]) = meet_through((&caller, 1), &stranger, &honest, &honest).await;
    assert!(matches!(met, Err(HandshakeError::Secret)), "{met:?}");
    assert!(matches!(listened, Err(HandshakeError::Closed { silent: false })), "{:?}", listened.err());
    assert_eq!((forth.len(), &forth[..MAGIC.len()]), (HELLO_BYTES, &MAGIC[..]));
}

#[tokio::test]
async fn a_caller_that_does_not_check_the_listener_fails_by_its_own_proof() {
    // A caller without the secret ignores the listener's proof and continues with a guessed key.
    let (mut near, far) = duplex(4096);
    let stranger = async {
        let hello = Hello { versions: Versions::spoken(), nonce: [7; 32] };
        near.write_all(&hello.encode()).await.unwrap();
        let challenge = Challenge::read(&mut near).await.unwrap();
        frame::read_tag(&mut near).await.unwrap();
        let keys = Keys::new(&Key::of_secret("a guess of the tests"), None, &hello, &challenge);
        let claim = frame::encode_claim(&of(2, "c").claim(1));
        near.write_all(&[&claim[..], &keys.key.tag(CALLER, &[&claim])].concat()).await.unwrap();
        // The listener does not even send a verdict.
        let mut rest = Vec::new();
        near.read_to_end(&mut rest).await.unwrap();
        assert_eq!(rest, b"");
    };
    let me = of(1, "c");
    let ((), listened) =
        timeout(TEST_TIMEOUT, async { tokio::join!(stranger, listen(far, &me)) }).await.unwrap();
    assert!(matches!(listened, Err(HandshakeError::Secret)));
}

#[tokio::test]
async fn a_replayed_handshake_is_rejected() {
    let (caller, listener) = (of(2, "c"), of(1, "c"));
    let (outcome, [forth, back]) = meet_through((&caller, 1), &listener, &honest, &honest).await;
    assert_eq!(outcome.0.unwrap().verdict, Verdict::Welcome);
    // Replay the caller's bytes to a listener.
    let (mut near, far) = duplex(4096);
    near.write_all(&forth).await.unwrap();
    assert!(matches!(listen(far, &listener).await, Err(HandshakeError::Secret)));
    // Replay the listener's bytes to a caller.
    let (near, mut far) = duplex(4096);
    far.write_all(&back).await.unwrap();
    assert!(matches!(dial(near, &caller, 1).await, Err(HandshakeError::Secret)));
}

#[tokio::test]
async fn a_reflected_handshake_is_rejected() {
    let (near, mut far) = duplex(4096);
    let echo = async {
        let mut said = vec![0; 512];
        while let Ok(size @ 1..) = far.read(&mut said).await {
            // A challenge is longer than a hello.
            if far.write_all(&said[..size].repeat(3)).await.is_err() {
                break;
            }
        }
    };
    let me = of(2, "c");
    let met = timeout(TEST_TIMEOUT, async {
        tokio::select! { met = dial(near, &me, 1) => met, () = echo => panic!("the echo ends first") }
    });
    assert!(met.await.unwrap().is_err());
}

#[tokio::test]
async fn a_caller_detects_being_relayed_to_itself_or_another_node() {
    // A relay at node 4's address forwards the connection to node 2 itself, then to node 3.
    for listener in [of(2, "c"), of(3, "c")] {
        let ((met, listened), _) = meet_through((&of(2, "c"), 4), &listener, &honest, &honest).await;
        let met = met.unwrap();
        assert_eq!((met.verdict, met.node), (Verdict::OtherNode, listener.node));
        assert_eq!(listened.unwrap().1, Verdict::OtherNode);
    }
    let ((met, _), _) = meet_through((&of(2, "c"), 3), &of(3, "d"), &honest, &honest).await;
    let met = met.unwrap();
    assert_eq!((met.verdict, &*met.cluster), (Verdict::OtherCluster, "d"));
    // A node without a cluster, relayed to itself.
    let ((met, _), _) = meet_through((&of(5, ""), 0), &of(5, ""), &honest, &honest).await;
    assert_eq!(met.unwrap().verdict, Verdict::NoCluster);
}

#[tokio::test]
async fn any_flipped_bit_or_truncation_fails_the_handshake() {
    let (caller, listener) = (of(2, "c"), of(1, "c"));
    let (_, whole) = meet_through((&caller, 1), &listener, &honest, &honest).await;
    for (direction, bytes) in whole.iter().enumerate() {
        for place in 0..bytes.len() {
            let flip = |bit: u32| {
                move |at: usize, byte: u8| Some(if at == place { byte ^ (1u8 << bit) } else { byte })
            };
            let cut = |at: usize, byte: u8| (at < place).then_some(byte);
            let flipped = flip(place as u32 % 8);
            for meddle in [&flipped as Meddle<'_>, &cut] {
                let (forth, back): (Meddle<'_>, Meddle<'_>) =
                    if direction == 0 { (meddle, &honest) } else { (&honest, meddle) };
                let ((met, _), _) = meet_through((&caller, 1), &listener, forth, back).await;
                assert!(met.is_err(), "byte {place} of direction {direction}: {met:?}");
            }
        }
    }
}

#[tokio::test]
async fn the_newest_common_version_is_chosen_or_both_sides_report_the_mismatch() {
    let (met, listened) = meet(&speaking(of(2, "c"), 1, 2), 1, &speaking(of(1, "c"), 2, 5)).await;
    assert_eq!((met.unwrap().version, listened.unwrap().1), (2, Verdict::Welcome));
    let (met, listened) = meet(&speaking(of(2, "c"), 1, 2), 1, &speaking(of(1, "c"), 3, 4)).await;
    let said = met.unwrap_err().to_string();
    assert!(
        said.contains("it supports versions 3 to 4 ") && said.contains("this node supports versions 1 to 2"),
        "{said}"
    );
    let said = listened.unwrap_err().to_string();
    assert!(
        said.contains("it supports versions 1 to 2 ") && said.contains("this node supports versions 3 to 4"),
        "{said}"
    );
}

#[tokio::test]
async fn a_version_downgrade_is_detected() {
    let (caller, listener) = (of(2, "c"), of(1, "c"));
    // The relay lowers the caller's newest version to the one without encryption, or the listener's newest and chosen versions.
    let newest = MAGIC.len() + 2;
    let in_hello = |at: usize, byte: u8| Some(if at == newest { 2 } else { byte });
    let in_challenge = |at: usize, byte: u8| Some(if at == newest || at == newest + 2 { 2 } else { byte });
    for (forth, back) in [
        (&in_hello as Meddle<'_>, &honest as Meddle<'_>),
        (&honest, &in_challenge),
        (&in_hello, &in_challenge),
    ] {
        let ((met, _), _) = meet_through((&caller, 1), &listener, forth, back).await;
        assert!(met.is_err(), "{met:?}");
    }
}

/// Whether each side goes on to encrypt a connection that reaches it by this transport. `None` if the handshake fails.
async fn encrypts(caller: &Credentials, [near, far]: [Transport; 2]) -> Option<[bool; 2]> {
    let ((mut calling, mut listening), me) = (duplex(4096), &of(1, "c"));
    let called = async move { call(&mut calling, Some(near), caller, 1).await.ok() };
    let answered = async move {
        let proven = answer(&mut listening, Some(far), me, || {}).await.ok()?;
        proven.welcome(&mut listening, me, Verdict::Welcome).await.ok().map(|()| proven)
    };
    let (called, answered) = tokio::join!(called, answered);
    assert_eq!(called.is_some(), answered.is_some());
    Some([called?.1.is_some(), answered?.keys.tls().is_some()])
}

#[tokio::test]
async fn a_connection_is_encrypted_once_and_only_between_its_two_nodes() {
    use Transport::{Plaintext, Tls};
    let (new, old) = (of(2, "c"), speaking(of(2, "c"), 2, 2));
    assert_eq!(encrypts(&new, [Plaintext; 2]).await, Some([true; 2]));
    assert_eq!(encrypts(&new, [Tls([1; 32]); 2]).await, Some([false; 2]));
    for relayed in [[Tls([1; 32]), Tls([2; 32])], [Plaintext, Tls([1; 32])], [Tls([1; 32]), Plaintext]] {
        assert_eq!(encrypts(&new, relayed).await, None, "{relayed:?}");
    }
    // The previous release neither encrypts nor binds its proofs to a session.
    for transports in [[Plaintext; 2], [Plaintext, Tls([1; 32])]] {
        assert_eq!(encrypts(&old, transports).await, Some([false; 2]));
    }
}

#[tokio::test]
async fn other_protocols_are_identified_by_their_first_bytes() {
    let http = "the address serves HTTP and is not a node's listen.raft";
    let redis = "the address serves the Redis protocol and is not a node's listen.raft";
    let other = "the address serves an unknown protocol and is not a node's listen.raft";
    for (said, expected) in [
        ("HTTP/1.1 400 Bad Request\r\n\r\n", http),
        ("-ERR unknown command\r\n", redis),
        ("SSH-2.0-OpenSSH_9.6\r\n", other),
        ("\0", other),
        ("", "it closed the connection without a reply"),
    ] {
        let (near, mut far) = duplex(4096);
        far.write_all(said.as_bytes()).await.unwrap();
        // The remote side keeps the connection open if it has sent anything.
        let _open = (!said.is_empty()).then_some(far);
        let met = timeout(TEST_TIMEOUT, dial(near, &of(2, "c"), 1)).await.unwrap();
        assert_eq!(met.unwrap_err().to_string(), expected, "{said:?}");
    }
    let (mut near, far) = duplex(4096);
    near.write_all(b"POST /raft/append HTTP/1.1\r\nAuthorization: Bearer x\r\n\r\n").await.unwrap();
    let listened = timeout(TEST_TIMEOUT, listen(far, &of(1, "c"))).await.unwrap();
    assert!(matches!(listened, Err(HandshakeError::NotANode(Protocol::Http))));
    let mut answer = Vec::new();
    near.read_to_end(&mut answer).await.unwrap();
    assert_eq!(answer, b"", "a stranger is told nothing");
}

proptest! {
    #[test]
    fn garbage_is_an_error_on_both_sides(bytes: Vec<u8>, with_magic: bool, chosen in 0u16..3) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            let mut said = Vec::new();
            if with_magic {
                said.extend_from_slice(MAGIC);
                said.extend_from_slice(&[1, 0, 1, 0]);
                said.extend_from_slice(&chosen.to_le_bytes());
            }
            said.extend_from_slice(&bytes);
            for listens in [false, true] {
                let (near, mut far) = duplex(1 << 16);
                far.write_all(&said).await.unwrap();
                far.shutdown().await.unwrap();
                let me = of(1, "c");
                let failed = if listens {
                    timeout(TEST_TIMEOUT, listen(near, &me)).await.unwrap().is_err()
                } else {
                    timeout(TEST_TIMEOUT, dial(near, &me, 2)).await.unwrap().is_err()
                };
                assert!(failed);
            }
        });
    }
}
