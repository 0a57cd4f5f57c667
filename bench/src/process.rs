//! CPU time and memory of processes, from `/proc`.

use std::{fs, io, time::Duration};

/// Linux reports process times to user space in hundredths of a second on every architecture.
const TICKS_PER_SECOND: u64 = 100;

/// A process's resource usage so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// User and system time of all threads, exited ones included, and of child processes. Resolution: 10 ms.
    pub cpu: Duration,
    /// Resident memory in KiB.
    pub resident_kib: u64,
}

/// Usage of process `pid`. A database has a process per connection, so children's CPU time is included. Their memory is
/// shared and is not.
///
/// # Errors
/// If the process or Linux's `/proc` does not exist.
pub fn usage(pid: u32) -> io::Result<Usage> {
    let mut usage = own_usage(pid)?;
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    // A child that exits now is counted in its parent's time on the next read.
    let living = children.split_whitespace().filter_map(|child| own_usage(child.parse().ok()?).ok());
    usage.cpu += living.map(|child| child.cpu).sum::<Duration>();
    Ok(usage)
}

/// Total usage of several processes.
///
/// # Errors
/// See [`usage`].
pub fn usage_of_all(pids: &[u32]) -> io::Result<Usage> {
    pids.iter().try_fold(Usage::default(), |sum, pid| {
        let Usage { cpu, resident_kib } = usage(*pid)?;
        Ok(Usage { cpu: sum.cpu + cpu, resident_kib: sum.resident_kib + resident_kib })
    })
}

/// Usage excluding running children.
fn own_usage(pid: u32) -> io::Result<Usage> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    parse(&stat, &status).ok_or_else(|| io::Error::other(format!("/proc/{pid}/stat is not understood")))
}

fn parse(stat: &str, status: &str) -> Option<Usage> {
    // The command name may contain spaces and parentheses, so count fields from the last `)`.
    let after_name = &stat[stat.rfind(')')? + 1..];
    let fields: Vec<&str> = after_name.split_whitespace().collect();
    // User and system time of the process and its exited children.
    let ticks = fields.get(11..15)?.iter().map(|field| field.parse::<u64>()).sum::<Result<u64, _>>().ok()?;
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let resident_kib = resident.trim().trim_end_matches("kB").trim().parse().ok()?;
    let cpu = Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND);
    Some(Usage { cpu, resident_kib })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_name_with_brackets_does_not_shift_the_fields() {
        let stat = "42 (a ) (b)) S 1 42 42 0 -1 4194304 1 2 3 4 150 50 0 0 20 0 1 0 1 1 1";
        let usage = parse(stat, "Name:\tx\nVmRSS:\t   2048 kB\n").unwrap();
        assert_eq!(usage, Usage { cpu: Duration::from_secs(2), resident_kib: 2048 });
    }

    #[test]
    fn this_process_has_memory() {
        assert!(usage(std::process::id()).unwrap().resident_kib > 0);
    }
}
