//! The metric history, and the shipped alert rules and dashboard.

mod history;
mod prometheus;
