//! Throttles and audits logins with `AUTH` and `HELLO`. After wrong passwords, an address must wait before its next
//! attempt. [`handshake`] verifies the password.

use adapter::acl::DEFAULT;
use adapter::command::arg;
use adapter::error::Outcome as Answered;
use adapter::{Reply, Stop};

use super::context::Context;
use super::handshake;
use crate::audit::{Event, Kind, Outcome, UNKNOWN};
use crate::resp::lookup::Found;

/// Runs `AUTH` or `HELLO`.
pub(super) async fn run(context: &mut Context<'_>, found: Found, args: &[&[u8]]) -> Answered<Reply> {
    let Some(given) = user(args) else { return answer(context, found, args).await };
    let address = context.client.address;
    context.shared.users.guesses.wait(address.ip()).await;
    let answered = answer(context, found, args).await;
    let is_known = context.shared.users.now().await?.find(&context.shared.config.load(), given).is_some();
    let user = if is_known { &*String::from_utf8_lossy(given) } else { UNKNOWN };
    let outcome = match &answered {
        Ok(_) => Outcome::Done,
        Err(Stop::Error(text)) if text.starts_with("WRONGPASS") => {
            context.shared.users.guesses.failed(address.ip());
            Outcome::Failed("wrong user name or password")
        }
        // The command failed before the password was checked.
        Err(_) => return answered,
    };
    let what = if found.spec.name == "auth" { "AUTH" } else { "HELLO" };
    let event = Event { kind: Kind::Login, user, address: Some(address), what, outcome };
    context.shared.audit.note(event).await;
    answered
}

async fn answer(context: &mut Context<'_>, found: Found, args: &[&[u8]]) -> Answered<Reply> {
    match found.spec.name {
        "auth" => handshake::auth(context, args).await,
        _ => handshake::hello(context, args).await,
    }
}

/// The user name of a login attempt, or `None` if the command has no credentials.
fn user<'a>(args: &[&'a [u8]]) -> Option<&'a [u8]> {
    match args {
        [name, _] if arg::is(name, "auth") => Some(DEFAULT),
        [name, user, _] if arg::is(name, "auth") => Some(user),
        [name, _, options @ ..] if arg::is(name, "hello") => {
            // Parse as `HELLO` does: the last `AUTH` applies, and the value of another option may be "auth".
            let (mut last, mut rest) = (None, options);
            loop {
                rest = match rest {
                    [option, user, _, rest @ ..] if arg::is(option, "auth") => {
                        last = Some(*user);
                        rest
                    }
                    [option, _, rest @ ..] if arg::is(option, "setname") => rest,
                    _ => return last,
                };
            }
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audited_user_is_the_one_that_authenticates() {
        for (line, expected) in [
            ("AUTH pw", Some("default")),
            ("AUTH ann pw", Some("ann")),
            ("HELLO 3", None),
            ("HELLO 3 AUTH ann pw SETNAME app", Some("ann")),
            ("HELLO 3 SETNAME auth AUTH ann pw", Some("ann")),
            ("HELLO 3 AUTH bob pw AUTH ann pw", Some("ann")),
            ("HELLO 3 SETNAME auth SETNAME app", None),
        ] {
            let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
            assert_eq!(user(&args), expected.map(str::as_bytes), "{line}");
        }
    }
}
