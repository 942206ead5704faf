//! Waiting while the clients of this node are paused (`CLIENT PAUSE`).

use std::sync::Arc;

use adapter::Reply;
use adapter::command::{Flags, resolve, scripting};
use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};

use super::closed::Closed;
use super::state::Connection;
use crate::clients::pause::Paused;
use crate::resp::lookup::Found;
use crate::session::transaction::Transaction;

/// What Redis takes for a write, besides those that are flagged so: it may be one, or reaches others.
const MAY_WRITE: &[&str] = &["eval", "evalsha", "fcall", "pfcount", "publish", "spublish"];

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Whether a command may have to wait. Of a script, only a look at it can tell.
    pub(super) fn may_be_paused(&self, found: &Found) -> bool {
        match self.shared.pause.now() {
            Paused::Nothing => false,
            Paused::Writes => self.may_write(found),
            Paused::All => true,
        }
    }

    fn may_write(&self, found: &Found) -> bool {
        let writes = |transaction: &Transaction| transaction.writes;
        found.spec.flags.has(Flags::WRITE)
            || MAY_WRITE.contains(&found.spec.name)
            || is_exec(found) && self.session.transaction.as_deref().is_some_and(writes)
    }

    /// Waits as long as a command has to. A client that goes away meanwhile has its command not run, as in Redis.
    pub(super) async fn wait_while_paused(&mut self, found: &Found, args: &[&[u8]]) -> Result<(), Closed> {
        let shared = Arc::clone(&self.shared);
        let mut changes = shared.pause.changes();
        if shared.pause.now() == Paused::Writes && !self.writes_by_its_word(found, args).await {
            return Ok(());
        }
        let _waiting = shared.pause.wait();
        while self.may_be_paused(found) {
            tokio::select! {
                _ = changes.changed() => {}
                stood = self.stand_by() => stood?,
            }
        }
        Ok(())
    }

    /// Whether a command writes that may: not if it only runs scripts that say they write nothing.
    async fn writes_by_its_word(&self, found: &Found, args: &[&[u8]]) -> bool {
        let queued = self.session.transaction.as_deref().filter(|_| is_exec(found));
        let calls: Vec<Vec<Bytes>> = match queued {
            None => vec![args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect()],
            Some(transaction) => match transaction.data.calls() {
                Ok(calls) => calls.into_iter().map(|(_, args)| args).collect(),
                Err(_) => return true,
            },
        };
        for call in calls {
            if self.call_writes(call).await {
                return true;
            }
        }
        false
    }

    async fn call_writes(&self, args: Vec<Bytes>) -> bool {
        let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
        let args = scripting::called(&args);
        let Ok(spec) = resolve(args) else { return true };
        if !scripting::is_run(spec.name) {
            return spec.flags.has(Flags::WRITE) || MAY_WRITE.contains(&spec.name);
        }
        let question = std::iter::once(scripting::READS_ONLY.as_bytes()).chain(args.iter().copied());
        let question = question.map(Bytes::copy_from_slice).collect();
        self.shared.handle.adapter().read(0, question, 0).await.reply != Reply::Integer(1)
    }
}

fn is_exec(found: &Found) -> bool {
    found.parent.is_none() && found.spec.name == "exec"
}
