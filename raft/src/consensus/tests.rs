//! Tests of batch outcomes and of waiting for the leader.

mod removed;
mod waiting;
