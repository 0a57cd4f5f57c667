//! A bounded cache with per-entry expiry.

use std::{
    borrow::Borrow,
    collections::HashMap,
    hash::Hash,
    sync::{PoisonError, RwLock},
};

use perdure_kernel::Timestamp;

/// Maximum entries. When full, expired entries are evicted, and all entries if that is not enough.
const ANSWERS_MAX: usize = 10_000;

/// Values with their expiry times.
#[derive(Debug)]
pub(crate) struct ExpiringCache<K, V>(RwLock<HashMap<K, (Timestamp, V)>>);

impl<K, V> Default for ExpiringCache<K, V> {
    fn default() -> Self {
        Self(RwLock::default())
    }
}

impl<K: Hash + Eq, V: Clone> ExpiringCache<K, V> {
    pub(crate) fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q, now: Timestamp) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let answers = self.0.read().unwrap_or_else(PoisonError::into_inner);
        answers.get(key).filter(|(until, _)| now < *until).map(|(_, answer)| answer.clone())
    }

    pub(crate) fn put(&self, key: K, answer: V, until: Timestamp, now: Timestamp) {
        let mut answers = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if answers.len() >= ANSWERS_MAX {
            answers.retain(|_, (until, _)| now < *until);
        }
        if answers.len() >= ANSWERS_MAX {
            answers.clear();
        }
        answers.insert(key, (until, answer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_hold_until_their_time_and_are_bounded() {
        let (cache, at) = (ExpiringCache::<String, u32>::default(), Timestamp::from_nanos);
        cache.put("a".to_owned(), 1, at(10), at(0));
        assert_eq!((cache.get("a", at(9)), cache.get("a", at(10))), (Some(1), None));
        for number in 0..ANSWERS_MAX {
            cache.put(number.to_string(), 0, at(20), at(11));
        }
        assert_eq!(cache.get("0", at(12)), Some(0));
        cache.put("b".to_owned(), 2, at(20), at(12));
        assert_eq!((cache.get("b", at(12)), cache.get("0", at(12))), (Some(2), None));
    }
}
