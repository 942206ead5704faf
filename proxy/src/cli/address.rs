//! The address of a node on the command line: `HOST:PORT`, a bare host, or a URL as redis-cli takes it.

use std::net::Ipv6Addr;

use clap::{Arg, ArgMatches};
use percent_encoding::percent_decode_str;
use url::Url;

const DEFAULT_PORT: u16 = 6400;

/// `--addr`, or a flag that has this alias.
pub(super) fn arg(name: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .visible_aliases((name != "addr").then_some("addr"))
        .env("RAFT_PROXY_ADDR")
        .hide_env_values(true)
        .value_name("HOST[:PORT]")
        .value_parser(host_port)
        .help("Any node's client port; also a redis:// or rediss:// URL")
}

pub(super) fn host_port(text: &str) -> Result<String, &'static str> {
    Ok(if text.contains("://") {
        let url = url(text).ok_or("expected redis://[USER:PASSWORD@]HOST[:PORT], or rediss:// for TLS")?;
        format!("{}:{}", url.host_str().unwrap_or_default(), url.port().unwrap_or(DEFAULT_PORT))
    } else if text.parse::<Ipv6Addr>().is_ok() && !has_unbracketed_port(text) {
        format!("[{text}]:{DEFAULT_PORT}")
    } else if text.contains(':') && !text.ends_with(']') {
        text.to_owned()
    } else {
        format!("{text}:{DEFAULT_PORT}")
    })
}

/// As in `::1:6400`, which is how Redis writes an address.
fn has_unbracketed_port(text: &str) -> bool {
    text.rsplit_once(':')
        .is_some_and(|(host, port)| host.parse::<Ipv6Addr>().is_ok() && port.parse::<u16>().is_ok())
}

fn url(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(|url| {
        matches!(url.scheme(), "redis" | "rediss") && url.has_host() && matches!(url.path(), "" | "/" | "/0")
    })
}

/// What a URL says besides the address.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct UrlLogin {
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
    pub(super) uses_tls: bool,
}

impl UrlLogin {
    pub(super) fn of(args: &ArgMatches) -> Self {
        // A command that has both flags reaches the cluster by `--to`.
        let given = ["addr", "to", "from"]
            .into_iter()
            .find_map(|name| args.try_get_raw(name).ok()??.next()?.to_str());
        given.and_then(Self::parse).unwrap_or_default()
    }

    fn parse(text: &str) -> Option<Self> {
        let url = url(text)?;
        let decode = |part: &str| {
            (!part.is_empty()).then(|| percent_decode_str(part).decode_utf8_lossy().into_owned())
        };
        // A lone word is the password.
        let (user, password) =
            url.password().map_or(("", url.username()), |password| (url.username(), password));
        Some(Self { user: decode(user), password: decode(password), uses_tls: url.scheme() == "rediss" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_and_urls_are_addresses() {
        for (given, wanted) in [
            ("node1", "node1:6400"),
            ("node1:7", "node1:7"),
            ("::1", "[::1]:6400"),
            ("[::1]", "[::1]:6400"),
            ("::1:6401", "::1:6401"),
            ("redis://node1", "node1:6400"),
            ("rediss://ann:secret@[::1]:7/0", "[::1]:7"),
        ] {
            assert_eq!(host_port(given).as_deref(), Ok(wanted));
        }
        assert!(
            ["http://node1", "redis://", "redis://node1/3", "redis://node1:x"]
                .iter()
                .all(|given| host_port(given).is_err())
        );
        let login = |user: Option<&str>, uses_tls| UrlLogin {
            user: user.map(str::to_owned),
            password: Some("a+/b".to_owned()),
            uses_tls,
        };
        assert_eq!(UrlLogin::parse("rediss://ann:a+%2Fb@node1"), Some(login(Some("ann"), true)));
        for given in ["redis://:a+%2Fb@node1", "redis://a+%2Fb@node1"] {
            assert_eq!(UrlLogin::parse(given), Some(login(None, false)));
        }
    }
}
