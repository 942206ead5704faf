//! Startup checks shared by `check` and `serve`: the files that a configuration names, and mistakes that would expose
//! or break a cluster. A weak secret is an error for a new cluster, and a warning for an existing one.

use adapter::Location;
use adapter::acl::{DEFAULT, User};
use conf::{ClusterConfig, ConfigError, Loaded, TlsMode, lints};

use super::exposed;
use crate::users::{Pending, file};

/// The findings about a configuration that can be started.
pub(super) struct Preflight {
    /// The node has no data yet.
    pub(super) is_new: bool,
    /// The node is new, and bootstraps a cluster or runs standalone instead of joining one.
    pub(super) is_founder: bool,
    /// Unsafe settings.
    pub(super) dangers: Vec<String>,
    /// Settings that may be unintended.
    pub(super) warnings: Vec<String>,
    /// Certificates that load, but that peers would refuse.
    pub(super) certificates: Vec<ConfigError>,
    /// The users of the ACL file, for a new node.
    pub(super) users: Vec<User>,
}

impl Preflight {
    /// Reads files and writes none.
    pub(super) fn run(loaded: &Loaded) -> Result<Self, ConfigError> {
        let config = &loaded.config;
        let is_set = |name| *loaded.origin(name) != conf::origin::Origin::Default;
        if is_set("storage.address") && !is_set("storage.kind") {
            // The node would serve an empty embedded storage in place of the Kiwi's data.
            let remedy = "is set, but storage.kind is not; add kind = \"kiwi\" to use that Kiwi, or remove the address";
            return Err(loaded.error("storage.address", remedy));
        }
        let has_data = config.node.data_dir.join("identity").try_exists().unwrap_or(true);
        let is_new = !has_data || Pending::is_founding(&config.node.data_dir);
        let is_founder =
            !config.cluster.enabled || !config.cluster.members.is_empty() || config.cluster.size > 0;
        let mut found = Self {
            is_new,
            is_founder: is_new && is_founder,
            dangers: exposed::secrets(loaded),
            warnings: lints::warnings(loaded),
            certificates: certificates(loaded)?,
            users: Vec::new(),
        };
        let objections = lints::objections(loaded);
        // A member that has lost its volume looks like a founder, and must still be able to rejoin.
        let refuse = found.is_founder && !objections.is_empty() && !finds_cluster(config);
        for objection in objections {
            if refuse {
                return Err(objection);
            }
            found.dangers.push(objection.to_string());
        }
        if !config.cluster.enabled && adapter::location(config) == Location::Volatile {
            // In-memory storage loses its users on every restart, so they are loaded from the file again.
            found.is_founder = true;
        }
        let users = file::read_configured(&config.listen)
            .map_err(|reason| loaded.error("listen.acl_file", reason))?;
        let users = users.unwrap_or_default();
        let is_closed = users.get(DEFAULT).is_some_and(|default| !default.is_on || !default.has_no_password);
        if found.is_new || found.is_founder {
            found.users = users.into_values().collect();
        }
        crate::backup::archive::Archive::check(loaded)?;
        found.warnings.extend(missing_destination(loaded).map(|warning| warning.to_string()));
        found.dangers.extend(conf::check::dangers(config, is_closed));
        Ok(found)
    }
}

/// A warning if the directory for backups does not exist.
fn missing_destination(loaded: &Loaded) -> Option<ConfigError> {
    let Some(conf::backup::Destination::Directory(path)) = loaded.config.backup.destination() else {
        return None;
    };
    let warning = format!("{} is not a directory, so backups will fail; create it", path.display());
    (!path.is_dir()).then(|| loaded.error("backup.destination", warning))
}

/// Whether the cluster of this configuration is running already.
fn finds_cluster(config: &ClusterConfig) -> bool {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    config.cluster.enabled && runtime.is_ok_and(|runtime| runtime.block_on(raft::node::finds_cluster(config)))
}

/// Fails if a certificate cannot be loaded. Otherwise returns the certificates' defects.
fn certificates(loaded: &Loaded) -> Result<Vec<ConfigError>, ConfigError> {
    let config = &loaded.config;
    let mut found = Vec::new();
    for (section, own) in config.tls_sections() {
        if own.mode == TlsMode::Off {
            continue;
        }
        let (settings, option) = (own.or(&config.tls), format!("{section}.mode"));
        let checked = match section {
            "tls_raft" if config.cluster.enabled => {
                tls::Port::check_member(&settings, config.own_id(), known_address(config).as_deref())
            }
            _ => tls::Port::check(&settings),
        };
        if let Some(defect) = checked.map_err(|error| loaded.error(&option, error))? {
            found.push(loaded.error(&option, format!("{}: {defect}", settings.cert_file.display())));
        }
    }
    Ok(found)
}

/// Where other members reach this node, if the configuration says so.
fn known_address(config: &ClusterConfig) -> Option<String> {
    (config.advertise.raft.is_some() || !config.cluster.members.is_empty()).then(|| config.advertised_raft())
}
