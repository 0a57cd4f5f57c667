//! A separate clock for each node. Linux has one wall clock for all processes, so nodes run under libfaketime, which
//! adds an offset from a file. The monotonic clock is unaffected, as it is when a real clock is set.

use std::{
    env::consts::ARCH,
    fs,
    path::{Path, PathBuf},
};

use super::plan::ClockSkew;

/// The multithreaded variant of the library, relative to a library directory.
const LIBRARY: &str = "faketime/libfaketimeMT.so.1";

/// The clocks of a cluster's nodes.
pub(super) struct Clocks {
    library: PathBuf,
    folder: PathBuf,
}

impl Clocks {
    /// Creates clocks without skew, whose offset files are in `folder`.
    ///
    /// # Errors
    ///
    /// The library is not installed, or a file cannot be written.
    pub(super) fn new(folder: PathBuf, nodes: u8) -> Result<Self, String> {
        let places = [&format!("/usr/lib/{ARCH}-linux-gnu"), "/usr/lib64", "/usr/lib", "/usr/local/lib"];
        let library = places.iter().map(|place| Path::new(place).join(LIBRARY)).find(|library| library.exists());
        let library = library.ok_or("set-clock needs libfaketime. On Debian: apt-get install libfaketime")?;
        let clocks = Self { library, folder };
        (1..=nodes).try_for_each(|node| clocks.set(node, ClockSkew::NONE))?;
        Ok(clocks)
    }

    /// The environment variables that make a process use a node's clock.
    pub(super) fn variables(&self, node: u8) -> [(&'static str, String); 4] {
        [
            ("LD_PRELOAD", self.library.display().to_string()),
            ("FAKETIME_TIMESTAMP_FILE", self.file(node).display().to_string()),
            ("FAKETIME_NO_CACHE", "1".to_owned()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ]
    }

    /// Sets the offset of a node's clock from the machine's.
    pub(super) fn set(&self, node: u8, shift: ClockSkew) -> Result<(), String> {
        let text = match shift {
            ClockSkew::Ahead(by) => format!("+{}\n", by.as_secs_f64()),
            ClockSkew::Behind(by) => format!("-{}\n", by.as_secs_f64()),
        };
        // Replace the file atomically: it may be read at any time.
        let (file, next) = (self.file(node), self.file(node).with_extension("next"));
        let written = fs::write(&next, text).and_then(|()| fs::rename(&next, &file));
        written.map_err(|error| format!("{}: {error}", file.display()))
    }

    fn file(&self, node: u8) -> PathBuf {
        self.folder.join(format!("node-{node}.clock"))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::{process::Command, time::Duration};

    use super::*;

    #[test]
    fn a_process_uses_the_clock_of_its_node() {
        const DAY: u64 = 86_400;
        let folder = tempfile::tempdir().unwrap();
        let clocks = Clocks::new(folder.path().to_owned(), 3).unwrap();
        clocks.set(1, ClockSkew::Behind(Duration::from_secs(DAY))).unwrap();
        clocks.set(3, ClockSkew::Ahead(Duration::from_secs(2 * DAY))).unwrap();
        let [behind, right, ahead] = [1, 2, 3].map(|node| {
            let reported = Command::new("date").arg("+%s").envs(clocks.variables(node)).output().unwrap();
            String::from_utf8(reported.stdout).unwrap().trim().parse::<u64>().unwrap()
        });
        assert_eq!(((right - behind) / DAY, (ahead - right) / DAY), (1, 2));
    }
}
