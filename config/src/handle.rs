//! The shared handle to the current dynamic configuration.

use std::{
    fmt,
    sync::{Arc, Mutex, PoisonError},
};

use arc_swap::{ArcSwap, Guard};

use crate::Settings;

/// The dynamic configuration in effect, shared by all clones. A read is a pointer load, so a caller may read on every
/// request. It may also cache derived values by [`Settings::version`], or subscribe with [`DynamicConfig::on_change`].
#[derive(Clone, Default)]
pub struct DynamicConfig(Arc<ConfigInner>);

#[derive(Default)]
struct ConfigInner {
    now: ArcSwap<Settings>,
    listeners: Mutex<Vec<ChangeListener>>,
}

type ChangeListener = Box<dyn Fn(&Settings) -> bool + Send>;

impl fmt::Debug for DynamicConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DynamicConfig").field(&self.settings()).finish()
    }
}

impl DynamicConfig {
    /// A handle to `settings`.
    pub fn new(settings: Settings) -> Self {
        Self(Arc::new(ConfigInner { now: ArcSwap::from_pointee(settings), listeners: Mutex::default() }))
    }

    /// The current settings. Hold the guard for one decision, not across an await.
    pub fn settings(&self) -> Guard<Arc<Settings>> {
        self.0.now.load()
    }

    /// Installs new settings and increments the version. Returns after all listeners were notified.
    pub fn replace(&self, settings: Settings) {
        self.0.now.rcu(|now| settings.clone().with_version(now.version() + 1));
        let mut listeners = self.0.listeners.lock().unwrap_or_else(PoisonError::into_inner);
        let now = self.settings();
        listeners.retain(|tell| tell(&now));
    }

    /// Calls `tell` with the new settings after each replacement, until it returns false. It must not block or replace
    /// the settings itself.
    pub fn on_change(&self, tell: impl Fn(&Settings) -> bool + Send + 'static) {
        self.0.listeners.lock().unwrap_or_else(PoisonError::into_inner).push(Box::new(tell));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn clones_see_the_replacement_and_a_new_version() {
        let config = DynamicConfig::default();
        let other = config.clone();
        let before = other.settings().version();
        config.replace(Settings::default());
        assert_eq!(other.settings().version(), before + 1);
    }

    #[test]
    fn listeners_are_notified_of_new_settings() {
        let (config, (sender, versions)) = (DynamicConfig::default(), mpsc::channel());
        config.on_change(move |settings| {
            let version = settings.version();
            sender.send(version).is_ok() && version < 2
        });
        for _ in 0..3 {
            config.replace(Settings::default());
        }
        assert_eq!(versions.try_iter().collect::<Vec<_>>(), [1, 2]);
    }
}
