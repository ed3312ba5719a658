//! Keeps a token of the first operator in a file, for root's CLI on this server. It is an emergency token, so root needs no
//! second factor.
//!
//! The packaged service has that file in memory. A token in the CLI's configuration would be readable on a stolen disk.

use std::time::Duration;

use anyhow::Context as _;
use rempart_mutual_tls::file::write_secret;

use super::background::BackgroundTasks;
use crate::config::RunArgs;
use crate::pki::ClusterDir;

/// A command reads the token only once, and an import can take days.
const LIFETIME: Duration = Duration::from_secs(7 * 24 * 3600);
/// Short, so that a step of the clock does not lock root out for long.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(60);

/// Writes the file, if the settings name one, and renews it.
pub(super) fn spawn(
    background: &mut BackgroundTasks,
    settings: &RunArgs,
    dir: &ClusterDir,
) -> anyhow::Result<()> {
    let Some(path) = settings.operator_token_file.clone() else { return Ok(()) };
    let Some(operator) = settings.operators.first().cloned() else { return Ok(()) };
    let issuer = dir.issuer()?;
    let renew = move || {
        let token = issuer.issue_emergency(&operator, LIFETIME)?;
        write_secret(&path, token.as_bytes()).context("writing the file of the setting operator-token-file")
    };
    renew()?;
    background.spawn("operator token", async move {
        loop {
            tokio::time::sleep(RENEWAL_INTERVAL).await;
            if let Err(error) = renew() {
                tracing::warn!(error = format!("{error:#}"), "failed to renew the operator's token");
            }
        }
    });
    Ok(())
}
