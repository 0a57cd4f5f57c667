//! The `perdure` command.

use std::{io::Write, process::ExitCode};

use perdure_server::{
    LogOptions, StartError, chaos,
    cli::{self, Command},
    config_check, limits, logging,
    operator::operate,
    simulate, start_dev_on, start_skipping, start_with,
};

/// mimalloc suits many small allocations on several threads.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let result = run();
    logging::finish();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("perdure: {error}");
            ExitCode::from(error.exit_code())
        }
    }
}

fn run() -> Result<(), StartError> {
    match cli::parse(std::env::args_os())? {
        Command::Print(text) => {
            // A closed pipe (`perdure --help | head -1`) is not an error.
            let _ = std::io::stdout().write_all(text.as_bytes());
            Ok(())
        }
        Command::Operate(command) => operate(command),
        Command::ConfigCheck(options) => config_check::run_with(&options, cli::wants_json(std::env::args_os())),
        Command::Simulate(options, logs) => {
            log(logs, logging::start_simulated)?;
            simulate::run_with(&options, cli::wants_json(std::env::args_os()))
        }
        Command::Chaos(options, logs) => {
            log(logs, logging::start)?;
            chaos::run(&options)
        }
        Command::Start(options) => {
            limits::raise_open_files();
            start_with(&options, cli::frontends(std::env::args_os()))
        }
        Command::StartDev(options) => {
            log(Some(options.log), logging::start)?;
            limits::raise_open_files();
            start_dev_on(*options, cli::dev_ports(std::env::args_os()))
        }
        Command::SkipTime(options, time) => {
            log(Some(options.log), logging::start)?;
            limits::raise_open_files();
            start_skipping(*options, time, cli::dev_ports(std::env::args_os()))
        }
    }
}

/// Starts logging with `options`, or disables it if there are none.
fn log(options: Option<LogOptions>, start: fn(LogOptions) -> Result<(), StartError>) -> Result<(), StartError> {
    options.map_or(Ok(()), start)?;
    logging::never();
    Ok(())
}
