//! Cluster metadata that is fixed at the first start: id, name and shard map.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use perdure_kernel::{Random, ShardId, ShardMap, random::SplitMix};
use perdure_persistence::{SharedStore, StoreError, StoreErrorKind};
use perdure_proto::records;
use prost::Message;

use crate::StartError;

const CLUSTER: &str = "cluster";
const SHARD_MAP: &str = "shard_map";

/// The default cluster name, as in Temporal's development server.
pub(crate) const DEFAULT_NAME: &str = "active";

/// A cluster's stored metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// UUID generated at the first start.
    pub id: String,
    /// The cluster's name.
    pub name: String,
    /// Token ranges of its shards.
    pub shard_map: ShardMap,
}

/// Loads the cluster metadata, or creates it at the first start. If two nodes race, exactly one creates it.
///
/// # Errors
///
/// The store fails, or a record is corrupt.
pub async fn load_or_create(store: &SharedStore, shards: u32, seed: u64) -> Result<Cluster, StartError> {
    open(store, DEFAULT_NAME, shards, seed).await
}

/// Loads the cluster metadata, or creates it with this name and shard count.
pub(crate) async fn open(store: &SharedStore, name: &str, shards: u32, seed: u64) -> Result<Cluster, StartError> {
    let fresh = records::Cluster { cluster_id: ids(seed)(), cluster_name: name.to_owned() };
    let cluster = record(store, CLUSTER, fresh).await?;
    let map = ShardMap::uniform(shards);
    let ranges = map
        .ranges()
        .iter()
        .map(|(first_token, shard)| records::ShardRange { first_token: *first_token, shard_id: shard.0 });
    let map = record(store, SHARD_MAP, records::ShardMap { version: map.version(), ranges: ranges.collect() }).await?;
    decoded(cluster, &map)
}

/// Loads the cluster metadata. Returns `None` if no server has ever started on the store.
///
/// # Errors
///
/// The store fails, or a record is corrupt.
pub async fn load(store: &SharedStore) -> Result<Option<Cluster>, StartError> {
    let stored = async |name| store.cluster_record(name).await.map_err(|error| unreadable(name, &error));
    let (Some((_, cluster)), Some((_, map))) = (stored(CLUSTER).await?, stored(SHARD_MAP).await?) else {
        return Ok(None);
    };
    let map: records::ShardMap = decode(SHARD_MAP, map)?;
    decoded(decode(CLUSTER, cluster)?, &map).map(Some)
}

fn decoded(cluster: records::Cluster, map: &records::ShardMap) -> Result<Cluster, StartError> {
    let ranges = map.ranges.iter().map(|range| (range.first_token, ShardId(range.shard_id))).collect();
    let shard_map = ShardMap::from_ranges(map.version, ranges)
        .ok_or_else(|| StartError::Failed("the stored shard map is damaged".to_owned()))?;
    Ok(Cluster { id: cluster.cluster_id, name: cluster.cluster_name, shard_map })
}

fn decode<M: Message + Default>(name: &str, bytes: Bytes) -> Result<M, StartError> {
    M::decode(bytes).map_err(|error| StartError::Failed(format!("cluster record {name} is damaged: {error}")))
}

fn unreadable(name: &str, error: &StoreError) -> StartError {
    StartError::Failed(format!("cluster record {name} cannot be read: {error}"))
}

async fn record<M: Message + Default>(store: &SharedStore, name: &str, fresh: M) -> Result<M, StartError> {
    let failed = |error: StoreError| unreadable(name, &error);
    let mut stored = store.cluster_record(name).await.map_err(failed)?;
    if stored.is_none() {
        match store.put_cluster_record(name, None, fresh.encode_to_vec().into()).await {
            Ok(_) => return Ok(fresh),
            // Another node was faster.
            Err(error) if error.kind == StoreErrorKind::Conflict => {
                stored = store.cluster_record(name).await.map_err(failed)?;
            }
            Err(error) => return Err(failed(error)),
        }
    }
    decode(name, stored.map(|(_, bytes)| bytes).unwrap_or_default())
}

/// A source of UUIDs.
pub(crate) fn ids(seed: u64) -> Arc<dyn Fn() -> String + Send + Sync> {
    let random = Mutex::new(SplitMix::new(seed));
    Arc::new(move || random.lock().unwrap_or_else(std::sync::PoisonError::into_inner).uuid())
}
