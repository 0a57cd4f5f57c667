//! Errors and warnings of dynamic configuration, worded for operators.

use std::fmt;

use crate::problem::Position;

/// Why a dynamic configuration is rejected. Each error displays as one line with the location and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DynamicConfigError {
    /// The text is not YAML, or not of the form `key: [{value, constraints}]`.
    #[error("dynamic config: {at}{problem}")]
    Form {
        /// The location.
        at: Place,
        /// What is wrong.
        problem: String,
    },
    /// No release of Temporal has such a key.
    #[error("{at}unknown dynamic config key \"{key}\"{}", suggest(.suggestion))]
    UnknownKey {
        /// The location.
        at: Place,
        /// The key as written.
        key: String,
        /// The key that was probably meant.
        suggestion: Option<&'static str>,
    },
    /// The value has the wrong type or is out of range.
    #[error("{at}dynamic config key {key} takes {wanted}, not {given}")]
    Value {
        /// The location.
        at: Place,
        /// The key, in Temporal's spelling.
        key: &'static str,
        /// What the key takes.
        wanted: &'static str,
        /// What was given.
        given: String,
    },
    /// A constraint has an unknown name or a wrong value.
    #[error("{at}dynamic config key {key}: {problem}")]
    Constraint {
        /// The location.
        at: Place,
        /// The key, in Temporal's spelling.
        key: &'static str,
        /// What is wrong.
        problem: String,
    },
    /// The same key was given twice in different spellings.
    #[error("{at}dynamic config key {key} is given twice; put its entries into one list")]
    Twice {
        /// The location of the second occurrence.
        at: Place,
        /// The key, in Temporal's spelling.
        key: &'static str,
    },
    /// `--dynamic-config-value` was given something other than `KEY=VALUE` with a JSON value.
    #[error("invalid --dynamic-config-value {0}")]
    Flag(String),
}

impl DynamicConfigError {
    /// The error's position, if it comes from a file.
    pub fn place(&self) -> Option<Position> {
        match self {
            Self::Form { at, .. }
            | Self::UnknownKey { at, .. }
            | Self::Value { at, .. }
            | Self::Constraint { at, .. }
            | Self::Twice { at, .. } => at.0,
            Self::Flag(_) => None,
        }
    }

    /// The message without the location, for callers that report it separately.
    pub fn without_place(&self) -> String {
        without(self, self.place())
    }
}

impl Warning {
    /// The warning's position, if it comes from a file.
    pub fn place(&self) -> Option<Position> {
        match self {
            Self::NotServed { at, .. }
            | Self::UnknownKey { at, .. }
            | Self::Retired { at, .. }
            | Self::Fixed { at, .. }
            | Self::NeverApplies { at, .. } => at.0,
        }
    }

    /// The message without the location, for callers that report it separately.
    pub fn without_place(&self) -> String {
        without(self, self.place())
    }
}

fn without(text: &impl fmt::Display, place: Option<Position>) -> String {
    text.to_string().replacen(&Place(place).to_string(), "", 1)
}

/// A location in a file. Displays as `line 7: `, or as nothing for a value that is not from a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place(pub Option<Position>);

/// A warning about a configuration that is still accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// Temporal has the key, but this server ignores it.
    NotServed {
        /// The key, in Temporal's spelling.
        key: &'static str,
        /// The location.
        at: Place,
    },
    /// No release of Temporal has such a key.
    UnknownKey {
        /// The location.
        at: Place,
        /// The key as written.
        key: String,
        /// The key that was probably meant.
        suggestion: Option<&'static str>,
    },
    /// Temporal has removed the key.
    Retired {
        /// The key, in Temporal's spelling.
        key: &'static str,
        /// The location.
        at: Place,
        /// Last release that had it.
        last_release: &'static str,
    },
    /// The key has a fixed value in this server, and a different one was given.
    Fixed {
        /// The key, in Temporal's spelling.
        key: &'static str,
        /// The location.
        at: Place,
        /// The fixed value.
        fixed: String,
    },
    /// No lookup can match the entry's constraints.
    NeverApplies {
        /// The key, in Temporal's spelling.
        key: &'static str,
        /// The location.
        at: Place,
        /// Why.
        problem: String,
    },
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(Position { line, .. }) => write!(f, "line {line}: "),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotServed { key, .. } => {
                write!(f, "dynamic config key {key} has no effect: {}", crate::unserved_keys::reason(key))
            }
            Self::UnknownKey { at, key, suggestion } => {
                write!(f, "{at}unknown dynamic config key \"{key}\" has no effect{}", suggest(suggestion))
            }
            Self::Retired { key, last_release, .. } => {
                write!(
                    f,
                    "dynamic config key {key} has no effect: Temporal {last_release} was the last release with it"
                )
            }
            Self::Fixed { key, fixed, .. } => {
                write!(f, "dynamic config key {key} has no effect: this server always behaves as if it were {fixed}")
            }
            Self::NeverApplies { key, at, problem } => {
                write!(f, "{at}an entry of dynamic config key {key} never applies: {problem}")
            }
        }
    }
}

fn suggest(suggestion: &Option<&'static str>) -> String {
    match suggestion {
        Some(key) => format!("; did you mean {key}?"),
        None => "; see Temporal's dynamic configuration reference for the valid keys".to_owned(),
    }
}
