//! Waiting while the clients of this node are paused (`CLIENT PAUSE`).

use std::sync::Arc;

use adapter::Reply;
use adapter::command::{Flags, resolve, scripting};
use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};

use super::caller::Caller;
use super::closed::Closed;
use super::socket::Socket;
use crate::clients::pause::Paused;
use crate::resp::lookup::Found;
use crate::session::transaction::Transaction;

/// The commands that Redis pauses as writes although they lack the flag.
const MAY_WRITE: &[&str] = &["eval", "evalsha", "fcall", "pfcount", "publish", "spublish"];

/// Whether a command may have to wait. For a script, that depends on its flags.
pub(super) fn may_wait(caller: &Caller, found: &Found) -> bool {
    match caller.shared.pause.now() {
        Paused::Nothing => false,
        Paused::Writes => may_write(caller, found),
        Paused::All => true,
    }
}

fn may_write(caller: &Caller, found: &Found) -> bool {
    let writes = |transaction: &Transaction| transaction.writes;
    found.spec.flags.has(Flags::WRITE)
        || MAY_WRITE.contains(&found.spec.name)
        || is_exec(found) && caller.session.transaction.as_deref().is_some_and(writes)
}

/// Waits until the command may run. If the client disconnects meanwhile, it does not run, as in Redis.
pub(super) async fn wait<S: AsyncRead + AsyncWrite + Unpin + Send>(
    caller: &mut Caller,
    socket: &mut Socket<S>,
    found: &Found,
    args: &[&[u8]],
) -> Result<(), Closed> {
    let shared = Arc::clone(&caller.shared);
    let mut changes = shared.pause.changes();
    if shared.pause.now() == Paused::Writes && !declares_writes(caller, found, args).await {
        return Ok(());
    }
    let _waiting = shared.pause.wait();
    while may_wait(caller, found) {
        tokio::select! {
            _ = changes.changed() => {}
            stood = socket.stand_by(caller) => stood?,
        }
    }
    Ok(())
}

/// False if the command only runs scripts that are flagged as read-only.
async fn declares_writes(caller: &Caller, found: &Found, args: &[&[u8]]) -> bool {
    let queued = caller.session.transaction.as_deref().filter(|_| is_exec(found));
    let calls: Vec<Vec<Bytes>> = match queued {
        None => vec![args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect()],
        Some(transaction) => match transaction.data.calls() {
            Ok(calls) => calls.into_iter().map(|(_, args)| args).collect(),
            Err(_) => return true,
        },
    };
    for call in calls {
        if call_writes(caller, call).await {
            return true;
        }
    }
    false
}

async fn call_writes(caller: &Caller, args: Vec<Bytes>) -> bool {
    let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
    let args = scripting::called(&args);
    let Ok(spec) = resolve(args) else { return true };
    if !scripting::is_run(spec.name) {
        return spec.flags.has(Flags::WRITE) || MAY_WRITE.contains(&spec.name);
    }
    let question = std::iter::once(scripting::READS_ONLY.as_bytes()).chain(args.iter().copied());
    let question = question.map(Bytes::copy_from_slice).collect();
    caller.shared.handle.adapter().read(0, question, 0).await.reply != Reply::Integer(1)
}

fn is_exec(found: &Found) -> bool {
    found.parent.is_none() && found.spec.name == "exec"
}
