//! The password of a connection.

use std::process::Stdio;

use tokio::{process::Command, time::timeout};

use super::{ServerOpenError, ServerPassword};

impl ServerPassword {
    /// Returns the password for a new connection.
    pub(crate) async fn read(&self) -> Result<Option<String>, ServerOpenError> {
        let (command, args, limit) = match self {
            Self::None => return Ok(None),
            Self::Text(text) => return Ok(Some(text.clone())),
            Self::Command { command, args, timeout } => (command, args, *timeout),
        };
        let refuse = |reason: String| ServerOpenError::Password { command: command.clone(), reason };
        let run = Command::new(command).args(args).stdin(Stdio::null()).kill_on_drop(true).output();
        let output = timeout(limit, run).await.map_err(|_| refuse(format!("it took longer than {limit:?}")))?;
        let output = output.map_err(|error| refuse(error.to_string()))?;
        if !output.status.success() {
            return Err(refuse(output.status.to_string()));
        }
        let text = String::from_utf8(output.stdout).map_err(|_| refuse("its output is not UTF-8".to_owned()))?;
        Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()))
    }
}
