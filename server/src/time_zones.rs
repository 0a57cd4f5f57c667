//! Loads the system's time zone rules if they are newer than the built-in ones.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use perdure_kernel::time_zones::ZoneRules;
use tracing::{info, warn};

/// The standard Unix variable for a directory of compiled time zones. If set, it is used regardless of its age.
const TZDIR: &str = "TZDIR";

/// The system's time zone directory.
const SYSTEM: &str = "/usr/share/zoneinfo";

/// The release of the built-in tz database. A test in `tests/architecture` compares it with the crate that provides it.
const BUILT_IN: &str = "2026e";

/// The largest file that can be a zone, in bytes.
const ZONE_MAX: u64 = 256 * 1024;

/// The maximum directory depth. `America/Argentina/Ushuaia` is at depth two.
const DEPTH_MAX: u32 = 3;

/// Installs the rules of `TZDIR`, or the system's if they are newer.
pub(crate) fn load() {
    let named = std::env::var_os(TZDIR).filter(|folder| !folder.is_empty()).map(PathBuf::from);
    let (folder, release) = match named {
        Some(folder) => (folder, None),
        None => match release(Path::new(SYSTEM)).filter(|release| release.as_str() > BUILT_IN) {
            Some(release) => (SYSTEM.into(), Some(release)),
            None => return,
        },
    };
    let mut rules = ZoneRules::default();
    if let Err(error) = read(&folder, "", DEPTH_MAX, &mut rules) {
        warn!(folder = %folder.display(), %error, "time zones cannot be read; using the built-in ones");
        return;
    }
    let zones = rules.len();
    if rules.is_empty() {
        warn!(folder = %folder.display(), "there are no time zones here; using the built-in ones");
    } else if rules.install() {
        info!(folder = %folder.display(), zones, release, "using the system's time zone rules");
    }
}

/// The release of a directory's rules, such as `2026b`. Releases sort chronologically.
fn release(folder: &Path) -> Option<String> {
    let text = fs::read_to_string(folder.join("tzdata.zi")).ok()?;
    text.lines().next()?.strip_prefix("# version ").map(|release| release.trim().to_owned())
}

fn read(folder: &Path, prefix: &str, depth: u32, rules: &mut ZoneRules) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        // The same zones again, with and without leap seconds.
        if prefix.is_empty() && ["posix", "right"].contains(&name.as_str()) {
            continue;
        }
        let (path, name) = (entry.path(), format!("{prefix}{name}"));
        // Follow symlinks: they are aliases of zones.
        let kind = fs::metadata(&path)?;
        if kind.is_dir() && depth > 0 {
            read(&path, &format!("{name}/"), depth - 1, rules)?;
        } else if kind.is_file() && kind.len() <= ZONE_MAX {
            rules.add(&name, fs::read(&path)?);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_release_of_a_folder_is_read() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(release(folder.path()), None);
        fs::write(folder.path().join("tzdata.zi"), "# version 2027a\n# and more\n").unwrap();
        assert_eq!(release(folder.path()).as_deref(), Some("2027a"));
        assert!("2027a" > BUILT_IN && "2025b" < BUILT_IN);
    }
}
