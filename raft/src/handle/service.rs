//! The three services of a node as one trait object.

use std::time::Duration;

use adapter::snapshot::Digest;
use adapter::{Adapter, CommandBuffer};
use bytes::Bytes;
use conf::Consistency;

use super::{AdminService, BackupService, DataService, Lead, VoidTarget, Voided};
use crate::apply::read_view::DigestError;
use crate::backup::{Backups, StartedBackup, TakeError};
use crate::committed::{Committed, LateReplies};
use crate::disk_space::Room;
use crate::error::{ProposeError, ReadError};
use crate::health::HealthView;
use crate::membership::change::{Change, ChangeError};
use crate::network::proxies::{Proxies, Unanswered};
use crate::report::status::{MemberStatus, NodeStatus};
use crate::task::boxed::Boxed;
use crate::types::NodeId;

/// Declares a trait method, with its default body if it has one.
macro_rules! declare {
    ([$($signature:tt)*]) => { $($signature)*; };
    ([$($signature:tt)*] $default:expr) => { $($signature)* { $default } };
}

macro_rules! combine {
    ($($part:ident {
        $(fn $name:ident(&$this:ident $(, $arg:ident: $type:ty)*) $(-> $result:ty)? $(=> $default:expr)?;)*
    })*) => {
        /// All services of a node. A type gets it by implementing [`DataService`], [`AdminService`] and
        /// [`BackupService`]. They are not supertraits, because programs for release 0.2.0 implement this one directly.
        pub trait Service: Send + Sync + 'static {
            $($(declare!([
                #[doc = concat!("As [`", stringify!($part), "::", stringify!($name), "`].")]
                fn $name(&$this $(, $arg: $type)*) $(-> $result)?
            ] $($default)?);)*)*
        }

        impl<T: DataService + AdminService + BackupService> Service for T {
            $($(fn $name(&$this $(, $arg: $type)*) $(-> $result)? {
                $part::$name($this $(, $arg)*)
            })*)*
        }
    };
}

combine! {
    DataService {
        fn propose(&self, commands: CommandBuffer) -> Boxed<'_, Result<Committed, ProposeError>>;
        fn propose_tracked(&self, commands: CommandBuffer, _late: LateReplies) -> Boxed<'_, Result<Committed, ProposeError>> =>
            self.propose(commands);
        fn room(&self) -> Room =>
            Room::Enough;
        fn disk_headroom(&self) -> u64 =>
            u64::MAX;
        fn read_barrier(&self, consistency: Consistency, seen: u64) -> Boxed<'_, Result<(), ReadError>>;
        fn seen_upto(&self) -> u64;
        fn wait_applied(&self, index: u64, timeout: Duration) -> Boxed<'_, bool>;
        fn wait_replicated(&self, index: u64, wanted: usize, timeout: Duration) -> Boxed<'_, usize>;
        fn wait_synced(&self, index: u64, timeout: Duration) -> Boxed<'_, bool>;
        fn now_ms(&self) -> u64;
        fn adapter(&self) -> &dyn Adapter;
        fn cluster_version(&self) -> u16;
        fn proxies(&self) -> &Proxies;
        fn others(&self) -> Vec<NodeId>;
        fn ask(&self, member: NodeId, question: Bytes, patience: Duration) -> Boxed<'_, Result<Bytes, Unanswered>>;
        fn lead(&self) -> Lead;
    }
    AdminService {
        fn roster(&self) -> Vec<MemberStatus> =>
            Vec::new();
        fn matched_index(&self, _member: NodeId) -> Option<u64> =>
            None;
        fn step_down(&self) -> Boxed<'_, ()> =>
            Box::pin(std::future::ready(()));
        fn rebuild_from(&self, _source: NodeId) -> Boxed<'_, Result<(), ChangeError>> =>
            Box::pin(std::future::ready(Err(ChangeError::StandAlone)));
        fn void(&self, _target: VoidTarget, _force: bool) -> Boxed<'_, Result<Voided, ChangeError>> =>
            Box::pin(std::future::ready(Err(ChangeError::StandAlone)));
        fn status(&self) -> NodeStatus;
        fn members(&self) -> Boxed<'_, Vec<MemberStatus>>;
        fn health_view(&self) -> HealthView;
        fn publish_metrics(&self);
        fn glance(&self) -> Boxed<'_, Vec<MemberStatus>>;
        fn change_membership(&self, change: Change) -> Boxed<'_, Result<NodeId, ChangeError>>;
        fn transfer_leadership(&self, target: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>>;
        fn init_cluster(&self, id: Option<String>) -> Boxed<'_, Result<String, ChangeError>>;
        fn join_cluster(&self, seeds: Vec<String>) -> Boxed<'_, Result<(), ChangeError>>;
        fn finalize_version(&self) -> Boxed<'_, Result<u16, ChangeError>>;
        fn finalize_new(&self) -> Boxed<'_, ()>;
        fn shutdown(&self) -> Boxed<'_, ()>;
    }
    BackupService {
        fn make_snapshot(&self) -> Boxed<'_, ()>;
        fn save(&self) -> Boxed<'_, bool>;
        fn digest_at(&self, index: u64) -> Boxed<'_, Result<Digest, DigestError>>;
        fn begin_backup(&self) -> Boxed<'_, Result<StartedBackup, TakeError>>;
        fn backups(&self) -> &Backups;
    }
}
