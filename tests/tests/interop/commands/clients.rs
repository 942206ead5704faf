//! What clients of Redis 7.4 and 8 rely on besides replies to data commands.

use std::io::Write;
use std::process::Command;

use tests::ask::wait_for;
use tests::cli::stderr;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::raw::Client;
use tests::solo::Solo;

#[test]
#[ignore = "make test-all: interoperability suite"]
fn redis_py_caches_on_the_client_and_sees_writes_through_another_node() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let python = tests::env::python();
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/commands/client_side_caching.py");
    let ports = [1, 2].map(|index| cluster.nodes[index].port.to_string());
    let output = Command::new(python).arg(program).args(ports).output().unwrap();
    assert!(output.status.success(), "{}", stderr(&output));
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_server_is_redis_7_4_to_clients_and_scripts() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    assert_eq!(node.info("redis_version"), "7.4.0");
    assert!(client.ask("HELLO 2").contains(r#""version", "7.4.0""#));
    client.check(&[
        (
            "EVAL return{redis.REDIS_VERSION,redis.REDIS_VERSION_NUM,server==redis} 0",
            r#"["7.4.0", :459776, :1]"#,
        ),
        ("XADD s 1 f v", r#""1-0""#),
        ("EVAL return(server.call('XREAD','BLOCK',0,'STREAMS','s','$')) 0", "null"),
        ("EVAL return#server.call('XREAD','BLOCK',0,'STREAMS','s','+') 0", ":1"),
        ("EVAL return(server.call('WAITAOF',0,1,0)) 0", "[:0, :0]"),
        ("CONFIG GET server-cpulist", r#"["server-cpulist", ""]"#),
        ("CONFIG SET hide-user-data-from-log no", "+OK"),
        ("CLIENT KILL MAXAGE 0", "-ERR maxage should be greater than 0"),
        ("CLIENT KILL MAXAGE 100000", ":0"),
        ("SCRIPT SHOW 0123456789012345678901234567890123456789", "-NOSCRIPT No matching script."),
    ]);
    let sha = client.call(&[b"SCRIPT", b"LOAD", b"return 1"]).text();
    assert_eq!(client.ask(&format!("SCRIPT SHOW {}", sha.to_uppercase())), r#""return 1""#);

    let mut watcher = node.client();
    let id = watcher.call(&[b"CLIENT", b"ID"]).integer().unwrap();
    watcher.check(&[("WATCH a b", "+OK")]);
    wait_for("the watched keys", || {
        client.ask(&format!("CLIENT LIST ID {id}")).contains(" multi=-1 watch=2 ")
    });
    assert_eq!(node.info("watching_clients"), "1");
    wait_for("the connection to be old enough", || {
        client.ask(&format!("CLIENT KILL ID {id} MAXAGE 1")) == ":1"
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn info_counts_evicted_scripts_and_oversized_requests() {
    let node = Solo::start(&[("limits.query_buffer_bytes", "1MiB"), ("limits.max_bulk_bytes", "1MiB")]);
    let mut client = node.client();
    let counts =
        || ["evicted_scripts", "client_query_buffer_limit_disconnections"].map(|name| node.info(name));
    // The cache holds 64 MiB, which is 74 of them.
    for number in 0..77 {
        let script = format!("return {number}{}", " ".repeat(900_000));
        assert_eq!(client.call(&[b"EVAL", script.as_bytes(), b"0"]).integer(), Some(number));
    }
    let mut flooder = node.client();
    let request = format!("*9\r\n{}", format!("$900000\r\n{}\r\n", "x".repeat(900_000)).repeat(2));
    // The node may close the connection before all of it is written.
    let _ = flooder.stream.write_all(request.as_bytes());
    wait_for("the counts", || counts() == ["3", "1"]);
    client.check(&[("CONFIG RESETSTAT", "+OK")]);
    assert_eq!(counts(), ["0", "0"]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn blocked_readers_get_new_idle_and_released_entries() {
    let cluster = Cluster::start(&[Engine::Embedded, Engine::StandIn, Engine::Embedded]);
    let [mut writer, mut reader, mut observer] = [0, 1, 1].map(|index| cluster.client(index));
    let mut block = |reader: &mut Client, line: &str| {
        observer.await_info("clients", "blocked_clients:0");
        reader.say(line);
        observer.await_info("clients", "blocked_clients:1");
    };
    // The id of the only entry in a reply, and the number of its earlier deliveries if the reply has one.
    let received = |reader: &mut Client| {
        let reply = reader.receive();
        let entries = reply.items().first().unwrap_or_else(|| panic!("{reply:?}")).items()[1].items();
        assert_eq!(entries.len(), 1, "{reply:?}");
        (entries[0].items()[0].text(), entries[0].items().get(3).and_then(|count| count.integer()))
    };
    writer.check(&[("XGROUP CREATE s g 0 MKSTREAM", "+OK")]);

    block(&mut reader, "XREAD BLOCK 0 STREAMS s +");
    writer.check(&[("XADD s 1 f v", r#""1-0""#)]);
    assert_eq!(received(&mut reader), ("1-0".to_owned(), None));

    // Nothing but time makes the entry claimable.
    writer.ask("XREADGROUP GROUP g stalled STREAMS s >");
    reader.say("XREADGROUP GROUP g c BLOCK 0 CLAIM 500 STREAMS s >");
    assert_eq!(received(&mut reader), ("1-0".to_owned(), Some(1)));

    let patient = "XREADGROUP GROUP g c BLOCK 0 CLAIM 3600000 STREAMS s >";
    block(&mut reader, patient);
    writer.check(&[("XNACK s g FAIL IDS 1 1", ":1")]);
    assert_eq!(received(&mut reader), ("1-0".to_owned(), Some(2)));

    block(&mut reader, patient);
    writer.check(&[("XADD s 2 f v", r#""2-0""#)]);
    assert_eq!(received(&mut reader), ("2-0".to_owned(), Some(0)));
    reader.check(&[("XREADGROUP GROUP g c BLOCK 50 CLAIM 3600000 STREAMS s >", "null-array")]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn eval_ro_caches_its_script_on_every_node() {
    tests::engine::on_each(|engine| {
        let cluster = tests::cluster::Cluster::start(&[engine; 3]);
        let mut clients = [1, 2].map(|step| cluster.client((cluster.leader() + step) % 3));
        let by_hash = format!("EVALSHA_RO {} 0", clients[1].call(&[b"SCRIPT", b"LOAD", b"return(7)"]).text());
        clients[1].check(&[("ACL SETUSER reader on nopass ~* +@all -@write", "+OK")]);
        for lines in [
            "#",
            "RAFT.READ linearizable #",
            "MULTI; #; EXEC",
            "MULTI; SET a 1; #; EXEC",
            "AUTH reader any; #",
        ] {
            clients[1].check(&[
                ("SCRIPT FLUSH", "+OK"),
                (&by_hash, "-NOSCRIPT No matching script. Please use EVAL."),
            ]);
            for line in lines.replace('#', "EVAL_RO return(7) 0").split("; ") {
                assert!(!clients[0].ask(line).starts_with('-'), "{line}");
            }
            assert_eq!(clients.each_mut().map(|client| client.ask(&by_hash)), [":7"; 2], "{lines}");
        }
        cluster.assert_equal_when_settled();
    });
}
