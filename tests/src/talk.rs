//! Runs scripted steps over several connections to one server, and collects the replies and push messages.
//!
//! A step is `a: GET x`, or `a: GET x | SET x 1` for a pipeline. `{b}` expands to the client id of connection `b`.
//! After each step, every connection sends `CLIENT GETNAME` twice. Any push that the step caused arrives before the
//! second reply, so no sleep is needed.

use std::collections::BTreeMap;
use std::io::Write;

use crate::differential::resp::Frame;
use crate::raw::{Client, encode};

/// The connections to a server, by their names.
pub struct StepRunner {
    port: u16,
    peers: BTreeMap<String, Peer>,
    /// The client ids of all current and past connections, keyed by `{name}`.
    ids: BTreeMap<String, i64>,
}

struct Peer {
    client: Client,
    is_in_transaction: bool,
}

impl StepRunner {
    /// Creates a runner for the server on `port`. Connections open on first use.
    pub fn with(port: u16) -> Self {
        Self { port, peers: BTreeMap::new(), ids: BTreeMap::new() }
    }

    /// Returns the named RESP3 connection, opening it on first use.
    fn peer(&mut self, name: &str) -> &mut Peer {
        let Self { port, peers, ids } = self;
        peers.entry(name.to_owned()).or_insert_with(|| {
            let mut client = Client::connect(*port);
            client.call(&[b"HELLO", b"3"]);
            let id = client.call(&[b"CLIENT", b"ID"]).integer().unwrap();
            ids.insert(format!("{{{name}}}"), id);
            Peer { client, is_in_transaction: false }
        })
    }

    /// Runs a step. Returns one line for its replies, and one for each connection that received pushes.
    pub fn play(&mut self, step: &str) -> Vec<String> {
        let (name, commands) = step.split_once(": ").unwrap();
        self.peer(name);
        let with_ids = |line: &str| {
            self.ids.iter().fold(line.to_owned(), |line, (name, id)| line.replace(name, &id.to_string()))
        };
        let commands: Vec<String> = commands.split(" | ").map(with_ids).collect();
        let (replies, mut first) = self.peer(name).say(&commands);
        let mut got = vec![format!("{replies:?}")];
        let goes = commands.iter().any(|line| line == "QUIT");
        for (other, peer) in &mut self.peers {
            let is_speaker = other == name;
            let mut pushed = if is_speaker { std::mem::take(&mut first) } else { Vec::new() };
            if !(is_speaker && goes) {
                pushed.extend(peer.pushed());
            }
            if !pushed.is_empty() {
                got.push(format!("{other} hears {pushed:?}"));
            }
        }
        if goes {
            self.peers.remove(name);
        }
        // Client ids differ between servers, so replace them with names.
        let named = |line: String| {
            self.ids.iter().fold(line, |line, (name, id)| {
                line.replace(&format!("broken\", :{id}]"), &format!("broken\", {name}]"))
            })
        };
        got.into_iter().map(named).collect()
    }

    /// Waits for the next frame on a connection.
    pub fn hear(&mut self, name: &str) -> Frame {
        self.peer(name).client.receive()
    }
}

impl Peer {
    /// Sends a pipeline. Returns the replies, and the pushes that arrived before the last reply.
    fn say(&mut self, commands: &[String]) -> (Vec<Frame>, Vec<Frame>) {
        let request = |line: &String| encode(&split(line).iter().map(|word| &word[..]).collect::<Vec<_>>());
        self.client.stream.write_all(&commands.iter().flat_map(request).collect::<Vec<u8>>()).unwrap();
        let (mut replies, mut pushed) = (Vec::new(), Vec::new());
        for line in commands {
            let reply = loop {
                match self.client.receive() {
                    push if is_push(&push) => pushed.push(push),
                    reply => break reply,
                }
            };
            match line.as_str() {
                "MULTI" => self.is_in_transaction = true,
                "EXEC" | "DISCARD" | "RESET" => self.is_in_transaction = false,
                _ => {}
            }
            // Ignore the HELLO reply, which contains the server's version.
            replies.push(if line.starts_with("HELLO ") { Frame::Null } else { reply });
        }
        (replies, pushed)
    }

    /// Drains the pending pushes.
    fn pushed(&mut self) -> Vec<Frame> {
        let mut pushed = Vec::new();
        // Inside MULTI, the probe would be queued.
        for _ in 0..if self.is_in_transaction { 0 } else { 2 } {
            self.client.send(&[b"CLIENT", b"GETNAME"]);
            // A RESP2 subscriber gets an error reply, which serves as a barrier too.
            pushed.extend(std::iter::from_fn(|| Some(self.client.receive()).filter(is_push)));
        }
        pushed
    }
}

/// Whether a frame is a push. In RESP2, a Pub/Sub message is an ordinary array.
fn is_push(frame: &Frame) -> bool {
    let is_message = frame.items().first().is_some_and(|word| word.bytes() == Some(b"message"));
    matches!(frame, Frame::Push(_)) || is_message
}

/// The words of a line; `'…'` is one word.
fn split(line: &str) -> Vec<Vec<u8>> {
    let mut words = Vec::new();
    for (index, part) in line.split('\'').enumerate() {
        if index % 2 == 1 {
            words.push(part.as_bytes().to_vec());
        } else {
            words.extend(part.split_whitespace().map(|word| word.as_bytes().to_vec()));
        }
    }
    words
}
