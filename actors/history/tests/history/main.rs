//! A node's shards over the in-memory store: when responses are sent, and what survives each kind of failure. Time is
//! paused, so no test sleeps.

#![allow(clippy::unwrap_used, missing_docs)]

#[path = "../kit/mod.rs"]
mod kit;

mod activities;
mod archetypes;
mod archives;
mod cache;
mod callbacks;
mod children;
mod commits;
mod crashes;
mod deletions;
mod dispatch;
mod failures;
mod lazy;
mod maintenance;
mod owners;
mod policies;
mod queries;
mod read_only;
mod reads;
mod resets;
mod storm;
mod supervision;
mod survivors;
mod timers;
mod update_ends;
mod updates;
mod visibility;
mod visibility_queue;
mod visibility_storm;
