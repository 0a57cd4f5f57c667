//! Reading configuration files.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// The largest file that is read, in bytes.
const SIZE_MAX: u64 = 16 * 1024 * 1024;

/// The text of a configuration file.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    text(File::open(path)?)
}

/// Reads and decodes a configuration from any reader.
pub(crate) fn text(source: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    source.take(SIZE_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > SIZE_MAX {
        return Err(io::Error::other(format!("it is larger than {SIZE_MAX} bytes")));
    }
    perdure_config::decode(bytes).map_err(io::Error::other)
}
