//! This process's memory usage.

/// Peak memory so far, in bytes; 0 if the OS does not report it.
pub(super) fn peak() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kilobytes = line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kilobytes.unwrap_or(0) * 1024
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #[test]
    fn what_is_used_is_seen() {
        let before = super::peak();
        let used = vec![1_u8; 300 << 20];
        assert!(super::peak() - before > 100 << 20, "{} bytes in use", used.len());
    }
}
