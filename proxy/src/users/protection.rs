//! Protected mode, as in Redis: while no password is set, remote clients are rejected. With
//! `listen.protected_mode = false` they are served, but only local clients may change the cluster or its configuration.
//! Both rules apply to RESP and HTTP.

use std::net::SocketAddr;

use conf::ClusterConfig;

/// The error sent before a rejected connection is closed. It is Redis's text, with this server's option names.
pub(crate) const DENIED: &str = "DENIED Redis is running in protected mode because protected mode is enabled and no \
    password is set for the default user. In this mode connections are only accepted from the loopback interface. If you \
    want to connect from external computers to Redis you may adopt one of the following solutions: 1) Just disable \
    protected mode sending the command 'CONFIG SET protected-mode no' from the loopback interface by connecting to Redis \
    from the same host the server is running, however MAKE SURE Redis is not publicly accessible from internet if you do \
    so. Use CONFIG REWRITE to make this change permanent. 2) Alternatively you can just disable the protected mode by \
    editing cluster.conf, and setting listen.protected_mode to false, and then restarting the server. 3) If you started \
    the server manually just for testing, restart it with the '--listen-protected-mode false' option. 4) Set up a \
    password with listen.password. NOTE: You only need to do one of the above things in order for the server to start \
    accepting connections from the outside.";

/// The error for a remote client that requests a change while no password is set.
pub(crate) const CHANGES_DENIED: &str = "no password is set (listen.password): changes to the cluster and its \
     configuration are accepted from this machine only";

/// Whether protected mode rejects a connection. `is_open` means that `default` needs no password.
pub(crate) fn denies(config: &ClusterConfig, is_open: bool, peer: SocketAddr, local: SocketAddr) -> bool {
    config.listen.protected_mode && denies_changes(is_open, peer, local)
}

/// Whether a connection may not change the cluster or its configuration, if it is served.
pub(crate) fn denies_changes(is_open: bool, peer: SocketAddr, local: SocketAddr) -> bool {
    is_open && !is_of_this_machine(peer, local)
}

/// Whether a connection is local. Equal source and destination addresses count too, because the kernel drops external
/// packets that claim one of its own addresses.
pub(crate) fn is_of_this_machine(peer: SocketAddr, local: SocketAddr) -> bool {
    let peer = peer.ip().to_canonical();
    peer.is_loopback() || peer == local.ip().to_canonical()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_and_same_address_connections_are_local() {
        for (peer, local, is_here) in [
            ("127.0.0.1:5", "127.0.0.1:6400", true),
            ("127.9.9.9:5", "127.0.0.1:6400", true),
            ("[::1]:5", "[::1]:6400", true),
            ("[::ffff:127.0.0.1]:5", "[::ffff:127.0.0.1]:6400", true),
            ("10.0.0.1:5", "10.0.0.1:6400", true),
            ("[::ffff:10.0.0.1]:5", "10.0.0.1:6400", true),
            ("10.0.0.2:5", "10.0.0.1:6400", false),
            ("[::ffff:10.0.0.2]:5", "[::ffff:10.0.0.1]:6400", false),
            ("[fe80::2]:5", "[fe80::1]:6400", false),
            // The unspecified address is not a valid source, so it is not trusted.
            ("0.0.0.0:5", "10.0.0.1:6400", false),
        ] {
            assert_eq!(
                is_of_this_machine(peer.parse().unwrap(), local.parse().unwrap()),
                is_here,
                "{peer} to {local}"
            );
        }
    }
}
