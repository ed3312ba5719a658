//! A controller, from its settings to its clean end.
//!
//! ```text
//!   Core::open          keys, listeners, Postgres, State, consensus
//!   Services::assemble  what the API, agents and peers talk to
//!   Serving::start      listeners and background tasks
//!   Serving::stop       hands over leadership, closes listeners, flushes Postgres
//! ```

mod background;
mod core;
mod exposure;
mod internal;
mod leader_tasks;
mod operator_token;
mod services;
mod serving;

use anyhow::Context as _;
use rempart_daemon::{signals, systemd};

use self::core::{Core, OpenedCore};
use self::services::Services;
use self::serving::RunningController;
use crate::config::RunArgs;

/// Runs a controller until SIGTERM or SIGINT, or until it cannot go on. Its backups include `explicit_settings`.
///
/// # Errors
/// The failure that prevented startup or stopped the controller.
pub async fn run(settings: RunArgs, explicit_settings: toml::Table) -> anyhow::Result<()> {
    // Installed first, so that a SIGTERM during startup is handled too.
    let shutdown = signals::listen().context("installing signal handlers")?;
    let Some(OpenedCore { core, authenticator, listeners }) = Core::open(&settings, &shutdown).await? else {
        tracing::info!("shutdown requested during startup");
        return Ok(());
    };
    let services = Services::assemble(&settings, &core, authenticator)?;
    let mut serving = RunningController::start(&settings, explicit_settings, core, services, listeners)?;
    systemd::notify(systemd::NotifyState::Ready);
    let ended = serving.ended(&shutdown).await;
    tracing::info!("stopping");
    serving.stop().await;
    ended
}
