//! Cross-option validation, and warnings about insecure settings. Individual values are validated when they are parsed.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::path::Path;

use crate::config::ClusterConfig;
use crate::error::ConfigError;
use crate::loaded::Loaded;
use crate::tls::{CertificateUser, ClientAuth, TlsMode};

const MAX_MEMBERS: usize = 15;
/// Secrets that appear in the examples and are therefore public.
const PLACEHOLDERS: [&str; 2] = ["replace-me", "the-same-text-on-all-nodes"];

/// Validates the whole configuration and returns the first error.
pub fn check(loaded: &Loaded) -> Result<(), ConfigError> {
    timing(loaded)?;
    addresses(loaded)?;
    placeholders(loaded)?;
    encryption(loaded)?;
    files(loaded)?;
    crate::backup::check(loaded)?;
    crate::plugin::check(loaded)?;
    if loaded.config.cluster.enabled { membership(loaded).and_then(|()| raft_port(loaded)) } else { Ok(()) }
}

/// Returns a warning for each valid setting that exposes a listener without authentication.
/// `acl_needs_login` is true if an ACL disables the default user or gives it a password.
pub fn dangers(config: &ClusterConfig, acl_needs_login: bool) -> Vec<String> {
    let listen = &config.listen;
    let mut found = Vec::new();
    let doors = [
        ("listen.resp", Some(listen.resp)),
        ("listen.http", listen.http),
        ("listen.sentinel", listen.sentinel),
    ];
    let open: Vec<String> = doors
        .into_iter()
        .filter_map(|(name, address)| address.filter(|a| is_open(*a)).map(|a| format!("{name} ({a})")))
        .collect();
    if listen.password.is_empty() && !acl_needs_login && !open.is_empty() {
        let open = open.join(" and ");
        found.push(if listen.protected_mode {
            format!(
                "no password is set, so remote clients are refused at {open} (protected mode): set \
                 listen.password, or listen on 127.0.0.1"
            )
        } else {
            format!(
                "no password is set and protected mode is off: anybody who reaches {open} can read, change and delete \
                 all data; set listen.password"
            )
        });
    }
    found
}

/// Whether other machines may reach a listener.
fn is_open(address: SocketAddr) -> bool {
    !address.ip().to_canonical().is_loopback()
}

fn placeholders(loaded: &Loaded) -> Result<(), ConfigError> {
    let config = &loaded.config;
    let secrets = [
        ("cluster.secret", &config.cluster.secret),
        ("cluster.other_secret", &config.cluster.other_secret),
        ("listen.password", &config.listen.password),
        ("storage.password", &config.storage.password),
    ];
    for (name, value) in secrets {
        if PLACEHOLDERS.iter().any(|placeholder| value.starts_with(placeholder)) {
            return Err(loaded.error(
                name,
                "is the placeholder of an example and is public; generate your own, for example with `head \
                 -c 24 /dev/urandom | base64`",
            ));
        }
    }
    Ok(())
}

fn timing(loaded: &Loaded) -> Result<(), ConfigError> {
    let raft = &loaded.config.raft;
    if raft.election_timeout_min < raft.heartbeat_interval * 2 {
        return Err(loaded.error(
            "raft.election_timeout_min",
            "must be at least twice raft.heartbeat_interval, or followers depose healthy leaders",
        ));
    }
    if raft.election_timeout_max <= raft.election_timeout_min {
        return Err(loaded.error(
            "raft.election_timeout_max",
            "must be more than raft.election_timeout_min, or nodes start elections at the same moment",
        ));
    }
    Ok(())
}

fn addresses(loaded: &Loaded) -> Result<(), ConfigError> {
    let listen = &loaded.config.listen;
    let same = |a: std::net::SocketAddr, b: std::net::SocketAddr| a == b && a.port() != 0;
    if loaded.config.cluster.enabled && same(listen.resp, listen.raft) {
        return Err(loaded.error("listen.raft", format!("{} is also listen.resp", listen.raft)));
    }
    let mut taken = vec![listen.resp, listen.raft];
    for (name, address) in [("listen.http", listen.http), ("listen.sentinel", listen.sentinel)] {
        let Some(address) = address else { continue };
        if taken.iter().any(|other| same(address, *other)) {
            return Err(loaded.error(name, format!("{address} is also another listener's address")));
        }
        taken.push(address);
    }
    Ok(())
}

fn files(loaded: &Loaded) -> Result<(), ConfigError> {
    let config = &loaded.config;
    if config.audit.file.is_some() && config.audit.file == config.log.file {
        return Err(loaded.error("audit.file", "is also log.file: the two files are rotated separately"));
    }
    Ok(())
}

fn encryption(loaded: &Loaded) -> Result<(), ConfigError> {
    let config = &loaded.config;
    for (section, own) in config.tls_sections() {
        if own.mode == TlsMode::Off {
            continue;
        }
        let files = own.or(&config.tls);
        let is_missing = |path: &Path| path.as_os_str().is_empty();
        let error =
            |key: &str, reason: &str| Err(loaded.error(&format!("{section}.{key}"), reason.to_owned()));
        if is_missing(&files.cert_file) {
            return error(
                "cert_file",
                "must be set when TLS is enabled; `raft-proxy cert` creates test certificates",
            );
        }
        if is_missing(&files.key_file) {
            return error("key_file", "must be set together with a certificate");
        }
        if is_missing(&files.ca_file) && (section == "tls_raft" || own.client_auth != ClientAuth::Off) {
            return error("ca_file", "must be set to verify peer certificates");
        }
        if own.client_auth == ClientAuth::Off && own.auth_clients_user != CertificateUser::Off {
            return error(
                "auth_clients_user",
                "needs client_auth: without it, clients are not asked for a certificate",
            );
        }
    }
    Ok(())
}

/// A Raft port that other machines may reach must be able to tell members from other callers.
fn raft_port(loaded: &Loaded) -> Result<(), ConfigError> {
    let ClusterConfig { listen, cluster, tls_raft, .. } = &loaded.config;
    let is_mutual = (tls_raft.mode, tls_raft.client_auth) == (TlsMode::Require, ClientAuth::Required);
    if is_open(listen.raft) && cluster.secret.is_empty() && !is_mutual {
        let reason = format!(
            "must be set, because other machines may reach listen.raft ({}); generate one with `openssl rand -hex \
             32`, or listen on 127.0.0.1",
            listen.raft
        );
        return Err(loaded.error("cluster.secret", reason));
    }
    Ok(())
}

fn membership(loaded: &Loaded) -> Result<(), ConfigError> {
    let cluster = &loaded.config.cluster;
    if cluster.size > 0 {
        sized(loaded)?;
    }
    if cluster.members.is_empty() {
        return alone(loaded);
    }
    if !cluster.join.is_empty() {
        return Err(loaded
            .error("cluster.join", "cannot be combined with cluster.members, which forms a new cluster"));
    }
    if cluster.members.len() > MAX_MEMBERS {
        return Err(loaded.error("cluster.members", format!("names more than {MAX_MEMBERS} members")));
    }
    let (mut ids, mut places) = (HashSet::new(), HashSet::new());
    for member in &cluster.members {
        if !ids.insert(member.id) {
            return Err(loaded.error("cluster.members", format!("names the node id {} twice", member.id)));
        }
        if !places.insert(&member.address) {
            return Err(
                loaded.error("cluster.members", format!("names the address {} twice", member.address))
            );
        }
    }
    match loaded.config.own_id() {
        0 => {
            return Err(loaded.error("node.id", "must be set to this node's id in cluster.members"));
        }
        id if !ids.contains(&id) => {
            return Err(loaded.error("node.id", format!("{id} is not among cluster.members")));
        }
        _ => {}
    }
    if cluster.secret.is_empty() && !cluster.other_secret.is_empty() {
        return Err(loaded.error("cluster.other_secret", "requires cluster.secret"));
    }
    if cluster.members.len() > 1 && cluster.secret.is_empty() {
        return Err(loaded.error(
            "cluster.secret",
            "must be set to the same value on all members: without it anybody who reaches listen.raft could \
             write",
        ));
    }
    Ok(())
}

/// Validates a node that forms a cluster from `cluster.join` and `cluster.size`.
fn sized(loaded: &Loaded) -> Result<(), ConfigError> {
    let cluster = &loaded.config.cluster;
    if !cluster.members.is_empty() {
        return Err(loaded.error("cluster.size", "is for cluster.join; remove it or cluster.members"));
    }
    if cluster.join.is_empty() {
        return Err(
            loaded.error("cluster.size", "needs cluster.join: the nodes' addresses, or a DNS name for them")
        );
    }
    if loaded.config.node.id != 0 {
        return Err(loaded.error("node.id", "must not be set with cluster.size, which assigns the ids"));
    }
    let is_resolved = match &cluster.join[..] {
        [only] => only.parse::<SocketAddr>().is_err(),
        seeds => seeds.iter().any(|seed| seed.starts_with('_')),
    };
    let listed = cluster.join.iter().collect::<HashSet<_>>().len();
    if !is_resolved && listed != cluster.size {
        let reason = format!("is {}, but cluster.join lists {listed}; list every node once", cluster.size);
        return Err(loaded.error("cluster.size", reason));
    }
    Ok(())
}

/// Validates a node without `cluster.members`.
fn alone(loaded: &Loaded) -> Result<(), ConfigError> {
    let cluster = &loaded.config.cluster;
    if cluster.join.len() > MAX_MEMBERS {
        return Err(loaded.error("cluster.join", format!("names more than {MAX_MEMBERS} nodes")));
    }
    if !cluster.join.is_empty() && cluster.secret.is_empty() {
        return Err(loaded.error("cluster.secret", "must be set to the cluster's secret to join it"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::config::Durability;
    use crate::load::load;

    const GOOD: &str = r#"
[node]
id = 2
[cluster]
secret = "0123456789abcdef"
members = ["1=a:16400", "2=b:16400", "3=c:16400"]
"#;

    fn error_of(text: &str) -> String {
        load(Some((Path::new("cluster.conf"), text)), |_| None, &[]).unwrap_err().to_string()
    }

    #[test]
    fn flags_override_the_environment_which_overrides_the_file() {
        let text =
            format!("{GOOD}[raft]\ndurability = \"os-cache\"\nkeep_entries = 1\nrequest_timeout = \"1s\"\n");
        let variable = |name: &str| match name {
            "RAFT_PROXY_RAFT_KEEP_ENTRIES" => Some("2".to_owned()),
            "RAFT_PROXY_RAFT_REQUEST_TIMEOUT" => Some("2s".to_owned()),
            _ => None,
        };
        let flags = [("raft.request_timeout".to_owned(), "3s".to_owned())];
        let loaded = load(Some((Path::new("cluster.conf"), &text)), variable, &flags).unwrap();
        assert_eq!(loaded.config.raft.durability, Durability::OsCache);
        assert_eq!(loaded.config.raft.keep_entries, 2);
        assert_eq!(loaded.config.raft.request_timeout.as_secs(), 3);
        assert_eq!(loaded.origin("raft.durability").to_string(), "cluster.conf:8");
    }

    #[test]
    fn errors_name_file_line_and_key() {
        for (text, wanted) in [
            (
                "[node]\nid = -1\n",
                "cluster.conf:2: node.id: must be a whole number from 0 to 9007199254740992, not \"-1\"",
            ),
            ("[node]\nidd = 1\n", "cluster.conf:2: node.idd: unknown key \"idd\"; did you mean \"id\"?"),
            ("\n[nodes]\n", "cluster.conf:2: unknown section \"nodes\"; did you mean \"node\"?"),
            ("id = 1\n", "cluster.conf:1: unknown section \"id\"; `raft-proxy config reference` lists all"),
            ("node = 1\n", "cluster.conf:1: node: must be a section: [node]"),
            (
                "[cluster]\nmembers = \"1=a:1\"\n",
                "cluster.conf:2: cluster.members: must be an array of strings",
            ),
        ] {
            assert_eq!(error_of(text), wanted);
        }
        assert!(error_of("[node]\nid = \n").starts_with("cluster.conf:2: "));
    }

    #[test]
    fn impossible_combinations_are_refused_where_they_were_written() {
        for (text, wanted) in [
            (GOOD.replace("3=c", "2=c"), "cluster.conf:6: cluster.members: names the node id 2 twice"),
            (GOOD.replace("3=c", "3=b"), "cluster.conf:6: cluster.members: names the address b:16400 twice"),
            (GOOD.replace("id = 2", "id = 4"), "cluster.conf:3: node.id: 4 is not among cluster.members"),
            (
                format!("{GOOD}[raft]\nheartbeat_interval = \"700ms\"\n"),
                "cluster.conf: raft.election_timeout_min: must be at least twice raft.heartbeat_interval, or followers depose healthy leaders",
            ),
            (
                format!("{GOOD}[listen]\nraft = \"127.0.0.1:6400\"\n"),
                "cluster.conf:8: listen.raft: 127.0.0.1:6400 is also listen.resp",
            ),
        ] {
            assert_eq!(error_of(&text), wanted);
        }
    }

    #[test]
    fn a_secret_is_required_and_never_echoed() {
        let missing = GOOD.replace("secret = \"0123456789abcdef\"", "");
        assert!(error_of(&missing).contains("cluster.secret: must be set"));
        let short = GOOD.replace("0123456789abcdef", "hunter2");
        assert!(!error_of(&short).contains("hunter2"), "{}", error_of(&short));
    }

    #[test]
    fn a_node_without_members_may_wait_for_a_cluster_or_join_one() {
        let load = |text: &str| load(Some((Path::new("c"), text)), |_| None, &[]);
        assert!(load("[cluster]\n").unwrap().config.cluster.members.is_empty());
        let join = "[cluster]\njoin = [\"a:1\", \"b:2\"]\n";
        assert!(load(join).unwrap_err().to_string().contains("cluster.secret: must be set"));
        let with_secret = format!("{join}secret = \"0123456789abcdef\"\n");
        assert_eq!(load(&with_secret).unwrap().config.cluster.join, ["a:1", "b:2"]);
        let both = GOOD.replace("[cluster]", "[cluster]\njoin = [\"a:1\"]");
        assert!(error_of(&both).contains("cluster.join: cannot be combined with cluster.members"));
    }

    #[test]
    fn example_placeholders_are_rejected_as_secrets() {
        let secret = GOOD.replace("0123456789abcdef", "replace-me-with-32-random-letters");
        let error = error_of(&secret);
        assert!(
            error.starts_with("cluster.conf:5: cluster.secret: is the placeholder of an example"),
            "{error}"
        );
        assert!(error.contains("head -c 24 /dev/urandom | base64"), "{error}");
        let password = format!("{GOOD}[listen]\npassword = \"replace-me-as-well\"\n");
        assert!(error_of(&password).starts_with("cluster.conf:8: listen.password: is the placeholder"));
    }

    #[test]
    fn a_public_listener_without_a_password_causes_a_warning() {
        let dangers = |text: &str| {
            let loaded = load(Some((Path::new("c"), text)), |_| None, &[]).unwrap();
            super::dangers(&loaded.config, false)
        };
        assert!(dangers(GOOD).is_empty());
        let open = "[listen]\nresp = \"0.0.0.0:6400\"\nhttp = \"[::]:9640\"\n";
        let found = dangers(open);
        assert_eq!(found.len(), 1, "{found:?}");
        let doors = "listen.resp (0.0.0.0:6400) and listen.http ([::]:9640)";
        assert!(found[0].contains(doors) && found[0].contains("refused"), "{found:?}");
        let found = dangers(&format!("{open}protected_mode = false\n"));
        assert!(found[0].contains("anybody who reaches listen.resp"), "{found:?}");
        let safe = format!("{open}password = \"pw\"\n{}", &GOOD[1..]);
        assert!(dangers(&safe).is_empty(), "{:?}", dangers(&safe));
    }

    #[test]
    fn a_public_raft_port_needs_a_secret_or_mutual_tls() {
        let public = "[listen]\nraft = \"0.0.0.0:16400\"\n";
        let tls = format!("{public}[tls_raft]\ncert_file = \"c\"\nkey_file = \"k\"\nca_file = \"a\"\n");
        for text in [
            public.to_owned(),
            format!("{public}[cluster]\nmembers = [\"1=a:16400\"]\n"),
            format!("{tls}mode = \"prefer\"\n"),
            format!("{tls}mode = \"require\"\nclient_auth = \"optional\"\n"),
        ] {
            assert!(
                error_of(&text).contains("cluster.secret: must be set, because other machines"),
                "{text}"
            );
        }
        for text in [
            public.replace("0.0.0.0", "[::1]"),
            format!("{public}[cluster]\nenabled = false\n"),
            format!("{public}[cluster]\nsecret = \"0123456789abcdef\"\n"),
            format!("{tls}mode = \"require\"\n"),
        ] {
            assert!(load(Some((Path::new("c"), &text)), |_| None, &[]).is_ok(), "{text}");
        }
    }

    #[test]
    fn the_log_and_the_audit_log_need_separate_files() {
        let same = format!("{GOOD}[log]\nfile = \"a\"\n[audit]\nfile = \"a\"\n");
        assert!(error_of(&same).contains("audit.file: is also log.file"), "{}", error_of(&same));
    }

    #[test]
    fn other_secret_requires_secret() {
        let text = "[cluster]\nother_secret = \"0123456789abcdef\"\nmembers = [\"1=a:1\"]\n";
        assert!(
            error_of(text).contains("cluster.other_secret: requires cluster.secret"),
            "{}",
            error_of(text)
        );
    }

    #[test]
    fn stand_alone_needs_nothing() {
        let loaded = load(Some((Path::new("c"), "[cluster]\nenabled = false\n")), |_| None, &[]).unwrap();
        assert!(!loaded.config.cluster.enabled);
    }

    #[test]
    fn member_lists_around_the_limit() {
        use super::MAX_MEMBERS;
        for count in MAX_MEMBERS - 1..=MAX_MEMBERS + 1 {
            let members: Vec<_> = (1..=count).map(|id| format!("{id}=n{id}:1")).collect();
            let seeds: Vec<_> = (1..=count).map(|id| format!("n{id}:1")).collect();
            for lines in [
                format!("members = {members:?}\n[node]\nid = 1"),
                format!("join = {seeds:?}"),
                format!("join = [\"nodes:1\"]\nsize = {count}"),
            ] {
                let text = format!("[cluster]\nsecret = \"0123456789abcdef\"\n{lines}");
                let loaded = load(Some((Path::new("c"), &text)), |_| None, &[]);
                assert_eq!(loaded.is_ok(), count <= MAX_MEMBERS, "{text}");
            }
        }
    }

    #[test]
    fn lengths_and_timeouts_around_their_limits() {
        let text: fn(usize) -> String = |length| "x".repeat(length);
        let millis: fn(usize) -> String = |ms| format!("{ms}ms");
        let bounded: fn(usize) -> String = |ms| format!("bounded {ms}ms");
        let raft = crate::Raft::default();
        let [heartbeat, election, staleness] =
            [raft.heartbeat_interval, raft.election_timeout_min, crate::consistency::MAX_STALENESS]
                .map(|time| time.as_millis() as usize);
        for (name, value, limit, expected) in [
            ("cluster.id", text, 64, [true, true, false]),
            ("cluster.secret", text, 16, [false, true, true]),
            ("cluster.secret", text, 256, [true, true, false]),
            ("raft.election_timeout_min", millis, 2 * heartbeat, [false, true, true]),
            ("raft.election_timeout_max", millis, election, [false, false, true]),
            ("raft.consistency", bounded, staleness, [true, true, false]),
        ] {
            let is_valid = |n| load(None, |_| None, &[(name.to_owned(), value(n))]).is_ok();
            assert_eq!([limit - 1, limit, limit + 1].map(is_valid), expected, "{name}");
        }
    }
}
