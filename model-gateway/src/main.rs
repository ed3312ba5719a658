//! Serves one language model through an OpenAI-compatible API.
//!
//! ```text
//!   client ──> routes: keys, accounts, request ──> relay ──> engine ── unix socket ──> llama-server
//!     ^                        ^ tokens              │
//!     └──────── answer <───────┴─────────────────────┘
//! ```
//!
//! `responses` translates the Responses API to and from a chat completion, so both have the same checks, limits and counts.
//!
//! Invariants: no prompt, answer or key is logged or stored; the engine has no network, and receives only listed fields; every token
//! that the engine reports is counted, whether or not the client stays to read it.
//!
//! Deliberately absent: several tenants on one engine, because one flaw in it would expose the prompts of all.

mod accounts;
mod answer;
mod engine;
mod error;
mod gateway;
mod keys;
mod managed;
mod ordered_json;
mod relay;
mod request;
mod responses;
mod routes;
mod settings;

use std::fs::{DirBuilder, File};
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Parser as _;
use rempart_daemon::http::{ListenerLimits, TowerToHyperService};
use rustix::process::{Resource, Rlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::sync::watch;

use gateway::Gateway;
use keys::Keys;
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
    let directory = &settings.state_dir;
    let _lock = lock(directory).with_context(|| format!("cannot use --state-dir {}", directory.display()))?;
    let (stop, stopped) = watch::channel(false);
    tokio::spawn(async move {
        shutdown.to_end().await;
        stop.send_replace(true);
    });
    let (Some(name), Some(key_file)) = (&settings.name, &settings.keys) else {
        return managed::run(&settings, stopped).await;
    };
    let keys = Keys::default();
    let following =
        keys.follow_file(key_file).with_context(|| format!("cannot read --keys {}", key_file.display()))?;
    let gateway =
        Gateway::open(name, settings.engine.clone(), settings.limits, directory, keys.clone()).await?;
    let service = TowerToHyperService::new(routes::router(gateway.clone()));
    let listener = TcpListener::from_std(listen(settings.listen)?)?;
    let serve = async {
        tokio::select! {
            served = rempart_daemon::http::serve(listener, ListenerLimits::new("gateway"), service, stopped) => served,
            never = following => match never {},
        }
    };
    Ok(gateway.run_during(Box::pin(serve)).await?)
}

fn listen(address: SocketAddr) -> anyhow::Result<std::net::TcpListener> {
    let listener =
        std::net::TcpListener::bind(address).with_context(|| format!("cannot listen on {address}"))?;
    listener.set_nonblocking(true)?;
    tracing::info!(address = %listener.local_addr()?, "listening");
    Ok(listener)
}

/// Creates the state directory, and reserves it for as long as the returned file is open.
fn lock(directory: &Path) -> anyhow::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let file = File::open(directory)?;
    file.try_lock().context("another gateway uses it; give each its own directory")?;
    Ok(file)
}
