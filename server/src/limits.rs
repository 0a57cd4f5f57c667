//! Resource limits of the process.

use rustix::process::{Resource, getrlimit, setrlimit};

/// Raises the soft limit on open files to the hard limit. Each connection needs a descriptor, and the usual limit of
/// 1,024 exists for programs that use `select`.
pub fn raise_open_files() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // If this fails, the server serves fewer clients and logs when it runs out of descriptors.
    let _ = setrlimit(Resource::Nofile, limit);
}

/// The limit on open files; `None` if unlimited.
pub(crate) fn open_files_max() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_becomes_the_hard_one() {
        let before = getrlimit(Resource::Nofile);
        let low = rustix::process::Rlimit { current: Some(256), ..before };
        setrlimit(Resource::Nofile, low).unwrap_or_else(|error| panic!("{error}"));
        raise_open_files();
        assert_eq!(getrlimit(Resource::Nofile).current, before.maximum);
    }
}
