//! Configuration, administration, resource limits and security.

mod acl;
mod all_nodes;
mod assembly;
mod audit;
mod client_memory;
mod config_mistakes;
mod console;
mod ctl;
mod demo;
mod descriptors;
mod http;
mod install;
mod logs;
mod monitoring;
mod newcomer;
mod protected;
mod refusals;
mod reload;
mod reply_budget;
mod source_rules;
mod tls;
mod unauthenticated;
mod unix_socket;
