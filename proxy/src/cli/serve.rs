//! `raft-proxy serve`: one node, from configuration to exit.
//!
//! The order matters: the configuration is validated, then the listeners are bound, and only then is data written. An
//! invalid configuration therefore changes nothing.
//!
//! A fatal storage or log error also exits through here, with the failure exit code.

use std::convert::Infallible;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use clap::ArgMatches;
use conf::{ClusterConfig, ConfigError, Loaded, Tls};
use raft::Handle;
use raft::health::Alarm;
use raft::listener::LogLimiter;
use raft::node::Node;
use raft::observer::Observed;
use tls::Refused;
use tokio::runtime::Builder;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::failure::Failure;
use super::preflight::Preflight;
use super::{private, reload, runtime, settings, stop, supervisor};
use crate::audit::{Audit, Event, Kind, Outcome};
use crate::config::reload::Reloader;
use crate::http::Http;
use crate::resources::available_memory::available;
use crate::resources::descriptors::Descriptors;
use crate::resources::freed_memory;
use crate::server::{DRAIN, Server, unix};
use crate::shared::Shared;
use crate::users::Pending;
use crate::{metrics, telemetry};

/// How long a node may keep trying to join its cluster after its standard input closes.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The minimum interval between log messages about failed TLS handshakes on one port.
const HANDSHAKE_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// How often a starting node is checked for being parked.
const PARKED_POLL: Duration = Duration::from_millis(100);

/// The bound listeners of a node.
struct Listeners {
    resp: TcpListener,
    raft: Option<TcpListener>,
    http: Option<TcpListener>,
    sentinel: Option<TcpListener>,
    unix: Option<(std::os::unix::net::UnixListener, unix::SocketFile)>,
}

/// The TLS settings of the client and HTTP ports.
struct Ports {
    resp: tls::Port,
    http: tls::Port,
}

impl Ports {
    fn open(loaded: &Loaded) -> Result<Self, ConfigError> {
        let config = &loaded.config;
        let open = |name, section: &str, own: &Tls| {
            tls::Port::open(name, &own.or(&config.tls))
                .map_err(|error| loaded.error(&format!("{section}.mode"), error.to_string()))
        };
        Ok(Self {
            resp: open("resp", "tls", &config.tls)?,
            http: open("http", "tls_http", &config.tls_http)?,
        })
    }
}

/// The error when neither a configuration file nor a data directory is given.
const NO_FILE: &str = "there is no configuration: give --config FILE (examples/ has some, and `raft-proxy config reference` \
     prints every option), or set options with flags or environment variables, including --node-data-dir. \
     `raft-proxy demo` runs a whole cluster on this machine, to try things out";

/// Runs a node until shutdown.
pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    private::keep();
    let sources = settings::sources(args);
    let loaded = sources.load()?;
    // Do not create a data directory in an arbitrary working directory.
    if settings::is_missing(args, &loaded) {
        return Err(Failure::Usage(NO_FILE.to_owned()));
    }
    let preflight = Preflight::run(&loaded)?;
    telemetry::start(&loaded)?;
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        storage = settings::storage(&loaded.config),
        "raft-proxy starts"
    );
    let memory = available();
    let budget = loaded.config.node.cache_memory.bytes(memory);
    freed_memory::tune_allocator(budget);
    let audit = Audit::open(&loaded)?;
    let certificates = preflight.certificates.iter().map(ToString::to_string);
    for warning in preflight.dangers.iter().chain(&preflight.warnings).cloned().chain(certificates) {
        tracing::warn!("{warning}");
    }
    let ports = Ports::open(&loaded)?;
    let descriptors = Descriptors::of_process(&loaded.config).map_err(Failure::because("cannot start"))?;
    let listeners = bind(&loaded)?;
    descriptors.tell(&loaded.config);
    let threads = loaded.config.node.worker_threads();
    let reloader = Arc::new(Reloader::within(descriptors, loaded, sources).beside(audit.clone()));
    let until_stdin_closes = args.get_flag("until-stdin-closes");
    install_observers(&audit);
    let node = async {
        tokio::spawn(freed_memory::enforce(budget, (memory > 0).then_some(memory)));
        audit.note(of_node("the node starts", Outcome::Begun)).await;
        let served = tokio::select! {
            served = serve(reloader, preflight, listeners, ports, descriptors, until_stdin_closes) => served,
            reason = raft::failure::failed() => Err(Failure::Failed(reason.to_owned())),
        };
        let failure = served.as_ref().err().map(ToString::to_string);

        audit
            .note(of_node("the node stops", failure.as_deref().map_or(Outcome::Done, Outcome::Failed)))
            .await;
        served
    };
    runtime::with(Builder::new_multi_thread().worker_threads(threads), |runtime| {
        let served = runtime.block_on(node);
        audit.flush();
        served
    })
}

fn of_node<'a>(what: &'a str, outcome: Outcome<'a>) -> Event<'a> {
    Event { kind: Kind::Node, user: "", address: None, what, outcome }
}

/// Installs observers that log failed TLS handshakes (rate-limited), and that audit those, rejected peers and
/// membership changes.
fn install_observers(audit: &Audit) {
    let (of_tls, of_raft) = (audit.clone(), audit.clone());
    let told = ["resp", "http", "raft"].map(|port| (port, LogLimiter::new(HANDSHAKE_LOG_INTERVAL)));
    tls::observe(move |refused: Refused<'_>| {
        let (port, address, reason) = (refused.port, refused.address, refused.explain());
        let quiet = told.iter().find(|(known, _)| *known == port);
        if let Some(untold) = quiet.and_then(|(_, quiet)| quiet.line()) {
            tracing::warn!(port, %address, %reason, untold, "a TLS handshake failed");
        }
        let what = format!("{port}: handshake of TLS");
        let outcome = Outcome::Failed(&reason);
        of_tls.tell(Event { kind: Kind::Tls, user: "", address: Some(address), what: &what, outcome });
    });
    if !audit.is_on() {
        return;
    }
    raft::observer::observe(move |observed| match observed {
        Observed::Refused { address, reason } => {
            let (what, outcome) = ("raft: proof of a member", Outcome::Failed(reason));
            of_raft.tell(Event { kind: Kind::Peer, user: "", address: Some(address), what, outcome });
        }
        Observed::Members { voters, learners, term, index } => {
            let what =
                format!("voters {voters:?}, learners {learners:?}, by the entry {index} of term {term}");
            let outcome = Outcome::Done;
            of_raft.tell(Event { kind: Kind::Members, user: "", address: None, what: &what, outcome });
        }
    });
}

fn bind(loaded: &Loaded) -> Result<Listeners, ConfigError> {
    let listen = &loaded.config.listen;
    let raft = loaded.config.cluster.enabled.then_some(listen.raft);
    let options = &loaded.config.listen;
    let bind_unix = |path| {
        unix::bind(path, options.unix_socket_mode).map_err(|error| {
            loaded.error("listen.unix_socket", format!("cannot listen on {}: {error}", path.display()))
        })
    };
    Ok(Listeners {
        resp: bind_one(loaded, "listen.resp", listen.resp)?,
        raft: raft.map(|address| bind_one(loaded, "listen.raft", address)).transpose()?,
        http: listen.http.map(|address| bind_one(loaded, "listen.http", address)).transpose()?,
        sentinel: listen.sentinel.map(|address| bind_one(loaded, "listen.sentinel", address)).transpose()?,
        unix: options.unix_socket.as_deref().map(bind_unix).transpose()?,
    })
}

fn bind_one(loaded: &Loaded, name: &str, address: SocketAddr) -> Result<TcpListener, ConfigError> {
    raft::listener::bind(address)
        .map_err(|error| loaded.error(name, format!("cannot listen on {address}: {error}")))
}

async fn serve(
    reloader: Arc<Reloader>,
    preflight: Preflight,
    listeners: Listeners,
    ports: Ports,
    descriptors: Descriptors,
    until_stdin_closes: bool,
) -> Result<(), Failure> {
    // Install the signal handlers early, so that they also apply while the node waits for the other members.
    let mut asked = stop::Signals::new().map_err(Failure::because("cannot watch for signals"))?;
    let signals = reload::Signals::new().map_err(Failure::because("cannot watch for signals"))?;
    let mut tasks = JoinSet::new();
    tasks.spawn(signals.handle_signals(Arc::clone(&reloader)));
    let config = ClusterConfig::clone(&reloader.live().load());
    if config.node.watch_config {
        tasks.spawn(reload::watch(Arc::clone(&reloader)));
    }
    let is_of_a_node = private::is_of_a_node(&config.node.data_dir);
    let pending = Pending::open(&config.node.data_dir, preflight.users);
    let pending = pending.map_err(Failure::because("cannot start the node"))?;
    if preflight.is_founder {
        pending.set_founding(true).map_err(Failure::because(config.node.data_dir.display()))?;
    }
    if let Some(listener) = &listeners.raft {
        let listen = || listener.try_clone().and_then(tokio::net::TcpListener::from_std).map(Into::into);
        raft::node::repair(reloader.live(), listen)
            .await
            .map_err(Failure::because("cannot start the node"))?;
    }
    raft::node::claim_data_dir(&config).map_err(Failure::because("cannot start the node"))?;
    if config.cluster.enabled {
        raft::node::retire_if_removed(reloader.live())
            .await
            .map_err(Failure::because("cannot start the node"))?;
    }
    if is_of_a_node {
        private::restrict_directory(&config.node.data_dir);
    }
    // Components register their metrics when they are constructed, so the registry must exist first.
    let registry = metrics::install();
    ports.resp.show();
    ports.http.show();
    tasks.spawn(reload::watch_certificates());
    let http = Http::new(reloader.live().clone(), Arc::clone(&registry), descriptors.http, ports.http);
    let _http = serve_http(&http, listeners.http)?;
    let adapter = raft::node::open_storage(&config).map_err(Failure::because("cannot open the storage"))?;
    let backups = crate::backup::scheduler::Prepared::new(&config)?;
    let live = reloader.live();
    let (handle, arrival): (Handle, _) = match listeners.raft {
        Some(raft) => {
            let raft = tokio::net::TcpListener::from_std(raft).map_err(Failure::because("cannot listen"))?;
            let hold = backups.as_ref().and_then(|backups| backups.hold());
            let begun = Node::begin(live.clone(), adapter, raft, hold);
            let (handle, arrival) = begun.map_err(Failure::because("cannot start the node"))?;
            (handle, Some(arrival))
        }
        None => (raft::Standalone::start(live.clone(), adapter), None),
    };
    let resp =
        tokio::net::TcpListener::from_std(listeners.resp).map_err(Failure::because("cannot listen"))?;
    let sentinel = listeners.sentinel.map(tokio::net::TcpListener::from_std).transpose();
    let sentinel = sentinel.map_err(Failure::because("cannot listen"))?;
    let (unix, _socket_file) = listeners.unix.unzip();
    let unix = unix
        .map(tokio::net::UnixListener::from_std)
        .transpose()
        .map_err(Failure::because("cannot listen"))?;
    let server = Server::new(handle.clone(), Arc::clone(&reloader)).over(ports.resp);
    server.shared().users.enforce(pending, Arc::clone(&reloader));
    let backups = backups.map(|backups| backups.start(&server.shared()));
    let interval = config.log.performance_interval;
    let tell = metrics::performance::tell(registry, handle.clone(), interval);
    let _telling = AbortOnDropHandle::new(raft::spawn(tell));
    // Clients are accepted while the node is joining its cluster, so that they can at least query its status.
    let mut arrived = Ok(());
    let (here, mut is_here) = watch::channel(false);
    let stop = async {
        supervisor::listening();
        let arriving = async {
            match arrival {
                Some(arrival) => tokio::select! {
                    arrived = arrival.into_future() => arrived,
                    never = open_when_parked(&http, server.shared()) => match never {},
                },
                None => Ok(()),
            }
        };
        let serving = async {
            arrived = arriving.await.map_err(Failure::because("cannot start the node"));
            if arrived.is_ok() {
                here.send_replace(true);
                supervisor::started();
                http.open(server.shared());
                let (node, clients) = (handle.status().id, live.load().listen.resp);
                tracing::info!(node, %clients, "ready for clients");
                metrics::history::record(server.shared()).await;
            }
        };
        tokio::select! {
            () = asked.any() => {}
            () = async {
                stdin_closed().await;
                // Even if standard input is empty, give startup time to report a failure.
                let _ = timeout(JOIN_TIMEOUT, is_here.wait_for(|here| *here)).await;
            }, if until_stdin_closes => {}
            () = serving => {}
        }
        supervisor::stopping();
    };
    // Let in-flight writes run until their deadline.
    server.run_with(resp, sentinel, unix, stop, DRAIN.max(config.raft.request_timeout)).await;
    drop(backups);
    handle.shutdown().await;
    tracing::info!("stopped");
    arrived
}

/// A parked node does not finish its start, but must show its health.
async fn open_when_parked(http: &Http, shared: Arc<Shared>) -> Infallible {
    while !shared.handle.health_view().members.iter().flat_map(|member| &member.alarms).any(Alarm::is_parked)
    {
        tokio::time::sleep(PARKED_POLL).await;
    }
    http.open(shared);
    std::future::pending().await
}

/// Serves HTTP, if there is a listener, until the returned handle is dropped.
fn serve_http(
    http: &Arc<Http>,
    listener: Option<TcpListener>,
) -> Result<Option<AbortOnDropHandle<()>>, Failure> {
    let Some(listener) = listener else { return Ok(None) };
    let listener = tokio::net::TcpListener::from_std(listener).map_err(Failure::because("cannot listen"))?;
    Ok(Some(AbortOnDropHandle::new(raft::spawn(Arc::clone(http).run(listener)))))
}

/// Resolves at EOF on standard input. The reader thread is detached, because a blocking read cannot be cancelled.
async fn stdin_closed() {
    let (closed, wait) = tokio::sync::oneshot::channel::<()>();
    std::thread::spawn(move || {
        // Discard the input: only EOF matters.
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        drop(closed);
    });
    // The sender is only ever dropped.
    let _ = wait.await;
}
