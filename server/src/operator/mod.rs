//! Operator commands that the `temporal` CLI does not have: `perdure db`, `visibility`, `describe`, `actor`, `tls` and
//! `auth`.

pub(crate) mod actor;
mod backup;
mod check;
mod client;
pub(crate) mod credentials;
mod database;
mod describe;
pub(crate) mod explain;
mod facts;
pub(crate) mod flags;
mod migrate;
pub(crate) mod rebuild;
pub(crate) mod tls;

use std::sync::Arc;

pub(crate) use database::DatabaseTarget;
pub use flags::Operate;

use crate::{Registry, StartError};

/// Runs an operator command.
///
/// # Errors
///
/// The command fails, or a check finds a problem.
pub fn operate(command: Operate) -> Result<(), StartError> {
    operate_with(command, Registry::default())
}

/// Like [`operate`], for a program that has archetypes of its own.
pub(crate) fn operate_with(command: Operate, archetypes: Registry) -> Result<(), StartError> {
    let archetypes = Arc::new(archetypes);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| StartError::Failed(format!("the runtime cannot be started: {error}")))?;
    runtime.block_on(async {
        match command {
            Operate::Check(options) => check::check(options, &archetypes).await,
            Operate::Migrate(options) => migrate::migrate(&options).await,
            Operate::Backup(options) => backup::backup(&options).await,
            Operate::Rebuild(options) => rebuild::rebuild(&options, archetypes).await,
            Operate::Actor(options) => actor::run(options).await,
            Operate::Describe(options) => describe::describe(options).await,
            Operate::TlsInit(options) => tls::init(&options),
            Operate::TlsCheck(options) => tls::check(&options).await,
            Operate::Explain(options) => explain::explain(&options).await,
        }
    })
}

/// Writes a line to stdout. A closed pipe (`perdure describe node | head -1`) is not an error.
fn print(text: &str) {
    use std::io::Write;
    let _ = writeln!(std::io::stdout(), "{}", crate::terminal::printable(text, &['\n']));
}
