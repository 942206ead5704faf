//! The RESP server, on an in-memory storage.

mod beside_redis;
mod connections;
mod consistency;
mod front_commands;
mod limits;
mod pipelines;
mod replies;
mod request_parser;
mod support;
mod tracking;
