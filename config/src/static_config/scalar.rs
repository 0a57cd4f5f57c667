//! Scalar types, parsed as Temporal's YAML parser does.

use std::{net::IpAddr, time::Duration};

use perdure_kernel::go_duration;

use crate::{keys::nearest, node::ScalarType};

/// A scalar value.
pub(crate) trait YamlScalar: Sized + Default {
    /// What the key takes, as in "takes true or false".
    fn takes() -> String;

    /// Reads the value; the error says what the key takes.
    fn parse(kind: ScalarType, text: &str) -> Result<Self, String>;
}

/// An enumeration of keywords.
pub(crate) trait Keywords: Sized + Copy + 'static {
    /// The words and what they mean.
    const WORDS: &'static [(&'static str, Self)];
    /// Aliases that are accepted but not suggested.
    const ODD: &'static [(&'static str, Self)];
    /// Whether matching is case-insensitive.
    const ANY_CASE: bool;
}

impl YamlScalar for bool {
    fn takes() -> String {
        "true or false".to_owned()
    }

    fn parse(kind: ScalarType, text: &str) -> Result<Self, String> {
        match kind {
            ScalarType::Bool(value) => Ok(value),
            // YAML 1.1's other booleans, which Temporal's parser still accepts.
            ScalarType::Text => match text {
                "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Ok(true),
                "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => Ok(false),
                "true" | "false" => Err("true or false without quotes".to_owned()),
                _ => Err(Self::takes()),
            },
            ScalarType::Int(_) | ScalarType::Float(_) => Err(Self::takes()),
        }
    }
}

impl YamlScalar for String {
    fn takes() -> String {
        "text".to_owned()
    }

    /// Numbers and booleans are accepted as their source text.
    fn parse(_kind: ScalarType, text: &str) -> Result<Self, String> {
        Ok(text.to_owned())
    }
}

impl YamlScalar for f64 {
    fn takes() -> String {
        "a number".to_owned()
    }

    fn parse(kind: ScalarType, text: &str) -> Result<Self, String> {
        match kind {
            ScalarType::Int(value) => Ok(value as f64),
            ScalarType::Float(value) => Ok(value),
            ScalarType::Text if text.parse::<f64>().is_ok() => Err("a number without quotes".to_owned()),
            ScalarType::Text | ScalarType::Bool(_) => Err(Self::takes()),
        }
    }
}

/// Whole numbers of a type's range.
macro_rules! whole {
    ($($kind:ty: $takes:literal;)*) => {$(
        impl YamlScalar for $kind {
            fn takes() -> String {
                $takes.to_owned()
            }

            fn parse(kind: ScalarType, text: &str) -> Result<Self, String> {
                whole(kind, text, $takes)?.try_into().map_err(|_| $takes.to_owned())
            }
        }
    )*};
}

whole! {
    u16: "a port from 0 to 65535";
    u32: "a whole number from 0 to 4294967295";
    i64: "a whole number";
}

fn whole(kind: ScalarType, text: &str, takes: &str) -> Result<i64, String> {
    let digits = text.trim_start_matches(['-', '+']);
    match kind {
        // Temporal's parser reads 010 as octal 8.
        ScalarType::Int(_) | ScalarType::Float(_)
            if digits.len() > 1 && digits.starts_with('0') && digits.bytes().all(|b| b.is_ascii_digit()) =>
        {
            Err(format!("{takes} that does not begin with 0"))
        }
        ScalarType::Int(value) => Ok(value),
        ScalarType::Text if text.parse::<i64>().is_ok() => Err(format!("{takes} without quotes")),
        ScalarType::Text | ScalarType::Bool(_) | ScalarType::Float(_) => Err(takes.to_owned()),
    }
}

impl YamlScalar for Duration {
    fn takes() -> String {
        "a duration such as 10s, 1m30s or 24h".to_owned()
    }

    /// Parses Go's notation, which has no days and requires a unit.
    fn parse(kind: ScalarType, text: &str) -> Result<Self, String> {
        match kind {
            ScalarType::Int(_) => Err(format!("a duration with a unit, such as {text}s")),
            ScalarType::Text => match go_duration::parse(text).map(u64::try_from) {
                Some(Ok(nanos)) => Ok(Self::from_nanos(nanos)),
                Some(Err(_)) => Err("a duration of 0 or more".to_owned()),
                None if text.ends_with('d') => Err(format!("{}, without days", Self::takes())),
                None => Err(Self::takes()),
            },
            ScalarType::Bool(_) | ScalarType::Float(_) => Err(Self::takes()),
        }
    }
}

/// An empty string is `None`.
impl YamlScalar for Option<IpAddr> {
    fn takes() -> String {
        "an IP address such as 127.0.0.1".to_owned()
    }

    fn parse(_kind: ScalarType, text: &str) -> Result<Self, String> {
        match text {
            "" => Ok(None),
            _ => text.parse().map(Some).map_err(|_| Self::takes()),
        }
    }
}

/// An empty string is `None`.
impl<C: Keywords> YamlScalar for Option<C> {
    fn takes() -> String {
        let words: Vec<&str> = C::WORDS.iter().map(|(word, _)| *word).collect();
        match words.split_last() {
            Some((last, [])) => (*last).to_owned(),
            Some((last, others)) => format!("{} or {last}", others.join(", ")),
            None => "nothing".to_owned(),
        }
    }

    fn parse(_kind: ScalarType, text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(None);
        }
        let fits = |word: &str| word == text || (C::ANY_CASE && word.eq_ignore_ascii_case(text));
        if let Some((_, choice)) = C::WORDS.iter().chain(C::ODD).find(|(word, _)| fits(word)) {
            return Ok(Some(*choice));
        }
        let words: Vec<&str> = C::WORDS.iter().map(|(word, _)| *word).collect();
        Err(match nearest(text, &words) {
            Some(word) => format!("{} (did you mean {word}?)", Self::takes()),
            None => Self::takes(),
        })
    }
}

/// Declares an enumeration of keywords.
macro_rules! choice {
    (
        $(#[$meta:meta])*
        pub enum $name:ident, any case: $any:literal {
            $($(#[$doc:meta])* $variant:ident = $word:literal,)*
        }
        $(odd { $($odd:literal = $meant:ident,)* })?
    ) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $($(#[$doc])* $variant,)*
        }

        impl $crate::static_config::scalar::Keywords for $name {
            const WORDS: &'static [(&'static str, Self)] = &[$(($word, Self::$variant)),*];
            const ODD: &'static [(&'static str, Self)] = &[$($(($odd, Self::$meant)),*)?];
            const ANY_CASE: bool = $any;
        }
    };
}

pub(crate) use choice;
