//! Consensus, membership and storage under faults.

mod adopt;
mod backup;
mod checkpoints;
mod clocks;
mod consistency;
mod crashes;
mod endurance;
mod faults;
mod health;
mod histories;
mod hung_leader;
mod kiwi;
mod large;
mod large_values;
mod long_commands;
mod losses;
mod lost_data;
mod membership;
mod migration;
mod power;
mod running_digest;
mod slow_reads;
mod stand_in;
mod stored;
mod upgrading;
mod work;
