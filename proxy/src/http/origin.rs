//! Protects mutating endpoints against cross-site request forgery and DNS rebinding.
//!
//! Any web page can make a browser send requests to any address that the browser can reach, including a local node that
//! requires no password. Three checks reject such requests:
//! * `Origin` and `Sec-Fetch-Site`, which a page cannot forge, must show a page from this server. Non-browser clients
//!   send neither, and pass.
//! * `Host` must be an IP address, `localhost` or a configured node name, because after DNS rebinding the browser
//!   treats an attacker's page as same-origin. A client with a valid password may use any name, since the browser has
//!   no password for the attacker's.
//! * `Content-Type` must be JSON. Unlike a form, that requires a CORS preflight, which this server does not grant.

use conf::ClusterConfig;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HOST, HeaderMap, HeaderName, ORIGIN};

use super::answer::Failure;
use super::call::HttpRequest;

static FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// Rejects a request that another site may have triggered. `trusted` means that it has a valid password.
pub(super) fn check(config: &ClusterConfig, call: &HttpRequest, trusted: bool) -> Result<(), Failure> {
    let (headers, hosts) = (&call.headers, hosts(call));
    if let Some(site) = texts(headers, &FETCH_SITE).find(|site| !matches!(site, &"same-origin" | &"none")) {
        return Err(forbidden(format!("changes are not accepted from a web page (Sec-Fetch-Site: {site})")));
    }
    if let Some(origin) = texts(headers, &ORIGIN).find(|origin| !hosts.iter().any(|host| is_of(origin, host)))
    {
        return Err(forbidden(format!("changes are not accepted from a web page of {origin:?}")));
    }
    if let Some(host) = hosts.iter().find(|host| !trusted && !is_known(config, name(host))) {
        return Err(forbidden(format!(
            "changes are not accepted under the host name {host:?}: use an address, localhost, or a name that \
             advertise.raft, advertise.resp or cluster.members has"
        )));
    }
    let is_json = |text: &str| {
        let essence = text.split(';').next().unwrap_or_default().trim();
        essence.eq_ignore_ascii_case("application/json")
    };
    if call.has_body() && !texts(headers, &CONTENT_TYPE).any(is_json) {
        let reason = "the body must be JSON: send Content-Type: application/json";
        return Err(Failure::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, reason));
    }
    Ok(())
}

fn forbidden(reason: String) -> Failure {
    Failure::new(StatusCode::FORBIDDEN, reason)
}

/// The values of a header. One that is not text becomes `?`, which is no valid origin, host or media type.
fn texts<'a>(headers: &'a HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'a str> {
    headers.get_all(name).iter().map(|value| value.to_str().unwrap_or("?"))
}

/// The hosts named by the `Host` headers and the request line.
fn hosts(call: &HttpRequest) -> Vec<&str> {
    texts(&call.headers, &HOST).chain(call.authority.as_deref()).collect()
}

/// Whether an origin, such as `http://host:port`, is that of this host.
fn is_of(origin: &str, host: &str) -> bool {
    let own = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
    own.is_some_and(|own| own.eq_ignore_ascii_case(host))
}

/// The host without the port.
fn name(host: &str) -> &str {
    match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.rsplit_once(':').map_or(host, |(name, _)| name),
    }
}

fn is_known(config: &ClusterConfig, host: &str) -> bool {
    let host = host.trim_end_matches('.');
    let same = |address: &str| name(address).trim_end_matches('.').eq_ignore_ascii_case(host);
    host.parse::<std::net::IpAddr>().is_ok()
        || host.eq_ignore_ascii_case("localhost")
        || same(&config.advertised_raft())
        || same(&config.advertised_resp())
        || config.cluster.members.iter().any(|member| same(&member.address))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(headers: &[(&str, &str)], trusted: bool) -> Option<u16> {
        let mut config = ClusterConfig::default();
        config.advertise.raft = Some("Node1.example:16400".to_owned());
        config.advertise.resp = Some("redis.example:6379".to_owned());
        let call = HttpRequest::with_body(headers, "{}");
        check(&config, &call, trusted).err().map(|failure| failure.into_answer().status.as_u16())
    }

    const JSON: (&str, &str) = ("content-type", "application/json; charset=utf-8");

    #[test]
    fn non_browser_clients_are_accepted_under_any_known_host_name() {
        for host in [
            "127.0.0.1:9640",
            "[::1]:9640",
            "[::1]",
            "10.0.0.7",
            "localhost",
            "LOCALHOST:9640",
            "localhost.:9640",
            "node1.example:9640",
            "redis.example",
            "redis.example.",
        ] {
            assert_eq!(status(&[("host", host), JSON], false), None, "{host}");
        }
        // Browsers always send `Host`, so this is not a browser.
        assert_eq!(status(&[JSON], false), None);
    }

    #[test]
    fn a_dns_rebinding_host_is_rejected() {
        for host in [
            "evil.example",
            "evil.example:9640",
            "127.0.0.1.evil.example",
            "localhost.evil.example",
            "",
            "[",
            "x]",
        ] {
            assert_eq!(status(&[("host", host), JSON], false), Some(403), "{host:?}");
            assert_eq!(status(&[("host", host), JSON], true), None, "who has the password: {host:?}");
        }
        assert_eq!(status(&[("host", "127.0.0.1"), ("host", "evil.example"), JSON], false), Some(403));
    }

    #[test]
    fn a_cross_origin_request_is_rejected_even_with_the_password() {
        let host = ("host", "127.0.0.1:9640");
        for origin in [
            "https://evil.example",
            "null",
            "",
            "http://127.0.0.1:9641",
            "http://127.0.0.1",
            "http://evil.127.0.0.1:9640",
            "file://127.0.0.1:9640",
            "127.0.0.1:9640",
        ] {
            assert_eq!(status(&[host, ("origin", origin), JSON], true), Some(403), "{origin}");
        }
        for site in ["cross-site", "same-site", "", "new-in-a-browser"] {
            assert_eq!(status(&[host, ("sec-fetch-site", site), JSON], true), Some(403), "{site}");
        }
        let own = [host, ("origin", "http://127.0.0.1:9640"), ("sec-fetch-site", "same-origin"), JSON];
        assert_eq!(status(&own, false), None);
        assert_eq!(status(&[host, ("sec-fetch-site", "none"), JSON], false), None);
    }

    #[test]
    fn form_content_types_are_rejected() {
        let host = ("host", "127.0.0.1:9640");
        assert_eq!(status(&[host], false), Some(415));
        for media in [
            "text/plain",
            "application/x-www-form-urlencoded",
            "multipart/form-data; boundary=x",
            "text/plain; application/json",
        ] {
            assert_eq!(status(&[host, ("content-type", media)], false), Some(415), "{media}");
        }
        let empty = HttpRequest::with_body(&[host], "");
        assert!(check(&ClusterConfig::default(), &empty, false).is_ok(), "DELETE has none");
    }
}
