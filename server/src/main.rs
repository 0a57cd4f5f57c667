//! The `perdure` command.

perdure_server::main!();
