//! The connection to the target of `MIGRATE`.
//!
//! The target is untrusted, so its replies are limited to [`MAX_REPLY_BYTES`], or [`MAX_INFO_BYTES`] for `INFO`.

use std::io;
use std::time::Duration;

use adapter::command::arg::parse_i64;
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use bytes::Bytes;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::request::Request;
use crate::resp::Output;
use crate::resp::output::SLICES;
use crate::resp::reply::{Protocol, encode};

const NOT_CONNECTED: Stop = Stop::text("IOERR error or timeout connecting to the client");
const NOT_SENT: Stop = Stop::text("IOERR error or timeout writing to target instance");
const NOT_ANSWERED: Stop = Stop::text("IOERR error or timeout reading to target instance");

/// The maximum length of a reply, including its type byte and CRLF.
const MAX_REPLY_BYTES: u64 = 1024;
const MAX_INFO_BYTES: usize = 64 * 1024;

/// A connection to the target.
pub(super) struct Target {
    stream: BufReader<TcpStream>,
    /// The timeout of each read and write.
    patience: Duration,
}

/// The target's reply to a command.
pub(super) enum Answer {
    /// A status reply.
    Done,
    /// An error, without its leading `-`.
    Refused(String),
}

impl Target {
    /// Connects, authenticates and selects the database.
    pub(super) async fn connect(request: &Request<'_>) -> Outcome<Self> {
        let host = String::from_utf8_lossy(request.host);
        let port = std::str::from_utf8(request.port).ok().and_then(|port| port.parse::<u16>().ok());
        let connecting = TcpStream::connect((&*host, port.ok_or(NOT_SENT)?));
        let stream = match timeout(request.timeout, connecting).await {
            Ok(Ok(stream)) => stream,
            // Redis reports a refused connection as a write error.
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => return Err(NOT_SENT),
            _ => return Err(NOT_CONNECTED),
        };
        stream.set_nodelay(true).map_err(|_| NOT_CONNECTED)?;
        let mut target = Self { stream: BufReader::new(stream), patience: request.timeout };
        if !request.credentials.is_empty() {
            target.call(&[&[&b"AUTH"[..]], &request.credentials[..]].concat()).await?;
        }
        target.call(&[b"SELECT", request.database.to_string().as_bytes()]).await?;
        Ok(target)
    }

    /// Sends a setup command, and fails unless the target accepts it.
    async fn call(&mut self, args: &[&[u8]]) -> Outcome<()> {
        self.send(args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect()).await?;
        match self.answer().await? {
            Answer::Done => Ok(()),
            Answer::Refused(error) => {
                Err(Stop::say(format!("ERR Target instance replied with error: {error}")))
            }
        }
    }

    /// Sends a command. It has the same encoding as an array reply, so large arguments are not copied.
    pub(super) async fn send(&mut self, args: Vec<Bytes>) -> Outcome<()> {
        let mut output = Output::default();
        encode(&Reply::bulks(args), Protocol::Resp2, &mut output);
        while !output.is_empty() {
            let mut slices = [io::IoSlice::new(&[]); SLICES];
            let count = output.slices(&mut slices);
            let writing = self.stream.write_vectored(&slices[..count]);
            match timeout(self.patience, writing).await {
                Ok(Ok(sent @ 1..)) => output.advance(sent),
                _ => return Err(NOT_SENT),
            }
        }
        Ok(())
    }

    /// Reads the reply to the oldest outstanding command.
    pub(super) async fn answer(&mut self) -> Outcome<Answer> {
        match &self.line().await?[..] {
            [b'+', ..] => Ok(Answer::Done),
            [b'-', error @ ..] => Ok(Answer::Refused(String::from_utf8_lossy(error).into_owned())),
            _ => Err(NOT_ANSWERED),
        }
    }

    /// Whether the target packs streams as Redis 8.8 and Valkey 9.1 do; none if it does not tell its version. No reply
    /// may be outstanding.
    pub(super) async fn has_short_back_lengths(&mut self) -> Outcome<Option<bool>> {
        self.send(vec!["INFO".into(), "server".into()]).await?;
        let line = self.line().await?;
        if line.starts_with(b"-") {
            return Ok(None);
        }
        let len = line.strip_prefix(b"$").and_then(parse_i64).and_then(|len| usize::try_from(len).ok());
        let mut info = vec![0; len.filter(|len| *len <= MAX_INFO_BYTES).ok_or(NOT_ANSWERED)? + 2];
        let Ok(Ok(_)) = timeout(self.patience, self.stream.read_exact(&mut info)).await else {
            return Err(NOT_ANSWERED);
        };
        let info = String::from_utf8_lossy(&info);
        let is_at_least = |field: &str, first: (u32, u32)| {
            let mut parts = info.lines().find_map(|line| line.strip_prefix(field))?.split('.');
            let mut number = || parts.next()?.parse::<u32>().ok();
            Some((number()?, number()?) >= first)
        };
        Ok(is_at_least("valkey_version:", (9, 1)).or_else(|| is_at_least("redis_version:", (8, 8))))
    }

    /// Reads a line, without its CRLF.
    async fn line(&mut self) -> Outcome<Vec<u8>> {
        let mut line = Vec::new();
        let mut limited = (&mut self.stream).take(MAX_REPLY_BYTES);
        let Ok(Ok(_)) = timeout(self.patience, limited.read_until(b'\n', &mut line)).await else {
            return Err(NOT_ANSWERED);
        };
        line.strip_suffix(b"\r\n").map(<[u8]>::to_vec).ok_or(NOT_ANSWERED)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reply_length_is_limited() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        for n in MAX_REPLY_BYTES - 1..=MAX_REPLY_BYTES + 1 {
            let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let mut target = Target { stream: BufReader::new(stream), patience: Duration::from_secs(60) };
            let (mut server, _) = listener.accept().await.unwrap();
            server.write_all(format!("+{}\r\n", "x".repeat(n as usize - 3)).as_bytes()).await.unwrap();
            assert_eq!(target.answer().await.is_ok(), n <= MAX_REPLY_BYTES, "{n}");
        }
    }
}
