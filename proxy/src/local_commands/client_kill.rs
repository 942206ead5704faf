//! `CLIENT KILL`, in its old form with an address and its new form with filters.

use adapter::acl::DEFAULT;
use adapter::command::arg;
use adapter::command::text::SYNTAX;
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use bytes::Bytes;
use conf::ClusterConfig;

use super::client_type::Type;
use super::context::Context;
use crate::clients::{Client, Directive};
use crate::users::Table;

/// The criteria that a connection must match to be closed.
#[derive(Default)]
struct Filter {
    id: Option<u64>,
    address: Option<String>,
    local: Option<String>,
    kind: Option<Type>,
    user: Option<Vec<u8>>,
    /// `MAXAGE`: only connections of at least this age, in seconds.
    age: Option<u64>,
    skip_me: bool,
}

impl Filter {
    fn takes(&self, client: &Client, me: u64) -> bool {
        !(self.skip_me && client.id == me)
            && self.kind.is_none_or(|kind| kind.is_of(client))
            && self.user.as_ref().is_none_or(|user| *user == name_of(client))
            && self.age.is_none_or(|age| client.connected().elapsed().as_secs() >= age)
            && self.id.is_none_or(|id| id == client.id)
            && self.address.as_ref().is_none_or(|address| *address == client.address.to_string())
            && self.local.as_ref().is_none_or(|local| *local == client.local.to_string())
    }
}

/// `CLIENT KILL ip:port` or `CLIENT KILL option value [option value ...]`
pub(super) async fn kill(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let old_form = args.len() == 3;
    let filter = if old_form {
        Filter { address: Some(text(args[2])), ..Filter::default() }
    } else {
        filter(&*context.shared.users.now().await?, &context.shared.config.load(), &args[2..])?
    };
    let mut killed = 0;
    for client in context.shared.clients.all() {
        if !filter.takes(&client, context.client.id) {
            continue;
        }
        killed += 1;
        if client.id == context.client.id {
            // A client that kills itself still gets the reply.
            context.session.closing = true;
        } else {
            client.ask(Directive::Close);
        }
    }
    match (old_form, killed) {
        (true, 0) => Err(Stop::text("ERR No such client")),
        (true, _) => Ok(Reply::OK),
        (false, killed) => Ok(Reply::Integer(killed)),
    }
}

/// The name of the client's user.
fn name_of(client: &Client) -> Bytes {
    client.shown().user.as_ref().map_or(Bytes::from_static(DEFAULT), |user| user.name.clone())
}

fn filter(users: &Table, config: &ClusterConfig, options: &[&[u8]]) -> Outcome<Filter> {
    let mut filter = Filter { skip_me: true, ..Filter::default() };
    for option in options.chunks(2) {
        let [name, value] = option else { return Err(SYNTAX) };
        if arg::is(name, "id") {
            let id = arg::parse_i64(value).and_then(|id| u64::try_from(id).ok()).filter(|id| *id > 0);
            filter.id = Some(id.ok_or(Stop::text("ERR client-id should be greater than 0"))?);
        } else if arg::is(name, "maxage") {
            arg::parse_i64(value).ok_or(Stop::text("ERR maxage is not an integer or out of range"))?;
            let age = arg::int_at_least(value, 1, "ERR maxage should be greater than 0")?;
            filter.age = Some(age.unsigned_abs());
        } else if arg::is(name, "type") {
            filter.kind = Some(Type::named(value)?);
        } else if arg::is(name, "addr") {
            filter.address = Some(text(value));
        } else if arg::is(name, "laddr") {
            filter.local = Some(text(value));
        } else if arg::is(name, "user") {
            if users.find(config, value).is_none() {
                return Err(Stop::say(format!("ERR No such user '{}'", text(value))));
            }
            filter.user = Some(value.to_vec());
        } else if arg::is(name, "skipme") {
            filter.skip_me = match *value {
                word if arg::is(word, "yes") => true,
                word if arg::is(word, "no") => false,
                _ => return Err(SYNTAX),
            };
        } else {
            return Err(SYNTAX);
        }
    }
    Ok(filter)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
