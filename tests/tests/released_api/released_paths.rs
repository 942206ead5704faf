//! Every public Rust path of a release still resolves. Each is listed under the first release that had it.

#![allow(unused_imports, reason = "the imports are the test")]

mod release_a43e7de {
    use adapter::any::AnyAdapter as _;
    use adapter::batch::{Batch as _, CommandBuffer as _, Commands as _, HEADER as _};
    use adapter::clock::{unix_ms as _, unix_time as _};
    use adapter::command::adoption::{
        KEY as _, LOADING as _, Op as _, State as _, abort as _, begin as _, end as _, load as _, open as _,
    };
    use adapter::command::arg::{
        MAX_STRING as _, float as _, index_range as _, int as _, int_at_least as _, is as _, meta_of as _,
        parse_f64 as _, parse_i64 as _,
    };
    use adapter::command::bitmap::COMMANDS as _;
    use adapter::command::cluster::COMMANDS as _;
    use adapter::command::generic::COMMANDS as _;
    use adapter::command::glob::matches as _;
    use adapter::command::hash::COMMANDS as _;
    use adapter::command::list::COMMANDS as _;
    use adapter::command::number::{
        Extended as _, format_f64 as _, format_i64 as _, format_u64 as _, parse_f64 as _,
    };
    use adapter::command::random::{
        Chance as _, MAX_PICKS as _, NameVisitor as _, Visit as _, WINDOW as _, fresh_seed as _,
        pick_distinct as _, pick_one as _, pick_with_repeats as _,
    };
    use adapter::command::scan::{Pager as _, ScanArgs as _, empty as _, parse as _, parse_for_key as _};
    use adapter::command::server::COMMANDS as _;
    use adapter::command::set::COMMANDS as _;
    use adapter::command::slot::{LOOK as _, SLOTS as _, of as _};
    use adapter::command::spec::{Flags as _, Group as _, Keys as _, Run as _, Spec as _};
    use adapter::command::string::COMMANDS as _;
    use adapter::command::text::{
        INDEX_OUT_OF_RANGE as _, NAN_OR_INFINITY as _, NO_SUCH_KEY as _, NOT_FLOAT as _, NOT_INTEGER as _,
        OVERFLOW as _, STRING_TOO_LONG as _, SYNTAX as _, WRONG_TYPE as _, shown as _, unknown_command as _,
        unknown_subcommand as _, wrong_arity as _,
    };
    use adapter::command::zset::COMMANDS as _;
    use adapter::command::{
        Call as _, Flags as _, GROUPS as _, Group as _, Keys as _, Run as _, Spec as _, all as _,
        expire_due as _, lookup as _, read as _, resolve as _, write as _,
    };
    use adapter::embedded::{EmbeddedAdapter as _, OpenError as _};
    use adapter::error::{Outcome as _, Stop as _, StorageError as _};
    use adapter::keyspace::{
        Direction as _, ElementVisitor as _, End as _, FieldVisitor as _, KeyVisitor as _, Keyspace as _,
        KeyspaceMut as _, Kind as _, MemberVisitor as _, Meta as _, Point as _, ScoreStart as _,
        ScoreVisitor as _, Step as _, gather as _,
    };
    use adapter::kiwi::{KiwiAdapter as _, LoneData as _, LoneError as _};
    use adapter::memory::{MemoryAdapter as _, MemoryKeyspace as _};
    use adapter::reply::Reply as _;
    use adapter::snapshot::{
        ContentSink as _, Digest as _, DigestBuilder as _, Header as _, Item as _, SnapshotReader as _,
        SnapshotWriter as _, Survey as _, Trailer as _, VERSION as _, digest_keyspace as _, load_into as _,
        read_header as _, survey as _, walk as _, with_header as _,
    };
    use adapter::step::reached as _;
    use adapter::{
        Adapter as _, AnyAdapter as _, Applied as _, Batch as _, Call as _, CommandBuffer as _, Fact as _,
        FactValue as _, Frozen as _, Health as _, Keyspace as _, KeyspaceMut as _, Position as _,
        RESERVED as _, ReadOutcome as _, Reply as _, Run as _, Spec as _, Stop as _, StorageError as _,
    };
    use conf::change::{Changes as _, take_over as _};
    use conf::check::check as _;
    use conf::config::{
        Advertise as _, Cluster as _, ClusterConfig as _, Durability as _, Limits as _, Listen as _,
        Log as _, LogFormat as _, Member as _, Node as _, Raft as _, Routing as _, Storage as _,
        StorageKind as _,
    };
    use conf::consistency::{Consistency as _, MAX_STALENESS as _};
    use conf::live::Live as _;
    use conf::load::{ConfigError as _, Loaded as _, Origin as _, load as _};
    use conf::options::{ConfigOption as _, Form as _, OPTIONS as _, SECTIONS as _, by_name as _, find as _};
    use conf::reference::reference as _;
    use conf::rewrite::rewrite as _;
    use conf::value::{
        boolean as _, duration as _, host_port as _, members as _, number as _, seed as _, seeds as _,
        size as _, socket as _, write_duration as _, write_size as _,
    };
    use conf::{
        Advertise as _, Cluster as _, ClusterConfig as _, ConfigError as _, Consistency as _,
        Durability as _, Limits as _, Listen as _, Live as _, Loaded as _, Log as _, LogFormat as _,
        Member as _, Node as _, Raft as _, Routing as _, Storage as _, StorageKind as _,
    };
    use raft::backup::{
        Backups as _, Begun as _, Hold as _, MOST_PIECE as _, Origin as _, OriginMember as _, Piece as _,
        Restore as _, RestoreError as _, TakeError as _,
    };
    use raft::codec::{CodecError as _, OVERHEAD as _, decode_entry as _, encode_entry as _};
    use raft::freezer::{DigestError as _, Freezer as _};
    use raft::handle::{
        Boxed as _, Change as _, ChangeError as _, Committed as _, Handle as _, Lead as _, MemberStatus as _,
        NodeStatus as _, ProposeError as _, ReadError as _, Role as _, Service as _,
    };
    use raft::health::{
        Connections as _, Fault as _, HealthMonitor as _, HealthView as _, LinkHealth as _, LinkState as _,
        MemberHealth as _, MemberState as _,
    };
    use raft::identity::{Identity as _, IdentityError as _};
    use raft::log_store::{LogReader as _, LogStore as _, OpenError as _, Options as _};
    use raft::logger::{RaftLogger as _, TARGET as _};
    use raft::network::client::{RaftNetworkClient as _, RaftNetworkClients as _};
    use raft::network::path::{
        ANNOUNCE as _, APPEND as _, CHANGE as _, CONFIRM as _, ELECT as _, GIVE_WAY as _, HEALTH as _,
        JOIN as _, MEMBERSHIP as _, PRE_VOTE as _, PROPOSE as _, READ_INDEX as _, REPLICATED as _,
        SNAPSHOT as _, SNAPSHOT_OFFSET as _, STATUS as _, TRANSFER as _, VOTE as _,
    };
    use raft::network::peers::Peers as _;
    use raft::network::server as _;
    use raft::node::{Node as _, StartError as _, claim_data_dir as _};
    use raft::recover::{RecoverError as _, Recovered as _, recover as _};
    use raft::standalone::Standalone as _;
    use raft::state_machine::{
        KiwiStateMachine as _, OpenError as _, Progress as _, Rebuilder as _, SnapshotBuilder as _,
    };
    use raft::types::{
        Entry as _, LogId as _, NodeId as _, Peer as _, Raft as _, Replies as _, SnapshotFile as _,
        StorageError as _, StoredMembership as _, Vote as _, Wish as _,
    };
    use raft::{
        Committed as _, Consistency as _, Handle as _, Node as _, ProposeError as _, ReadError as _,
        Standalone as _, StartError as _, TypeConfig as _,
    };
    use raft_proxy::Server as _;
    use raft_proxy::adoption::Adoption as _;
    use raft_proxy::cli::{Failure as _, USAGE as _, main as _};
    use raft_proxy::clients::{Client as _, Clients as _, Shown as _, Wish as _};
    use raft_proxy::connection::{Connection as _, Session as _};
    use raft_proxy::front::Context as _;
    use raft_proxy::http::Http as _;
    use raft_proxy::metrics::catalog::{
        CATALOG as _, Kind as _, LATENCY as _, Metric as _, Scope as _, bounds as _, find as _, table as _,
    };
    use raft_proxy::metrics::histogram::{Counts as _, Histogram as _};
    use raft_proxy::metrics::performance::tell as _;
    use raft_proxy::metrics::registry::{Cell as _, Registry as _};
    use raft_proxy::metrics::text::{MEDIA_TYPE as _, render as _};
    use raft_proxy::metrics::{Registry as _, install as _, publish as _, resident_bytes as _};
    use raft_proxy::reload::{Refused as _, Reloader as _, RewriteError as _};
    use raft_proxy::resp::inline::{Unbalanced as _, split as _};
    use raft_proxy::resp::output::{LARGE as _, Output as _, SLICES as _};
    use raft_proxy::resp::reply::{Protocol as _, encode as _, size as _};
    use raft_proxy::resp::request::{
        ProtocolError as _, RequestLimits as _, RequestParser as _, Requests as _,
    };
    use raft_proxy::resp::{
        Output as _, Protocol as _, ProtocolError as _, RequestLimits as _, RequestParser as _, Requests as _,
    };
    use raft_proxy::server::{DRAIN as _, KEEPALIVE as _, Server as _};
    use raft_proxy::shared::Shared as _;
    use raft_proxy::sources::{SourceError as _, Sources as _};
    use raft_proxy::stats::{Count as _, Stats as _};
    use raft_proxy::telemetry::log_level::{check as _, get as _, set as _};
    use raft_proxy::telemetry::{apply as _, flush as _, reopen as _, start as _};
}

mod release_962ff66 {
    use adapter::acl::{Called as _, DEFAULT as _, Denied as _, User as _, check_name as _, hash as _};
    use adapter::batch::{Assembly as _, Form as _, LongArgument as _};
    use adapter::command::acl::{
        ALL as _, CHANGE as _, call_of_change as _, prefix as _, prefix_to_check as _, users_in as _,
    };
    use adapter::command::arg::parse_c_u64 as _;
    use adapter::command::blocking::{COMMANDS as _, Wait as _, waits as _};
    use adapter::command::by::{Author as _, called as _};
    use adapter::command::generic::number_of_database as _;
    use adapter::command::geo::COMMANDS as _;
    use adapter::command::hyperloglog::COMMANDS as _;
    use adapter::command::introspection::COMMANDS as _;
    use adapter::command::key_spec::{BeginSearch as _, FindKeys as _, KeySpec as _, KeyUse as _};
    use adapter::command::once::{ONCE as _, runs_exec as _};
    use adapter::command::revision::{EXEC as _, NONE_KEPT as _, exec as _};
    use adapter::command::scripting::calls::{
        Calls as _, Denial as _, Observer as _, Tally as _, observe as _, origin_of as _,
    };
    use adapter::command::scripting::{
        READS_ONLY as _, SCRIPT as _, Terms as _, called as _, is_reading_run as _, is_run as _,
        limit_reads as _,
    };
    use adapter::command::spec::{CATEGORIES as _, Handler as _};
    use adapter::command::stream::{COMMANDS as _, Id as _};
    use adapter::command::syntax::{Argument as _, ArgumentKind as _, parse as _};
    use adapter::command::text::{OUT_OF_MEMORY as _, bad_words as _};
    use adapter::command::{
        Handler as _, InnerCall as _, Named as _, ReadRoom as _, by_full_name as _, check_databases as _,
        nested_call as _, run_batch as _, run_in_entry as _, version_of as _,
    };
    use adapter::durable_file::{
        LargeFile as _, UNFINISHED as _, WriteBack as _, rename as _, sync_directory as _, unfinished as _,
        write as _,
    };
    use adapter::events::{
        Class as _, Event as _, Gathered as _, Listener as _, Listeners as _, Wants as _, Writer as _,
    };
    use adapter::failpoint::reached as _;
    use adapter::keyspace::{
        ContentVisitor as _, DatabaseKey as _, DatabaseSize as _, FieldMeta as _, FieldMetaVisitor as _,
        Flow as _, MOST_DATABASES as _, RecordVisitor as _, SCRIPTS as _,
    };
    use adapter::rocksdb_failure::{Cause as _, cause as _};
    use adapter::running_digest::{may_change as _, of as _};
    use adapter::snapshot::{KeyHead as _, Origin as _, Version as _};
    use adapter::{
        Activity as _, DatabaseKey as _, ImportError as _, ImportSource as _, Lookups as _, ReadCall as _,
        Snapshot as _, open as _,
    };
    use conf::check::dangers as _;
    use conf::config::{Audit as _, DebugCommands as _, MemoryBound as _, Redis as _};
    use conf::consistency::ConsistencyError as _;
    use conf::error::ConfigError as _;
    use conf::expected::Expected as _;
    use conf::keyspace_events::KeyspaceEvents as _;
    use conf::loaded::Loaded as _;
    use conf::member::Member as _;
    use conf::memory_bound::MemoryBound as _;
    use conf::origin::Origin as _;
    use conf::output_limits::{OutputLimit as _, OutputLimits as _};
    use conf::redis_parameters::{
        IMMUTABLE as _, NO_INTEGER as _, NO_MEMORY as _, PARAMETERS as _, PROTECTED as _, Parameter as _,
        Reason as _, Remembered as _, by_name as _, memory as _, number as _, one_of as _, percentiles as _,
    };
    use conf::rewrite::RewriteError as _;
    use conf::tls::{CertificateUser as _, ClientAuth as _, Tls as _, TlsMode as _, TlsVersion as _};
    use conf::value::{
        integer as _, memory as _, percentiles as _, redis_size as _, write_memory as _, write_numbers as _,
    };
    use conf::variables::check as _;
    use conf::{
        Audit as _, CertificateUser as _, ClientAuth as _, DebugCommands as _, KeyspaceEvents as _,
        MemoryBound as _, OutputLimit as _, OutputLimits as _, Redis as _, Tls as _, TlsMode as _,
        TlsVersion as _,
    };
    use raft::active_expiry::switch as _;
    use raft::backup::{IDLE as _, MOST as _};
    use raft::boxed::Boxed as _;
    use raft::checkpoint::{Checkpointer as _, DigestError as _, MOST_AWAITED as _};
    use raft::data_id::{DataId as _, NoDataId as _};
    use raft::failure::{fail as _, failed as _, has_failed as _};
    use raft::identity::Damage as _;
    use raft::listener::quiet::Quiet as _;
    use raft::listener::slots::{Granted as _, Limits as _, Refusal as _, Slot as _};
    use raft::listener::{
        Accepted as _, Acceptor as _, BACKLOG as _, Door as _, Granted as _, Guesses as _, Limits as _,
        Listener as _, Quiet as _, Refusal as _, Slot as _, bind as _,
    };
    use raft::network::fuzz::{Node as _, append_again as _, append_sample as _, frames_again as _};
    use raft::network::path::{DIGESTS as _, FINALIZE as _, FRAMES as _, INTRODUCTION as _, PROXY as _};
    use raft::node::Arrival as _;
    use raft::observer::{Observed as _, observe as _};
    use raft::proxies::{Leader as _, LeaderPlace as _, Proxies as _, Respondent as _, Unanswered as _};
    use raft::restore::{Restore as _, RestoreError as _};
    use raft::state_machine::MarkError as _;
    use raft::status::{MemberStatus as _, NodeStatus as _, Role as _};
    use raft::types::{TargetRole as _, UnknownWord as _};
    use raft::version::{
        FIRST as _, TooNew as _, WITH_DATABASES as _, WITH_REVISIONS as _, check as _, newest as _,
    };
    use raft_proxy::adoption::AdoptionError as _;
    use raft_proxy::audit::{Audit as _, Event as _, Kind as _, Outcome as _, UNKNOWN as _};
    use raft_proxy::clients::{
        ClientMemory as _, Directive as _, Holdings as _, LARGE as _, Tracks as _, Usage as _,
    };
    use raft_proxy::descriptors::{Descriptors as _, TooFew as _};
    use raft_proxy::metrics::latency::{Latency as _, Sample as _, Samples as _};
    use raft_proxy::metrics::resident_now_and_most as _;
    use raft_proxy::pubsub::{
        Heard as _, Kind as _, PubSub as _, Receivers as _, Subscribed as _, Subscriptions as _,
    };
    use raft_proxy::reload::Setting as _;
    use raft_proxy::session::Session as _;
    use raft_proxy::stats::commands::{CommandStats as _, Seen as _};
    use raft_proxy::stats::errors::ErrorStats as _;
    use raft_proxy::stats::rates::{Rates as _, Totals as _};
    use raft_proxy::storage_events::StorageEvents as _;
    use script::{
        Aborted as _, Failed as _, Flags as _, Function as _, Host as _, Interpreter as _, Library as _,
        Limit as _, Limits as _, LogLevel as _, Reply as _, Room as _, Script as _,
    };
    use tls::client::{Client as _, Encrypted as _};
    use tls::fuzz::{read as _, sample as _};
    use tls::issue::{Authority as _, Error as _, Issued as _};
    use tls::{Port as _, Refused as _, Stream as _, TlsError as _, observe as _};
}

mod release_80ee39d {
    use adapter::aof::{Commands as _, Error as _, Manifest as _, ManifestError as _};
    use adapter::batch::WholeUpload as _;
    use adapter::command::eviction::{Candidate as _, Pool as _, VERSION as _};
    use adapter::command::follow::{
        Change as _, Link as _, Op as _, Phase as _, Setup as _, Source as _, State as _, Steps as _,
        VERSION as _, Verdict as _, check as _, read as _,
    };
    use adapter::command::generic::export::{Error as _, Plan as _, Scope as _, Summary as _, Target as _};
    use adapter::command::json::{COMMANDS as _, text as _};
    use adapter::command::recent::{VERSION as _, required_version as _};
    use adapter::command::replicated::translate as _;
    use adapter::command::server::READ as _;
    use adapter::command::subscribers::{NODES as _, Table as _};
    use adapter::command::wall_clock::{read_offset as _, set_offset as _};
    use adapter::effects::{Encoded as _, Gap as _};
    use adapter::embedded::{blocking as _, open_checkpoint as _};
    use adapter::keyspace::{
        Following as _, Lookups as _, MAX_STRING as _, NameVisitor as _, ORDERED_FROM_VERSION as _,
        Order as _, PairVisitor as _, Replay as _, SHARED_STATE as _,
    };
    use adapter::rdb::{Commands as _, Error as _, shown as _};
    use adapter::{Detached as _, Speculating as _, export as _};
    use conf::backup::{Backup as _, Destination as _, duration as _};
    use conf::check::dangers_given as _;
    use conf::config::{FailureReplies as _, Metrics as _, RedisMode as _};
    use conf::eviction::{EvictionOrder as _, EvictionPolicy as _};
    use conf::slips::{invisible_character as _, objections as _, warnings as _};
    use conf::source::Source as _;
    use conf::text_file::{BOM as _, read as _, read_to_string as _};
    use conf::value::memory_budget as _;
    use conf::{EvictionOrder as _, EvictionPolicy as _, FailureReplies as _, Metrics as _, RedisMode as _};
    use raft::LateReplies as _;
    use raft::backup::{
        EntryCommands as _, LogError as _, LogHold as _, Point as _, Replay as _, ReplayError as _,
        Source as _, commands_in as _, time_of as _,
    };
    use raft::health::Alarm as _;
    use raft::host::{Bug as _, CAN_SIMULATE as _, Host as _, PeerListener as _, Process as _, enter as _};
    use raft::log_store::LogHold as _;
    use raft::log_store::device::{
        Change as _, Device as _, DiskError as _, DiskResult as _, Recovered as _,
    };
    use raft::network::path::{REJOIN as _, WITNESS as _};
    use raft::network::proxies::{
        Leader as _, LeaderPlace as _, Proxies as _, Respondent as _, Unanswered as _,
    };
    use raft::node::{
        finds_cluster as _, has_founded as _, note_if_corrupt as _, repair as _, repair_on as _,
        retire_if_removed as _,
    };
    use raft::status::Busy as _;
    use raft::version::WITH_SHARED_STATE as _;
    use raft_proxy::cli::run_and_exit as _;
    use raft_proxy::pubsub::storage_events::StorageEvents as _;
    use script::{Api as _, Prices as _};
    use tls::{expiries as _, refresh as _, reload as _};
}

/// The methods of a43e7de that have been renamed.
const _: () = {
    let _ = (
        <dyn adapter::Adapter>::freeze,
        adapter::Reply::from_stop,
        adapter::kiwi::KiwiAdapter::is_carried_over,
    );
    let _ = (raft::freezer::Freezer::freeze, raft_proxy::clients::Client::wish);
    let _ = (raft_proxy::resp::RequestParser::buffered, raft_proxy::connection::Session::must_authenticate);
};
