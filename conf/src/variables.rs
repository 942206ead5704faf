//! Rejects unknown `RAFT_PROXY_` environment variables, so that a misspelt one is not silently ignored.

use crate::error::ConfigError;
use crate::options;
use crate::origin::Origin;
use crate::suggestion::unknown;

const PREFIX: &str = "RAFT_PROXY_";
/// Known variables that are not options: the configuration file, the binary that the tests run, and connection flags.
const OTHERS: [&str; 8] = [
    "RAFT_PROXY_CONFIG",
    "RAFT_PROXY_BIN",
    "RAFT_PROXY_ADDR",
    "RAFT_PROXY_USER",
    "RAFT_PROXY_TLS",
    "RAFT_PROXY_CACERT",
    "RAFT_PROXY_CERT",
    "RAFT_PROXY_KEY",
];

/// Rejects any unknown `RAFT_PROXY_` variable among `names`.
pub fn check(names: impl IntoIterator<Item = String>) -> Result<(), ConfigError> {
    let options: Vec<String> = options::all().map(|option| option.variable()).collect();
    let mut strange: Vec<String> = names
        .into_iter()
        .filter(|name| name.starts_with(PREFIX) && !is_of_a_service(name))
        .filter(|name| !options.contains(name) && !OTHERS.contains(&name.as_str()))
        .collect();
    // The environment is unordered; sorting makes the error deterministic.
    strange.sort();
    let Some(name) = strange.into_iter().next() else { return Ok(()) };
    let known = options.iter().map(String::as_str).chain(OTHERS);
    let reason = unknown("option", &name, known);
    Err(ConfigError::at(&Origin::Variable(name), reason))
}

/// Kubernetes injects Docker-link variables for every service. Those of a service named `raft-proxy` or
/// `raft-proxy-metrics` share our prefix, but no option has their suffixes.
fn is_of_a_service(name: &str) -> bool {
    let is_port = |rest: &str| {
        let (number, protocol) = rest.split_once('_').unwrap_or((rest, ""));
        !number.is_empty()
            && number.bytes().all(|byte| byte.is_ascii_digit())
            && ["TCP", "UDP", "SCTP"].iter().any(|known| protocol.starts_with(known))
    };
    name.ends_with("_SERVICE_HOST")
        || name.ends_with("_PORT")
        || name.contains("_SERVICE_PORT_")
        || name.split("_PORT_").skip(1).any(is_port)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(names: &[&str]) -> String {
        check(names.iter().map(|name| (*name).to_owned())).unwrap_err().to_string()
    }

    #[test]
    fn a_misspelt_variable_gets_a_suggestion() {
        assert_eq!(
            error_of(&["PATH", "RAFT_PROXY_NODE_ID", "RAFT_PROXY_CLUSTER_SECRETS"]),
            "environment variable RAFT_PROXY_CLUSTER_SECRETS: unknown option \"RAFT_PROXY_CLUSTER_SECRETS\"; did you mean \
             \"RAFT_PROXY_CLUSTER_SECRET\"?"
        );
        assert!(error_of(&["RAFT_PROXY_NONSENSE_OF_SOME_KIND"]).contains("config reference"));
    }

    #[test]
    fn option_and_service_variables_are_accepted() {
        let all = options::all().map(|option| option.variable());
        assert_eq!(check(all), Ok(()));
        assert!(options::all().all(|option| !is_of_a_service(&option.variable())));
        let services = [
            "RAFT_PROXY_CONFIG",
            "RAFT_PROXY_SERVICE_HOST",
            "RAFT_PROXY_SERVICE_PORT",
            "RAFT_PROXY_SERVICE_PORT_RESP",
            "RAFT_PROXY_PORT",
            "RAFT_PROXY_PORT_6400_TCP",
            "RAFT_PROXY_PORT_6400_TCP_ADDR",
            "RAFT_PROXY_METRICS_SERVICE_HOST",
            "RAFT_PROXY_METRICS_PORT_9640_TCP_PROTO",
            "HOME",
        ];
        assert_eq!(check(services.map(str::to_owned)), Ok(()));
    }
}
