//! A source or the target of a migration, and the commands that are sent to either.

use std::collections::BTreeMap;
use std::time::Duration;

use adapter_pager::Pager;
use bytes::Bytes;

use super::kvrocks::Kvrocks;
use crate::cli::Failure;
use crate::cli::import::ImportReader;
use crate::resp::client::{Call, Client, Endpoints, Login, Value};

/// Builds the command `name key rest...`.
pub(super) fn keyed(name: &'static str, key: &Bytes, rest: &[&str]) -> Call {
    let rest = rest.iter().map(|word| Bytes::from((*word).to_owned()));
    [Bytes::from(name), key.clone()].into_iter().chain(rest).collect()
}

/// Its client repeats commands after a failure, so all of them must be idempotent.
#[derive(Clone)]
pub(super) struct Server {
    pub(super) client: Client,
    /// None for other products.
    pub(super) kvrocks: Option<Kvrocks>,
    /// The unfinished copy on the target, which its reads then see.
    pub(super) import: Option<ImportReader>,
}

/// The fields of `INFO`.
pub(super) struct Info(BTreeMap<String, String>);

impl Server {
    /// Connects to the first address that answers.
    pub(super) fn connect(list: Vec<String>, login: Login, timeout: Duration) -> Result<Self, Failure> {
        Ok(Self {
            client: Client::connect(Endpoints::new(list, login, timeout)).map_err(Failure::Failed)?,
            kvrocks: None,
            import: None,
        })
    }

    /// Another server of the same product, with the same login.
    pub(super) fn sibling(&self, address: &str) -> Result<Self, Failure> {
        let Endpoints { login, timeout, .. } = &self.client.endpoints;
        Ok(Self {
            kvrocks: self.kvrocks.clone(),
            ..Self::connect(vec![address.to_owned()], login.clone(), *timeout)?
        })
    }

    pub(super) fn address(&self) -> &str {
        self.client.address()
    }

    fn pipeline(&mut self, calls: &[Call]) -> Result<Vec<Value>, Failure> {
        let wrapped = self
            .import
            .as_ref()
            .map(|import| Vec::from_iter(calls.iter().map(|call| import.wrap(call.clone()))));
        Ok(self.client.pipeline(wrapped.as_deref().unwrap_or(calls))?)
    }

    /// The replies to reads of keys. Any error that is not expected is a failure.
    pub(super) fn checked(
        &mut self,
        calls: &[Call],
        is_expected: fn(&str) -> bool,
    ) -> Result<Vec<Value>, Failure> {
        let replies = self.pipeline(calls)?;
        for (call, reply) in calls.iter().zip(&replies) {
            if let Value::Error(error) = reply
                && !is_expected(error)
            {
                let key = &call[1 + usize::from(call[0] == "XINFO" || call[0] == "OBJECT")];
                return Err(Failure::Failed(format!(
                    "{} (key {})",
                    self.refusal(&call[0], error),
                    adapter::rdb::shown(key)
                )));
            }
        }
        Ok(replies)
    }

    /// The replies to reads of keys whose types were read before. An error means that the key has changed since.
    pub(super) fn read(&mut self, calls: &[Call]) -> Result<Vec<Value>, Failure> {
        self.checked(calls, |error| {
            let error = error.to_lowercase().replace(' ', "");
            ["wrongtype", "nosuchkey", "nogroup", "errnotfound"].iter().any(|text| error.contains(text))
        })
    }

    /// The reply to a command, which may be an error.
    pub(super) fn try_call(&mut self, args: &[impl AsRef<[u8]>]) -> Result<Value, Failure> {
        Ok(self.client.call(args)?)
    }

    /// The reply to a command that must succeed.
    pub(super) fn call(&mut self, args: &[impl AsRef<[u8]>]) -> Result<Value, Failure> {
        match self.try_call(args)? {
            Value::Error(error) => Err(self.refusal(args[0].as_ref(), &error)),
            reply => Ok(reply),
        }
    }

    pub(super) fn refusal(&self, command: &[u8], error: &str) -> Failure {
        // The error for an unknown command quotes its arguments, which may be a password.
        let error = error.split(", with args").next().unwrap_or_default();
        Failure::Failed(format!("{} refused {}: {error}", self.address(), command.escape_ascii()))
    }

    pub(super) fn info(&mut self, sections: &[&str]) -> Result<Info, Failure> {
        let text = self.call(&[&["INFO"], sections].concat())?.text();
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        Ok(Info(fields.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()))
    }

    /// The value of a parameter; none if `CONFIG` is forbidden.
    pub(super) fn config(&mut self, name: &str) -> Result<Option<String>, Failure> {
        Ok(self.try_call(&["CONFIG", "GET", name])?.items().get(1).map(Value::text))
    }

    /// The next keys of the selected database.
    pub(super) fn scan(&mut self, pager: &mut Pager) -> Result<Vec<Bytes>, Failure> {
        let reply = self.call(&pager.request())?;
        pager.advance(&reply).ok_or_else(|| self.refusal(b"SCAN", "unexpected reply"))
    }

    /// The code of each function library by its name; none if `FUNCTION` is forbidden.
    pub(super) fn libraries(&mut self) -> Result<Option<BTreeMap<String, Bytes>>, Failure> {
        let Some(Value::Array(libraries)) =
            self.pipeline(&[["FUNCTION", "LIST", "WITHCODE"].map(Bytes::from).into()])?.pop()
        else {
            return Ok(None);
        };
        let named =
            |library: &Value| (library.field("library_name").text(), library.field("library_code").bytes());
        Ok(Some(libraries.iter().map(named).collect()))
    }
}

impl Info {
    /// Empty if it is missing.
    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// 0 if it is missing.
    pub(super) fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }

    /// A part of a field such as `keys=1,expires=0`.
    pub(super) fn part(&self, name: &str, part: &str) -> &str {
        let mut parts = self.text(name).split(',').filter_map(|pair| pair.split_once('='));
        parts.find(|(name, _)| *name == part).map_or("", |(_, value)| value)
    }

    /// One count of the section `keyspace` (`keys`, `expires`), by database.
    pub(super) fn counts(&self, part: &str) -> BTreeMap<u64, u64> {
        let count = |name: &String| {
            Some((name.strip_prefix("db")?.parse().ok()?, self.part(name, part).parse().ok()?))
        };
        self.0.keys().filter_map(count).collect()
    }
}
