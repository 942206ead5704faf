//! `/ui/commands`: runs command lines with the permissions of the request's user.

use std::sync::Arc;
use std::time::Duration;

use adapter::acl::User;
use conf::{ClientAuth, TlsMode};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::json;
use tokio::io::AsyncReadExt;

use super::effect::Effect;
use super::repeats::Repeats;
use crate::audit::{Event, Kind, Outcome};
use crate::connection::in_process;
use crate::http::answer::{Failure, HttpResponse};
use crate::http::call::HttpRequest;
use crate::http::credentials::{self, Login};
use crate::http::{audited, origin};
use crate::resp::client::{Pipeline, Value, read_value};
use crate::resp::inline;
use crate::resp::lookup::find;
use crate::shared::Shared;
use crate::telemetry::redacted;
use crate::telemetry::text::printable;

pub(in crate::http) const PATH: &str = "/ui/commands";
/// The maximum size of the replies to one request, in RESP.
const MAX_REPLY_BYTES: usize = 4 << 20;
/// How long a request may wait for its replies.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    /// Lines with the quoting of `redis-cli`.
    commands: Vec<String>,
    #[serde(default)]
    database: u8,
    /// Whether commands that change something may run.
    #[serde(default)]
    confirmed: bool,
    /// Runs nothing. Each reply says whether the user may run the command.
    #[serde(default)]
    dry_run: bool,
    /// The process that the commands are meant for. Another one gives the same ids to other clients.
    run_id: Option<String>,
    /// A random number. A second request with the same one runs nothing.
    id: Option<u64>,
}

struct Command<'a> {
    args: Vec<&'a [u8]>,
    effect: Effect,
}

pub(in crate::http) async fn answer(
    shared: &Arc<Shared>,
    call: &HttpRequest,
    login: &Login,
    repeats: &Repeats,
) -> Result<HttpResponse, Failure> {
    let admitted = admit(shared, call, login);
    if let Err(failure) = &admitted {
        audited::refused(shared, call, login, failure).await;
    }
    let (user, body) = (admitted?, call.json::<Body>()?);
    let mut lines: Vec<Vec<u8>> = body.commands.into_iter().map(String::into_bytes).collect();
    let is_confirmed = body.confirmed || body.dry_run;
    let commands = lines.iter_mut().map(|line| parse(line, is_confirmed)).collect::<Result<Vec<_>, _>>()?;
    if body.run_id.is_some_and(|run_id| run_id != shared.run_id) {
        return Err(Failure::new(StatusCode::GONE, "the node has restarted"));
    }
    if body.id.is_some_and(|id| repeats.note(id)) {
        return Err(Failure::new(StatusCode::GATEWAY_TIMEOUT, "the reply was lost"));
    }
    if body.dry_run {
        let permits = |Command { args, .. }: &Command<'_>| {
            find(args).is_ok_and(|found| user.check((found.spec, found.parent, args)).is_ok())
        };
        return HttpResponse::json(&json!({ "replies": commands.iter().map(permits).collect::<Vec<_>>() }));
    }

    let mut pipeline = Pipeline::default();
    commands.iter().for_each(|command| pipeline.push(&command.args));
    let audit = Trail { shared, call, user: login.name(), database: body.database };
    audit.begun(&commands).await;
    let replies = run(shared, call, user, body.database, pipeline).await;
    audit.ended(&commands, &replies).await;
    let replies = replies?;
    adapter::blocking(|| {
        HttpResponse::json(
            &json!({ "replies": replies.iter().map(to_json).collect::<Vec<_>>(), "run_id": shared.run_id }),
        )
    })
}

/// The user whose permissions apply, if the request may reach the data at all.
fn admit(shared: &Shared, call: &HttpRequest, login: &Login) -> Result<Arc<User>, Failure> {
    let config = shared.config.load();
    origin::check(&config, call, matches!(login, Login::User(_)))?;
    let user = credentials::actor(shared, call, login)?;
    if !config.listen.console_commands {
        return Err(Failure::new(StatusCode::FORBIDDEN, "the option listen.console_commands is off"));
    }
    let needs_certificate =
        config.tls.mode == TlsMode::Require && config.tls.client_auth == ClientAuth::Required;
    if needs_certificate && call.peer.certified.is_none() {
        let reason =
            "access to the data needs a client certificate (tls.client_auth), and the browser has sent none";
        return Err(Failure::new(StatusCode::FORBIDDEN, reason));
    }
    credentials::confirmed(shared).map(|()| user)
}

/// Splits a line into arguments, and refuses a command that must not run.
fn parse(line: &mut [u8], is_confirmed: bool) -> Result<Command<'_>, Failure> {
    // The parser would ignore the rest of the line.
    if line.contains(&0) {
        return Err(Failure::bad(r#"write a zero byte as "\x00""#));
    }
    let mut words = Vec::new();
    inline::split(line, 0, &mut words).map_err(|_| Failure::bad("the command has unbalanced quotes"))?;
    let args: Vec<&[u8]> = words.into_iter().map(|(start, end)| &line[start..end]).collect();
    let name = printable(args.first().ok_or_else(|| Failure::bad("the command is empty"))?).to_uppercase();
    match Effect::of(&args) {
        Effect::Unsupported => {
            Err(Failure::bad(format!("{name} needs a connection of its own; use redis-cli")))
        }
        effect if effect.needs_confirmation() && !is_confirmed => {
            Err(Failure::new(StatusCode::PRECONDITION_REQUIRED, format!("{name} needs confirmation")))
        }
        effect => Ok(Command { args, effect }),
    }
}

async fn run(
    shared: &Arc<Shared>,
    call: &HttpRequest,
    user: Arc<User>,
    database: u8,
    commands: Pipeline,
) -> Result<Vec<Value>, Failure> {
    let unknown = || Failure::new(StatusCode::GATEWAY_TIMEOUT, "there was no readable reply");
    let (count, addresses) = (commands.count, (call.peer.address, credentials::at(&shared.config.load())));
    let mut stream =
        in_process::run(shared, addresses, user, database, commands).take(MAX_REPLY_BYTES as u64 + 1);
    let mut bytes = Vec::new();
    tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut bytes))
        .await
        .ok()
        .and_then(Result::ok)
        .ok_or_else(unknown)?;
    if bytes.len() > MAX_REPLY_BYTES {
        let reason =
            format!("the command ran, but its reply exceeds {} MiB; use redis-cli", MAX_REPLY_BYTES >> 20);
        return Err(Failure::new(StatusCode::UNPROCESSABLE_ENTITY, reason));
    }
    let mut rest = &bytes[..];
    let mut next = || read_value(&mut rest, 0).map_err(|_| unknown());
    if database != 0
        && let Value::Error(reason) = next()?
    {
        return Err(Failure::bad(reason));
    }
    (0..count).map(|_| next()).collect()
}

/// Integers are text, because JavaScript's numbers have only 53 bits.
fn to_json(reply: &Value) -> serde_json::Value {
    match reply {
        Value::Text(bytes) => printable(bytes).into(),
        Value::Error(text) => json!({ "error": printable(text.as_bytes()) }),
        Value::Integer(number) => json!({ "integer": number.to_string() }),
        Value::Null => serde_json::Value::Null,
        Value::Array(items) => items.iter().map(to_json).collect(),
    }
}

/// The audit records of one request. They hold keys, but no values.
struct Trail<'a> {
    shared: &'a Shared,
    call: &'a HttpRequest,
    user: String,
    database: u8,
}

impl Trail<'_> {
    async fn begun(&self, commands: &[Command<'_>]) {
        for Command { args, .. } in commands.iter().filter(|command| command.effect == Effect::Write) {
            self.note(Kind::Change, &redacted::line(&redacted::without_values(args)), Outcome::Begun).await;
        }
    }

    async fn ended(&self, commands: &[Command<'_>], replies: &Result<Vec<Value>, Failure>) {
        let mut metadata = 0;
        for (index, Command { args, effect }) in commands.iter().enumerate() {
            metadata += usize::from(*effect == Effect::Metadata);
            let kind = match effect {
                Effect::Write => Kind::Change,
                Effect::Read => Kind::Console,
                _ => continue,
            };
            let outcome = match replies.as_ref().map(|replies| &replies[index]) {
                // An error's text may quote values.
                Ok(Value::Error(_)) => Outcome::Failed("the reply is an error"),
                Ok(_) => Outcome::Done,
                Err(failure) => Outcome::Failed(failure.why().1),
            };
            self.note(kind, &redacted::line(&redacted::without_values(args)), outcome).await;
        }
        if metadata > 0 {
            self.note(Kind::Console, &format!("{metadata} reads of key metadata"), Outcome::Done).await;
        }
    }

    async fn note(&self, kind: Kind, what: &str, outcome: Outcome<'_>) {
        let (what, address) = (&format!("db{} {what}", self.database), Some(self.call.peer.address));
        self.shared.audit.note(Event { kind, user: &self.user, address, what, outcome }).await;
    }
}
