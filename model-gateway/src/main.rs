//! Serves one language model through an OpenAI-compatible API.
//!
//! ```text
//!   client ──> routes: keys, accounts, request ──> relay ──> engine ── unix socket ──> llama-server
//!     ^                        ^ tokens              │
//!     └──────── answer <───────┴─────────────────────┘
//! ```
//!
//! Invariants: no prompt, answer or key is logged or stored; the engine has no network, and receives only listed fields; every token
//! that the engine reports is counted, whether or not the client stays to read it.
//!
//! Deliberately absent: several tenants on one engine, because one flaw in it would expose the prompts of all.

mod accounts;
mod answer;
mod engine;
mod error;
mod keys;
mod relay;
mod request;
mod routes;
mod settings;

use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context as _;
use clap::Parser as _;
use rempart_daemon::http::{ListenerLimits, TowerToHyperService};
use rustix::process::{Resource, Rlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::sync::watch;

use accounts::Accounts;
use engine::Engine;
use keys::KeyFile;
use relay::Gateway;
use settings::Settings;

// One thread is enough to pass tokens on, and leaves the other cores to the engine.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let settings = Settings::parse();
    rempart_daemon::log::init(&settings.log, "info");
    match run(settings).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("rempart-model-gateway: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(settings: Settings) -> anyhow::Result<()> {
    let shutdown = rempart_daemon::signals::listen()?;
    rempart_daemon::files::raise_limit();
    // A core dump of this process or of the engine would contain prompts.
    setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?;
    let (directory, model) = (&settings.state_dir, &settings.engine.model);
    File::open(model).with_context(|| format!("cannot read --model {}", model.display()))?;
    let _lock = lock(directory).with_context(|| format!("cannot use --state-dir {}", directory.display()))?;
    let usage = directory.join("usage.json");
    let gateway = Arc::new(Gateway {
        keys: KeyFile::open(&settings.keys)
            .with_context(|| format!("cannot read --keys {}", settings.keys.display()))?,
        accounts: Accounts::open(&usage, settings.limits).with_context(|| {
            format!("cannot read {}; repair it, or remove it to count from zero", usage.display())
        })?,
        engine: Engine::new(settings.engine.clone(), directory)
            .context("cannot create the engine's socket in --state-dir")?,
        settings,
    });
    gateway.accounts.check_writable().await.with_context(|| format!("cannot write {}", usage.display()))?;
    let address = gateway.settings.listen;
    let listener = TcpListener::bind(address).await.with_context(|| format!("cannot listen on {address}"))?;
    tracing::info!(address = %listener.local_addr()?, "listening");

    let (stop, stopped) = watch::channel(false);
    tokio::spawn(async move {
        shutdown.to_end().await;
        stop.send_replace(true);
    });
    let service = TowerToHyperService::new(routes::router(gateway.clone()));
    let serve = async {
        tokio::select! {
            served = rempart_daemon::http::serve(listener, ListenerLimits::new("gateway"), service, stopped) => served,
            never = gateway.engine.supervise() => match never {},
            never = gateway.keys.follow() => match never {},
        }
    };
    Ok(gateway.accounts.saving_during(serve).await?)
}

/// Creates the state directory, and reserves it for as long as the returned file is open.
fn lock(directory: &Path) -> anyhow::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let file = File::open(directory)?;
    file.try_lock().context("another gateway uses it; give each its own directory")?;
    Ok(file)
}
