//! Throttles log lines about rejected callers to one per address per minute.

use std::{collections::HashMap, net::IpAddr, sync::Mutex, time::Duration};

use perdure_runtime::lock;
use tokio::time::Instant;

/// Minimum interval between lines for one address.
const INTERVAL: Duration = Duration::from_secs(60);

/// Maximum addresses tracked. While all were logged recently, new addresses are not logged.
const ADDRESSES_MAX: usize = 1_000;

/// Records when each address was last logged.
#[derive(Debug, Default)]
pub(crate) struct RejectionLog(Mutex<HashMap<Option<IpAddr>, LastLine>>);

#[derive(Debug)]
struct LastLine {
    at: Instant,
    /// Rejections since the last line.
    more: u32,
}

impl RejectionLog {
    /// If a rejection of `address` should be logged now, returns the number suppressed since the last line.
    pub(crate) fn should_log(&self, address: Option<IpAddr>) -> Option<u32> {
        let now = Instant::now();
        let mut named = lock(&self.0);
        if let Some(known) = named.get_mut(&address) {
            if now.duration_since(known.at) < INTERVAL {
                known.more = known.more.saturating_add(1);
                return None;
            }
            known.at = now;
            return Some(std::mem::take(&mut known.more));
        }
        if named.len() >= ADDRESSES_MAX {
            named.retain(|_, known| now.duration_since(known.at) < INTERVAL);
        }
        if named.len() >= ADDRESSES_MAX {
            return None;
        }
        named.insert(address, LastLine { at: now, more: 0 });
        Some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_address_is_named_once_a_minute() {
        let refusals = RejectionLog::default();
        let address = |last| Some(IpAddr::from([10, 0, 0, last]));
        assert_eq!(refusals.should_log(address(1)), Some(0));
        assert_eq!((refusals.should_log(address(1)), refusals.should_log(address(1))), (None, None));
        assert_eq!(refusals.should_log(address(2)), Some(0));
        tokio::time::advance(INTERVAL).await;
        assert_eq!(refusals.should_log(address(1)), Some(2));
    }
}
