//! Tests every implemented RPC over real gRPC against a complete server: its behaviour, and its errors after frontend
//! validation. The frontend's own tests cover malformed requests.
//!
//! Each test has its own server. `TEMPORAL_ADDRESS` runs them against a Temporal server instead; see [`kit::Server`]
//! for how to start it. Tests that need their own configuration or store ignore it.

#![allow(clippy::unwrap_used)]

mod activities;
mod activities_by_id;
mod activity_operations;
mod admin;
mod batches;
mod callbacks;
mod child_ends;
mod child_refusals;
mod children;
mod cluster;
mod console;
mod deletes;
mod describes;
mod ends;
mod external;
mod histories;
mod http;
mod kit;
mod lasting;
mod list_filters;
mod listed_attributes;
mod lists;
mod namespace_deletion;
mod namespaces;
mod options;
mod pauses;
mod queries;
mod resets;
mod retry_defaults;
mod schedules;
mod separate_lists;
mod served;
mod settings;
mod signals;
mod standalone_activities;
mod standalone_operations;
mod starts;
mod steady_lists;
mod sticky;
mod strange;
mod task_queues;
mod test_server;
mod time_skipping;
mod update_with_start;
mod updates;
mod workers;
mod workflow_rules;
mod workflow_tasks;
