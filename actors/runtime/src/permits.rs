//! Admission control: limits on the work in flight.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

/// A named, non-blocking semaphore. Cheap to clone; clones share the count.
#[derive(Clone)]
pub struct Permits(Arc<PermitsInner>);

#[derive(Debug)]
struct PermitsInner {
    name: &'static str,
    limit: AtomicUsize,
    in_use: AtomicUsize,
}

impl Permits {
    /// Allows at most `limit` permits at a time. `name` labels the metric that counts rejections.
    pub fn new(name: &'static str, limit: usize) -> Self {
        Self(Arc::new(PermitsInner { name, limit: AtomicUsize::new(limit), in_use: AtomicUsize::new(0) }))
    }

    /// Acquires a permit. `None` means the limit is reached, and the caller should get `RESOURCE_EXHAUSTED`.
    pub fn try_acquire(&self) -> Option<Permit> {
        self.take(1).then(|| Permit(Arc::clone(&self.0)))
    }

    /// Acquires `count` permits at once, for byte budgets.
    pub fn try_acquire_many(&self, count: usize) -> Option<PermitMany> {
        self.take(count).then(|| PermitMany { of: Arc::clone(&self.0), count })
    }

    fn take(&self, count: usize) -> bool {
        let limit = self.limit();
        let taken = self.0.in_use.fetch_update(Ordering::AcqRel, Ordering::Relaxed, |in_use| {
            in_use.checked_add(count).filter(|in_use| *in_use <= limit)
        });
        if taken.is_err() {
            metrics::counter!("permits_refused_total", "name" => self.0.name).increment(1);
        }
        taken.is_ok()
    }

    /// The number of permits currently held.
    pub fn in_use(&self) -> usize {
        self.0.in_use.load(Ordering::Acquire)
    }

    /// The maximum number of permits held at a time.
    pub fn limit(&self) -> usize {
        self.0.limit.load(Ordering::Relaxed)
    }

    /// Changes the limit. Permits already held stay valid, even above a lower limit.
    pub fn set_limit(&self, limit: usize) {
        self.0.limit.store(limit, Ordering::Relaxed);
    }

    /// The name passed to [`Permits::new`].
    pub fn name(&self) -> &'static str {
        self.0.name
    }
}

impl fmt::Debug for Permits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Permits({} {}/{})", self.0.name, self.in_use(), self.limit())
    }
}

/// One permit, released on drop. It moves with the work that it admits.
#[must_use = "a permit that is dropped at once admits nothing"]
pub struct Permit(Arc<PermitsInner>);

impl fmt::Debug for Permit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Permit({})", self.0.name)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.in_use.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Several permits, released together on drop.
#[derive(Debug)]
#[must_use = "a permit that is dropped at once admits nothing"]
pub struct PermitMany {
    of: Arc<PermitsInner>,
    count: usize,
}

impl Drop for PermitMany {
    fn drop(&mut self) {
        self.of.in_use.fetch_sub(self.count, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn bounds_and_gives_back() {
        let permits = Permits::new("test", 2);
        let first = permits.try_acquire().unwrap();
        let second = permits.try_acquire().unwrap();
        assert!(permits.try_acquire().is_none());
        assert_eq!(permits.in_use(), 2);
        drop(first);
        let third = permits.try_acquire().unwrap();

        permits.set_limit(1);
        drop(second);
        assert!(permits.try_acquire().is_none());
        drop(third);
        assert_eq!(permits.in_use(), 0);
        assert!(permits.try_acquire().is_some());
    }

    #[test]
    fn several_at_once() {
        let permits = Permits::new("test", 10);
        let most = permits.try_acquire_many(7).unwrap();
        assert!(permits.try_acquire_many(4).is_none());
        let rest = permits.try_acquire_many(3).unwrap();
        drop(most);
        assert_eq!(permits.in_use(), 3);
        drop(rest);
        assert!(permits.try_acquire_many(usize::MAX).is_none());
        assert_eq!(permits.in_use(), 0);
    }
}
