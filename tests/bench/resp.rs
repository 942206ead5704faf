//! The benchmark's RESP client. Each connection has a task that sends one pipeline at a time and awaits its replies.

use std::io::{Read, Write};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tests::raw::{Client, encode};
use tls::Port;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::Load;
use crate::data::{Data, Keys};
use crate::operation::{CHANNEL, Operation, RATE_LIMITER, RATE_LIMITER_SHA};

/// The maximum keys per preload `MSET`. On Kiwi, the overhead of a command exceeds the cost of a hundred keys.
const PRELOAD: usize = 500;
/// The maximum value bytes per preload `MSET`.
const PRELOAD_BYTES: usize = 256 * 1024;
/// The size of an element delivered to a blocked client.
const VALUE: usize = 100;

/// Writes every key once.
pub(crate) fn preload(port: u16, data: Data) {
    preload_some(port, data, 0..data.keys);
}

/// Writes some of the keys.
pub(crate) fn preload_some(port: u16, data: Data, numbers: Range<u64>) {
    let mut stream = std::net::TcpStream::connect(("127.0.0.1", port)).unwrap();
    let at_once = (PRELOAD_BYTES / data.value).clamp(1, PRELOAD) as u64;
    let mut values = Keys::new(0, data);
    for first in numbers.clone().step_by(at_once as usize) {
        let some = first..(first + at_once).min(numbers.end);
        let keys: Vec<String> = some.map(|key| format!("key:{key:012}")).collect();
        let pairs = keys.iter().flat_map(|key| [key.as_bytes(), values.value()]);
        stream.write_all(&encode(&[&b"MSET"[..]].into_iter().chain(pairs).collect::<Vec<_>>())).unwrap();
        let mut answer = [0; b"+OK\r\n".len()];
        stream.read_exact(&mut answer).unwrap();
        assert!(answer.starts_with(b"+OK"), "{}", String::from_utf8_lossy(&answer));
    }
}

/// Loads the rate limiter script.
pub(crate) fn load_script(port: u16) {
    let name = Client::connect(port).call(&[b"SCRIPT", b"LOAD", RATE_LIMITER.as_bytes()]);
    assert_eq!(format!("{name:?}"), format!("{RATE_LIMITER_SHA:?}"));
}

/// A connection that is subscribed to the channel.
pub(crate) async fn subscribe(port: u16) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    stream.write_all(&encode(&[b"SUBSCRIBE", CHANNEL])).await.unwrap();
    assert!(stream.read(&mut [0; 64]).await.unwrap() > 0, "the server closed the connection");
    stream
}

/// Discards incoming messages.
pub(crate) async fn listen(mut stream: TcpStream) {
    let mut input = vec![0; 64 * 1024];
    while let Ok(1..) = stream.read(&mut input).await {}
}

/// Sends pipelines until `end`. Returns the latency in microseconds of each pipeline sent after `start`.
pub(crate) async fn client(
    (speaks, port): (Arc<Port>, u16),
    client: usize,
    load: Load,
    start: Instant,
    end: Instant,
) -> Vec<u32> {
    let stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let mut stream = speaks.call(stream, &format!("127.0.0.1:{port}"), 0).await.unwrap();
    let (mut keys, mut out, mut times) = (Keys::new(client, load.data), Vec::new(), Vec::new());
    let mut input = vec![0; 64 * 1024];
    greet(&mut stream, load.operation.greeting()).await;
    loop {
        out.clear();
        for _ in 0..load.pipeline {
            load.operation.request(&mut out, &mut keys);
        }
        let sent = Instant::now();
        if sent >= end {
            return times;
        }
        stream.write_all(&out).await.unwrap();
        stream.flush().await.unwrap();
        let mut left = load.operation.reply_lines() * load.pipeline;
        while left > 0 {
            let n = stream.read(&mut input).await.unwrap();
            assert!(n > 0, "the server closed the connection");
            let input = &input[..n];
            let is_error = input[0] == b'-' || input.windows(2).any(|pair| pair == b"\n-");
            assert!(!is_error, "{}", String::from_utf8_lossy(input));
            let lines = input.iter().filter(|byte| **byte == b'\n').count();
            left = left.checked_sub(lines).expect("no more replies than commands");
        }
        if sent >= start {
            times.push(sent.elapsed().as_micros() as u32);
        }
    }
}

/// How long the consumer is left blocked before the push.
const BLOCK_TIME: Duration = Duration::from_millis(2);

/// Pushes list elements or stream entries to a blocked consumer until `end`. Returns the microseconds from push to
/// delivery for each push after `start`.
pub(crate) async fn hand_over(
    port: u16,
    client: usize,
    operation: Operation,
    start: Instant,
    end: Instant,
) -> Vec<u32> {
    let connect = async || {
        let stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        stream.set_nodelay(true).unwrap();
        stream
    };
    let (mut producer, mut consumer) = (connect().await, connect().await);
    let queue = format!("queue:{client}");
    let (mut times, mut input) = (Vec::new(), vec![0; 1024]);
    let value = &[b'x'; VALUE][..];
    let (pop, push) = if operation == Operation::XReadGroup {
        let queue = format!("entries:{client}");
        let queue = queue.as_bytes();
        producer.write_all(&encode(&[b"DEL", queue])).await.unwrap();
        let _deleted = producer.read(&mut input).await.unwrap();
        let create: [&[u8]; 6] = [b"XGROUP", b"CREATE", queue, b"group", b"$", b"MKSTREAM"];
        greet(&mut producer, &encode(&create)).await;
        let read: [&[u8]; 9] =
            [b"XREADGROUP", b"GROUP", b"group", b"consumer", b"BLOCK", b"0", b"STREAMS", queue, b">"];
        (encode(&read), encode(&[b"XADD", queue, b"*", b"field", value]))
    } else {
        (encode(&[b"BLPOP", queue.as_bytes(), b"0"]), encode(&[b"RPUSH", queue.as_bytes(), value]))
    };
    loop {
        consumer.write_all(&pop).await.unwrap();
        tokio::time::sleep(BLOCK_TIME).await;
        let sent = Instant::now();
        if sent >= end {
            return times;
        }
        producer.write_all(&push).await.unwrap();
        let count = consumer.read(&mut input).await.unwrap();
        let took = sent.elapsed();
        assert!(input[..count].ends_with(b"x\r\n"), "{}", String::from_utf8_lossy(&input[..count]));
        if sent >= start {
            times.push(took.as_micros() as u32);
        }
        let count = producer.read(&mut input).await.unwrap();
        assert!(matches!(input[0], b':' | b'$'), "{}", String::from_utf8_lossy(&input[..count]));
    }
}

/// Sends the connection setup commands, if any, and waits for the last reply.
async fn greet(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), greeting: &[u8]) {
    stream.write_all(greeting).await.unwrap();
    stream.flush().await.unwrap();
    let mut answers = Vec::new();
    while !greeting.is_empty() && !answers.ends_with(b"+OK\r\n") {
        assert!(stream.read_buf(&mut answers).await.unwrap() > 0, "the server closed the connection");
    }
}
