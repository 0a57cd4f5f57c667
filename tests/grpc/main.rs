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
mod durability;
mod durable_actors;
mod ends;
mod external;
mod histories;
mod http;
mod kit;
mod list_filters;
mod listed_attributes;
mod mutated_requests;
mod namespace_deletion;
mod namespaces;
mod options;
mod pauses;
mod queries;
mod resets;
mod retry_defaults;
mod schedules;
mod separate_visibility;
mod served;
mod settings;
mod signals;
mod stable_pages;
mod standalone_activities;
mod standalone_operations;
mod starts;
mod sticky;
mod task_queues;
mod test_server;
mod time_skipping;
mod update_with_start;
mod updates;
mod visibility;
mod workers;
mod workflow_rules;
mod workflow_tasks;
