//! The limit on total client memory, and the per-client fields of CLIENT LIST.

use std::collections::HashMap;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use tests::ask::wait_for;
use tests::differential::server::RedisServer;
use tests::raw::{Client, encode};
use tests::solo::{Solo, is_closed};

const MIB: usize = 1 << 20;
const BOUND: usize = 64 * MIB;

/// The fields of a connection in CLIENT LIST, in their order.
fn fields(list: &str, id: &str) -> Vec<(String, String)> {
    let line = list.split("\\n").map(|line| line.trim_start_matches(['"', '=']));
    let line = line.clone().find(|line| line.starts_with(&format!("id={id} ")));
    let line = line.unwrap_or_else(|| panic!("no connection {id} in {list}"));
    let pairs = line.split(' ').map(|field| field.split_once('=').unwrap());
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// A connection's CLIENT LIST fields, as seen by `observer`.
fn shown(observer: &mut Client, id: &str) -> HashMap<String, String> {
    fields(&observer.ask("CLIENT LIST"), id).into_iter().collect()
}

fn id(client: &mut Client) -> String {
    client.ask("CLIENT ID").trim_start_matches(':').to_owned()
}

fn number(fields: &HashMap<String, String>, name: &str) -> usize {
    fields[name].parse().unwrap_or_else(|_| panic!("{name} is {}", fields[name]))
}

/// The start of a SET request, up to the length header of its value.
fn announce(key: &str, bytes: usize) -> Vec<u8> {
    format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${bytes}\r\n", key.len()).into_bytes()
}

#[test]
#[ignore = "make test-all: load"]
fn partial_large_values_from_many_clients_stay_within_the_limit() {
    // Freed pages go back to the kernel at once, so the resident size is what is in use.
    let grown = growth_from_partial_values(|node| node.env("MIMALLOC_PURGE_DELAY", "0"));
    // A growing buffer is copied, and evicted clients take a moment to close.
    assert!(grown < 2 * BOUND, "it has grown by {} MiB", grown / MIB);
}

/// The allocator keeps freed pages for a second. How many it keeps depends on the sizes and timing of the reads.
#[test]
#[ignore = "make test-all: load"]
fn the_buffers_of_evicted_clients_do_not_accumulate() {
    let grown = growth_from_partial_values(|node| node);
    assert!(grown < 4 * BOUND, "it has grown by {} MiB", grown / MIB);
}

/// Sends 18 times the limit in unfinished values, checks the evictions, and returns the peak growth in resident size.
fn growth_from_partial_values(configure: fn(Solo) -> Solo) -> usize {
    const CLIENTS: usize = 96;
    let mut node = configure(Solo::prepare(&[("limits.max_client_memory", &BOUND.to_string())]));
    node.launch();
    node.wait();
    let mut observer = node.client();
    observer.check(&[("CLIENT NO-EVICT ON", "+OK"), ("SET kept 1", "+OK")]);
    let before = node.memory("VmRSS") as usize;
    let half = vec![b'v'; 12 * MIB];
    let mut clients: Vec<(String, Client)> = Vec::new();
    for n in 0..CLIENTS {
        let mut client = node.client();
        let id = id(&mut client);
        client.stream.write_all(&announce(&format!("key{n:02}"), 2 * half.len())).unwrap();
        // An evicted client may get a write error.
        let _ = client.stream.write_all(&half);
        // The client can be evicted at any moment, so all of its fields come from one listing.
        let mut holds: Option<HashMap<_, _>> = None;
        wait_for("half of the value is shown, or the client is closed", || {
            let list = observer.ask("CLIENT LIST");
            holds = list.contains(&format!("id={id} ")).then(|| fields(&list, &id).into_iter().collect());
            holds.as_ref().is_none_or(|holds| number(holds, "qbuf") == half.len())
        });
        if let Some(holds) = holds {
            assert_eq!(number(&holds, "argv-mem"), "SET".len() + "key00".len());
            assert!((half.len()..=3 * half.len()).contains(&number(&holds, "tot-mem")), "{holds:?}");
            assert_eq!(number(&holds, "obl") + number(&holds, "omem"), 0, "{holds:?}");
        }
        clients.push((id, client));
    }
    let grown = (node.memory("VmHWM") as usize).saturating_sub(before);
    let mut list = String::new();
    wait_for("the last eviction is complete", || {
        let is_within_limit = node.info("mem_clients_normal").parse::<usize>().unwrap() <= BOUND;
        list = observer.ask("CLIENT LIST");
        let closed = clients.iter().filter(|(id, _)| !list.contains(&format!("id={id} "))).count();
        is_within_limit && node.info("evicted_clients").parse() == Ok(closed)
    });
    let (mut stayed, gone): (Vec<_>, Vec<_>) =
        clients.into_iter().partition(|(id, _)| list.contains(&format!("id={id} ")));
    assert!(stayed.len() >= 2 && gone.len() >= 6, "{} stayed, {} are gone", stayed.len(), gone.len());
    assert!(gone.iter().all(|(_, client)| is_closed(client, Duration::from_secs(5))));
    assert!(node.log().contains("client memory exceeds limits.max_client_memory"), "{}", node.log());
    drop(gone);
    // A client that was not evicted completes its command normally.
    let (_, client) = &mut stayed[0];
    client.stream.write_all(&half).unwrap();
    client.stream.write_all(b"\r\n").unwrap();
    assert_eq!(format!("{:?}", client.receive()), "+OK");
    observer.check(&[("GET kept", "\"1\"")]);
    grown
}

#[test]
#[ignore = "make test-all: load"]
fn ten_thousand_idle_clients_take_12_kb_each() {
    const CLIENTS: usize = 10_000;
    let node = Solo::start(&[("limits.max_clients", "10100")]);
    node.client().check(&[("SET k v", "+OK")]);
    let before = node.memory("VmRSS");
    let use_it = |_| {
        let mut client = node.client();
        client.check(&[("SET k v", "+OK"), ("GET k", "\"v\"")]);
        client
    };
    let clients: Vec<Client> = (0..CLIENTS).map(use_it).collect();
    let taken = node.memory("VmRSS").saturating_sub(before) / CLIENTS as u64;
    assert!(taken < 12_000, "{taken} bytes for each");
    drop(clients);
}

#[test]
#[ignore = "make test-all: load"]
fn unread_replies_stay_within_the_limit_and_reading_clients_get_all_replies() {
    let node = Solo::start(&[("limits.max_client_memory", "32MiB")]);
    let mut client = node.client();
    let value = vec![b'v'; MIB];
    client.call(&[b"SET", b"k", &value]);
    let ask_for = |client: &mut Client, times: usize| {
        client.stream.write_all(&encode(&[b"GET", b"k"]).repeat(times)).unwrap();
    };
    let deaf: Vec<Client> = (0..4)
        .map(|_| {
            let mut client = node.client();
            ask_for(&mut client, 200);
            client
        })
        .collect();
    // The four stalled clients have requested 800 MiB. This one requests 200 MiB, and reads it.
    ask_for(&mut client, 200);
    for _ in 0..200 {
        assert!(matches!(client.receive(), tests::differential::resp::Frame::Bulk(bytes) if bytes == value));
    }
    let held = node.info("mem_clients_normal").parse::<usize>().unwrap();
    // Each of the five clients may exceed the limit by one reply.
    assert!(held <= 32 * MIB + 5 * 2 * MIB, "{held}");
    drop(deaf);
    wait_for("the replies are forgotten", || node.info("mem_clients_normal").parse::<usize>().unwrap() < MIB);
}

#[test]
#[ignore = "make test-all: load"]
fn maxmemory_clients_is_set_as_in_redis() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    client.check(&[
        ("CONFIG GET maxmemory-clients", "[\"maxmemory-clients\", \"25%\"]"),
        ("CONFIG SET maxmemory-clients 1gb", "+OK"),
        ("CONFIG GET maxmemory-clients", "[\"maxmemory-clients\", \"1073741824\"]"),
        ("CONFIG SET maxmemory-clients 5%", "+OK"),
        ("CONFIG GET maxmemory-clients limits.max_client_memory", "[\"limits.max_client_memory\", \"5%\", \"maxmemory-clients\", \"5%\"]"),
        ("CONFIG SET maxmemory-clients 0", "+OK"),
        ("CONFIG GET maxmemory-clients", "[\"maxmemory-clients\", \"0\"]"),
        (
            "CONFIG SET maxmemory-clients much",
            "-ERR CONFIG SET failed (possibly related to argument 'maxmemory-clients') - argument must be a memory or percent value",
        ),
    ]);
}

/// A connection state: the bytes that produce it, and the fields that must match on both servers.
struct State {
    name: &'static str,
    sends: Vec<u8>,
    /// The number of replies to read before inspecting the connection.
    replies: usize,
    same: &'static [&'static str],
}

fn states() -> Vec<State> {
    const BUFFERS: &[&str] = &["qbuf", "argv-mem", "obl", "oll", "omem", "events", "cmd", "flags", "resp"];
    let state = |name, sends: &[u8], replies| State { name, sends: sends.to_vec(), replies, same: BUFFERS };
    let mut half = announce("k", 100_000);
    half.extend_from_slice(&[b'x'; 50_000]);
    vec![
        state("new", b"", 0),
        state("after a command", b"SET a 1\r\n", 1),
        state("after a subcommand", b"CLIENT GETNAME\r\n", 1),
        state("after an unknown command", b"SET a 1\r\nNONSENSE\r\n", 2),
        state("after a wrong number of arguments", b"SET a 1\r\nGET\r\n", 2),
        state("in the middle of a long value", &half, 0),
        state("in the middle of an argument", b"*3\r\n$4\r\nMSET\r\n$3\r\nabc\r\n$5\r\nab", 0),
    ]
}

fn look(port: u16, state: &State) -> HashMap<String, String> {
    let (mut client, mut observer) = (Client::connect(port), Client::connect(port));
    // The client connected just before the observer.
    let id = id(&mut observer).parse::<u64>().unwrap() - 1;
    client.stream.write_all(&state.sends).unwrap();
    for _ in 0..state.replies {
        client.receive();
    }
    let mut found = HashMap::new();
    let mut last = HashMap::new();
    // The server may not have received everything yet.
    wait_for("the connection is as it will be", || {
        found = shown(&mut observer, &id.to_string());
        found.remove("age");
        found.remove("idle");
        let is_still = found == last && (state.sends.len() < 1000 || number(&found, "qbuf") > 0);
        last = found.clone();
        is_still
    });
    found
}

#[test]
#[ignore = "make test-all: load"]
fn client_list_fields_match_redis() {
    let redis = RedisServer::start_with_port();
    let node = Solo::start(&[]);
    for state in states() {
        let (theirs, ours) = (look(redis.port(), &state), look(node.port, &state));
        for name in state.same {
            assert_eq!(
                ours[*name], theirs[*name],
                "{name} of a connection {}: {ours:?} {theirs:?}",
                state.name
            );
        }
    }
    // The fields of the calling connection itself.
    let (mut at_redis, mut at_node) = (Client::connect(redis.port()), node.client());
    let (redis_id, node_id) = (id(&mut at_redis), id(&mut at_node));
    let theirs = fields(&at_redis.ask("CLIENT LIST"), &redis_id);
    let mut ours = fields(&at_node.ask("CLIENT LIST"), &node_id);
    // This field came with Redis 7.4.
    ours.retain(|(name, _)| name != "watch" || theirs.iter().any(|(theirs, _)| theirs == name));
    let names = |fields: &[(String, String)]| fields.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>();
    assert_eq!(names(&ours)[..theirs.len()], names(&theirs)[..]);
    for ((name, our), (_, their)) in ours.iter().zip(&theirs) {
        if ["qbuf", "argv-mem", "obl", "oll", "omem", "cmd"].contains(&name.as_str()) {
            assert_eq!(our, their, "{name} of the connection that asks");
        }
    }
    let fd = &ours.iter().find(|(name, _)| name == "fd").unwrap().1;
    let file = std::fs::read_link(format!("/proc/{}/fd/{fd}", node.pid())).unwrap();
    assert!(
        file.starts_with(Path::new("socket:")) || file.to_string_lossy().starts_with("socket:"),
        "{file:?}"
    );
}

#[test]
#[ignore = "make test-all: load"]
fn client_list_shows_pending_output_until_it_is_read() {
    let redis = RedisServer::start_with_port();
    let node = Solo::start(&[]);
    for port in [redis.port(), node.port] {
        let (mut slow, mut observer) = (Client::connect(port), Client::connect(port));
        let id = id(&mut slow);
        slow.call(&[b"SET", b"big", &vec![b'x'; 50_000]]);
        slow.stream.write_all(&b"GET big\r\n".repeat(400)).unwrap();
        let mut holds = HashMap::new();
        wait_for("replies wait for the client", || {
            holds = shown(&mut observer, &id);
            // The server waits for writability only once the socket buffer is full.
            number(&holds, "omem") > 1_000_000 && holds["events"] == "rw"
        });
        assert_eq!(&*holds["cmd"], "get");
        assert!(number(&holds, "oll") > 0, "{holds:?}");
        assert!(number(&holds, "tot-mem") > number(&holds, "omem"), "{holds:?}");
        for _ in 0..400 {
            slow.receive();
        }
        wait_for("none do any more", || {
            holds = shown(&mut observer, &id);
            number(&holds, "omem") + number(&holds, "oll") + number(&holds, "obl") == 0
        });
    }
}

#[test]
fn the_memory_of_a_large_reply_returns_by_itself_or_on_request() {
    // The allocator keeps freed memory for one second under the small budget, and ten times as long as the test waits otherwise.
    for (budget, delay, request) in [("1GiB", "1000", None), ("4GiB", "60000", Some("MEMORY PURGE"))] {
        let mut node = Solo::prepare(&[("node.cache_memory", budget)]).env("MIMALLOC_PURGE_DELAY", delay);
        node.launch();
        node.wait();
        let (mut client, before) = (node.client(), node.memory("VmRSS"));
        client.call_ok(&[b"ECHO", &vec![b'x'; BOUND]]);
        drop(client);
        wait_for("the memory to return", || {
            request.inspect(|request| node.client().check(&[(request, "+OK")]));
            node.memory("VmRSS") < before + BOUND as u64 / 2
        });
    }
}
