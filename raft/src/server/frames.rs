//! The server side of a connection with [`frames`](crate::network::frames).

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use hyper::StatusCode;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tls::Stream;
use tokio::io::{AsyncWriteExt, WriteHalf};
use tokio::time::{Instant, timeout};

use super::{Failure, HEADER_TIMEOUT, Server, starting};
use crate::network::frames::{
    Frame, FrameError, FrameReader, MAX_BODY_BYTES, MAX_IN_FLIGHT, RpcKind, encode,
};
use crate::network::gate::Caller;
use crate::time::alarm::Alarm;

/// The connection is closed if writing a response takes this long.
const STALLED: Duration = Duration::from_secs(10);

impl Server {
    /// Serves requests until the caller disconnects, stays idle too long, or sends a malformed frame.
    pub(super) async fn serve_frames(&self, caller: Caller, upgraded: Upgraded) {
        let Ok(parts) = upgraded.downcast::<TokioIo<Stream>>() else { return };
        let (reader, mut writer) = tokio::io::split(parts.io.into_inner());
        let mut frames = FrameReader::new(reader, &parts.read_buf);
        let (mut answers, mut alarm, mut heard) = (FuturesUnordered::new(), Alarm::default(), Instant::now());
        loop {
            tokio::select! {
                biased;
                Some((number, answer)) = answers.next() => {
                    if send(&mut writer, number, answer).await.is_err() {
                        return;
                    }
                }
                // Backpressure: stop reading while the maximum number of requests is in flight.
                frame = frames.next(), if answers.len() < MAX_IN_FLIGHT => match frame {
                    Ok(Some(Frame { number, what, body })) => {
                        heard = Instant::now();
                        answers.push(self.answer_frame(caller, what, body).map(move |answer| (number, answer)));
                    }
                    Err(FrameError::Malformed(error)) => {
                        let _ = send(&mut writer, 0, Err(error.into())).await;
                        return;
                    }
                    Ok(None) | Err(FrameError::Connection(_)) => return,
                },
                () = alarm.at(heard + HEADER_TIMEOUT), if answers.is_empty() => return,
            }
        }
    }

    async fn answer_frame(&self, caller: Caller, kind: u16, body: Bytes) -> Result<Bytes, Failure> {
        let question = RpcKind::numbered(kind);
        let question =
            question.ok_or_else(|| Failure(StatusCode::NOT_FOUND, format!("unknown request type {kind}")))?;
        let node = self.node.get().ok_or_else(starting)?;
        node.traffic(caller.node).received(body.len() as u64);
        self.reply(node, caller, question, body).await
    }
}

async fn send(writer: &mut WriteHalf<Stream>, number: u32, answer: Result<Bytes, Failure>) -> io::Result<()> {
    let (status, mut body) = match answer {
        Ok(body) => (StatusCode::OK, body),
        Err(Failure(status, reason)) => (status, Bytes::from(reason)),
    };
    // Only an error message can exceed the limit.
    body.truncate(MAX_BODY_BYTES);
    let frame = encode(number, status.as_u16(), std::iter::once(&body)).unwrap_or_default();
    let sent = async {
        writer.write_all(&frame).await?;
        writer.flush().await
    };
    timeout(STALLED, sent).await?
}
