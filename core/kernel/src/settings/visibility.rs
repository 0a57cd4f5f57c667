//! Dual visibility: which of two stores are written, and which is read.

use super::{Setting, SettingType};
use crate::settings;

settings! {
    /// Settings of dual visibility. They have no effect with a single visibility store.
    pub struct VisibilitySettings {
        /// Where visibility records are written: `off` is `visibilityStore`, `on` is `secondaryVisibilityStore`, `dual`
        /// is both.
        writes: VisibilityWriteMode = VisibilityWriteMode::First, "system.secondaryVisibilityWritingMode" (Global, Any);
        /// Whether visibility queries read from `secondaryVisibilityStore`.
        read_second: bool = false, "system.enableReadFromSecondaryVisibility" (Namespace, Any);
    }
}

/// Which of two visibility stores are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VisibilityWriteMode {
    /// The primary store.
    First,
    /// The secondary store.
    Second,
    /// Both.
    Both,
}

impl VisibilityWriteMode {
    const ALL: [Self; 3] = [Self::First, Self::Second, Self::Both];

    /// The mode's name in the configuration.
    pub const fn name(self) -> &'static str {
        match self {
            Self::First => "off",
            Self::Second => "on",
            Self::Both => "dual",
        }
    }

    /// Parses a mode's name, ignoring case.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|writes| writes.name().eq_ignore_ascii_case(name))
    }
}

impl SettingType for VisibilityWriteMode {
    fn of(setting: &Setting) -> Option<Self> {
        if let Setting::VisibilityWriteMode(writes) = setting { Some(*writes) } else { None }
    }

    fn into_setting(self) -> Setting {
        Setting::VisibilityWriteMode(self)
    }
}
