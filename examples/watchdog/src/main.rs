//! The `perdure` program, with a watchdog in it.

#[cfg(test)]
mod tests;
mod watchdog;

perdure_server::main!(watchdog::Watchdog);
