//! Which store lists are written to and read from, where there are two.

use super::{Setting, SettingType};
use crate::settings;

settings! {
    /// Knobs of two visibility stores at once. They have no effect where there is one.
    pub struct VisibilitySettings {
        /// Where rows of lists are written: `off`, to `visibilityStore`; `on`, to `secondaryVisibilityStore`; `dual`, to both.
        writes: VisibilityWriteMode = VisibilityWriteMode::First, "system.secondaryVisibilityWritingMode" (Global, Any);
        /// Whether lists are read from `secondaryVisibilityStore`.
        read_second: bool = false, "system.enableReadFromSecondaryVisibility" (Namespace, Any);
    }
}

/// Which of two visibility stores are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VisibilityWriteMode {
    /// The first.
    First,
    /// The second.
    Second,
    /// Both.
    Both,
}

impl VisibilityWriteMode {
    const ALL: [Self; 3] = [Self::First, Self::Second, Self::Both];

    /// As a configuration says it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::First => "off",
            Self::Second => "on",
            Self::Both => "dual",
        }
    }

    /// What a name means, in any case.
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
