//! The whole `perdure` program, with a user's actors in it.

use std::{io::Write, process::ExitCode};

use crate::{
    LogOptions, Registry, StartDevOptions, StartError, Unregistered, chaos,
    cli::{self, Command},
    config_check, limits, logging,
    operator::operate_with,
    simulate, start, start_dev,
};

/// The allocator that [`main!`](crate::main) installs. It suits many small allocations on several threads.
pub use mimalloc::MiMalloc as Allocator;

/// Defines the `main` of a `perdure` program that also has these [`DurableActor`](crate::DurableActor) types.
#[macro_export]
macro_rules! main {
    ($($actor:ty),* $(,)?) => {
        #[global_allocator]
        static ALLOCATOR: $crate::program::Allocator = $crate::program::Allocator;

        fn main() -> ::std::process::ExitCode {
            let registry = Ok($crate::Registry::default());
            $crate::program::run(registry$(.and_then($crate::Registry::with_durable::<$actor>))*)
        }
    };
}

/// Runs the command line of this process, and returns its exit code. Every subcommand has the given archetypes.
pub fn run(archetypes: Result<Registry, Unregistered>) -> ExitCode {
    let result = archetypes.map_err(|error| StartError::Usage(error.to_string())).and_then(run_command);
    logging::finish();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("perdure: {error}");
            ExitCode::from(error.exit_code())
        }
    }
}

fn run_command(archetypes: Registry) -> Result<(), StartError> {
    match cli::parse(std::env::args_os())? {
        Command::Print(text) => {
            // A closed pipe (`perdure --help | head -1`) is not an error.
            let _ = std::io::stdout().write_all(text.as_bytes());
            Ok(())
        }
        Command::Operate(command) => operate_with(command, archetypes),
        Command::ConfigCheck(options) => config_check::run_with(&options, cli::wants_json(std::env::args_os())),
        Command::Simulate(options, logs) => {
            log(logs, logging::start_simulated)?;
            simulate::run_program(&options, cli::wants_json(std::env::args_os()), archetypes)
        }
        Command::Chaos(options, logs) => {
            log(logs, logging::start)?;
            chaos::run(&options)
        }
        Command::Start(options) => {
            limits::raise_open_files();
            start::run(&options, cli::frontends(std::env::args_os()), archetypes)
        }
        Command::StartDev(options) => {
            log(Some(options.log), logging::start)?;
            limits::raise_open_files();
            start_dev::run(&options, None, cli::dev_ports(std::env::args_os()), archetypes)
        }
        Command::SkipTime(options, time) => {
            log(Some(options.log), logging::start)?;
            limits::raise_open_files();
            let options = StartDevOptions { database: None, ..*options };
            start_dev::run(&options, Some(time), cli::dev_ports(std::env::args_os()), archetypes)
        }
    }
}

/// Starts logging with `options`, or disables it if there are none.
fn log(options: Option<LogOptions>, start: fn(LogOptions) -> Result<(), StartError>) -> Result<(), StartError> {
    options.map_or(Ok(()), start)?;
    logging::never();
    Ok(())
}
