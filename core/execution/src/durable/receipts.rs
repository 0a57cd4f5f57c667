//! Deduplication of an actor's inputs.
//!
//! A message from inside the cluster is identified by the shard task that sends it. It also says below which task id
//! that shard has delivered everything. So an actor remembers, for each shard, one number and the few messages above
//! it, and recognises a duplicate however late it comes. A client's message has an idempotency key, and the actor
//! remembers the newest keys.

use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use perdure_kernel::{ServiceError, ServiceResult};
use perdure_proto::{
    peer::ActorInput,
    records::{KeyReceipt, ShardReceipts},
};
use prost::Message;

use super::{
    KEY_BYTES_MAX, KEYS_MAX,
    state::{ITEM_BYTES, KEY_RECEIPT, SHARD_RECEIPTS, Touched},
};

/// Maximum size of one shard's receipts, in bytes. They grow only while an older message from that shard is stuck.
const SHARD_BYTES_MAX: usize = 1024 * 1024;

/// The inputs that an actor has applied. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct Receipts {
    shards: OrdMap<i64, Arc<ShardReceipts>>,
    shard_bytes: usize,
    /// By number, oldest first.
    keys: OrdMap<i64, Arc<KeyReceipt>>,
    numbers: OrdMap<String, i64>,
    key_bytes: usize,
}

impl Receipts {
    pub(super) fn is_empty(&self) -> bool {
        self.shards.is_empty() && self.keys.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.shard_bytes + self.key_bytes + (self.shards.len() + self.keys.len()) * ITEM_BYTES
    }

    /// The reply for an input that was applied before.
    pub(super) fn reply_to(&self, input: &ActorInput) -> Option<Bytes> {
        let Some(origin) = input.origin else {
            return Some(self.keys.get(self.numbers.get(&input.idempotency_key)?)?.reply.clone());
        };
        let receipts = self.shards.get(&i64::from(origin.shard))?;
        // Nobody waits for the reply to a message that was delivered.
        receipts.applied.get(&origin.task_id).cloned().or_else(|| (origin.task_id < receipts.below).then(Bytes::new))
    }

    /// Remembers that an input was applied. `number` is higher than that of all earlier keys.
    pub(super) fn record(
        &mut self,
        input: &ActorInput,
        reply: &Bytes,
        number: i64,
        touched: &mut Touched,
    ) -> ServiceResult<()> {
        if let Some(origin) = input.origin {
            let shard = origin.shard.into();
            let mut receipts = self.shards.get(&shard).map(|receipts| (**receipts).clone()).unwrap_or_default();
            receipts.below = receipts.below.max(origin.delivered_below);
            receipts.applied = receipts.applied.split_off(&receipts.below);
            // The oldest message is always accepted, because all others wait for it.
            if receipts.encoded_len() > SHARD_BYTES_MAX && origin.task_id > receipts.below {
                return Err(ServiceError::unavailable("an older message from the sender's shard is still undelivered"));
            }
            receipts.applied.insert(origin.task_id, if input.wants_reply { reply.clone() } else { Bytes::new() });
            self.insert_shard(shard, receipts);
            touched.insert((SHARD_RECEIPTS, shard.to_string()));
        } else if !input.idempotency_key.is_empty() {
            self.insert_key(number, KeyReceipt { key: input.idempotency_key.clone(), reply: reply.clone() });
            touched.insert((KEY_RECEIPT, number.to_string()));
            while self.keys.len() > KEYS_MAX || self.key_bytes > KEY_BYTES_MAX {
                let Some((oldest, receipt)) = self.keys.get_min().cloned() else { break };
                self.keys.remove(&oldest);
                self.numbers.remove(&receipt.key);
                self.key_bytes -= receipt.encoded_len();
                touched.insert((KEY_RECEIPT, oldest.to_string()));
            }
        }
        Ok(())
    }

    pub(super) fn insert_shard(&mut self, shard: i64, receipts: ShardReceipts) {
        self.shard_bytes += receipts.encoded_len();
        let before = self.shards.insert(shard, Arc::new(receipts));
        self.shard_bytes -= before.map_or(0, |before| before.encoded_len());
    }

    pub(super) fn insert_key(&mut self, number: i64, receipt: KeyReceipt) {
        self.key_bytes += receipt.encoded_len();
        self.numbers.insert(receipt.key.clone(), number);
        self.keys.insert(number, Arc::new(receipt));
    }

    /// The names of all items.
    pub(super) fn items(&self) -> Touched {
        let shards = self.shards.keys().map(|shard| (SHARD_RECEIPTS, shard.to_string()));
        shards.chain(self.keys.keys().map(|number| (KEY_RECEIPT, number.to_string()))).collect()
    }

    /// Encodes an item.
    pub(super) fn item(&self, kind: u16, number: i64) -> Option<Bytes> {
        let encoded = match kind {
            SHARD_RECEIPTS => self.shards.get(&number)?.encode_to_vec(),
            KEY_RECEIPT => self.keys.get(&number)?.encode_to_vec(),
            _ => return None,
        };
        Some(encoded.into())
    }
}
