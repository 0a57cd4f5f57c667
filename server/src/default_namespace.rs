//! The namespace that the variables of Temporal's `auto-setup` image ask for.

use std::time::Duration;

use perdure_config::{Environment, parse_duration};

use crate::{StartError, start_flags::is_true};

const NAME: &str = "DEFAULT_NAMESPACE";
const RETENTION: &str = "DEFAULT_NAMESPACE_RETENTION";
const SKIP: &str = "SKIP_DEFAULT_NAMESPACE_CREATION";

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Returns the namespace's name and retention, or `None` if no variable asks for one.
pub(crate) fn asked(environment: Environment<'_>) -> Result<Option<(String, Duration)>, StartError> {
    let [name, retention, skip] = [NAME, RETENTION, SKIP].map(|name| environment(name).filter(|it| !it.is_empty()));
    if skip.as_deref().map_or(name.is_none() && retention.is_none(), is_true) {
        return Ok(None);
    }
    let retention = match retention {
        None => DAY,
        // Older images took a number of days.
        Some(text) => {
            text.parse().map(|days: u16| DAY * days.into()).or_else(|_| parse_duration(&text)).map_err(|_| {
                StartError::Usage(format!("{RETENTION} takes a duration such as 72h or 3d, not {text:?}"))
            })?
        }
    };
    Ok(Some((name.unwrap_or_else(|| "default".to_owned()), retention)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_name_it() {
        let made = |name: &str, days: u32| Ok(Some((name.to_owned(), DAY * days)));
        for (variables, expected) in [
            (&[][..], Ok(None)),
            (&[(NAME, "orders")], made("orders", 1)),
            (&[(NAME, "orders"), (SKIP, "true")], Ok(None)),
            (&[(SKIP, "false")], made("default", 1)),
            (&[(RETENTION, "72h")], made("default", 3)),
            (&[(RETENTION, "3d")], made("default", 3)),
            (&[(RETENTION, "3")], made("default", 3)),
            (&[(RETENTION, "long")], Err(format!("{RETENTION} takes a duration such as 72h or 3d, not \"long\""))),
        ] {
            let environment = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
            assert_eq!(asked(&environment).map_err(|error| error.to_string()), expected, "{variables:?}");
        }
    }
}
