//! Runs the engine, and restarts it when it ends or stalls.
//!
//! ```text
//!   loading ── the probe is answered ──> ready ── the engine ends ──> loading
//!      └── the engine ends or refuses the probe ──> failed, with the reason, until a later start succeeds
//! ```
//!
//! The engine quotes requests in its error output. The gateway therefore keeps only the output from before the first prompt.

use std::convert::Infallible;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::Signal;
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use super::{Engine, llama_cpp};
use crate::error::ApiError;

const PROBE_INTERVAL: Duration = Duration::from_millis(100);
const FIRST_RETRY: Duration = Duration::from_secs(1);
const SLOWEST_RETRY: Duration = Duration::from_secs(60);
/// The first errors name the cause; later ones only repeat that loading failed.
const KEPT_OUTPUT_BYTES: u64 = 1024;

#[derive(Debug, thiserror::Error)]
enum StartError {
    #[error("cannot run the engine through unshare(1): {0}")]
    Spawn(#[from] io::Error),
    #[error("{} ({status})", exit_cause(*status, output))]
    Exited { status: ExitStatus, output: String },
    #[error("{0}")]
    ProbeRefused(String),
    #[error("it stalled while it was loading the model")]
    Stalled,
}

fn exit_cause(status: ExitStatus, output: &str) -> &str {
    match status.signal().and_then(Signal::from_named_raw) {
        Some(Signal::ILL) => {
            "it uses an instruction that this CPU lacks; the operator must build the image from the source of llama.cpp, which supports every CPU"
        }
        Some(Signal::KILL) => {
            "it was killed, probably for lack of memory; add memory, or reduce the context or the parallel requests"
        }
        _ => output
            .trim()
            .lines()
            .next()
            .unwrap_or("it ended without a message; check the model's file and the available memory"),
    }
}

impl Engine {
    /// Keeps the engine running. Dropping the future kills it.
    pub(crate) async fn supervise(&self) -> Infallible {
        let mut delay = FIRST_RETRY;
        loop {
            let reason = match self.run().await {
                Ok(status) => {
                    tracing::warn!(%status, "the engine ended; restarting it");
                    delay = FIRST_RETRY;
                    ApiError::Loading
                }
                Err(error) => {
                    tracing::error!(%error, "the model could not be started; trying again in {} s", delay.as_secs());
                    ApiError::LoadFailed(error.to_string())
                }
            };
            self.readiness.send_modify(|readiness| *readiness = Err(reason));
            sleep(delay).await;
            delay = SLOWEST_RETRY.min(2 * delay);
        }
    }

    /// Runs the engine once, and returns how it ended if it was ready before.
    async fn run(&self) -> Result<ExitStatus, StartError> {
        let mut child = self.spawn()?;
        let pid = child.id().unwrap_or_default();
        let mut errors = child.stderr.take().ok_or(io::Error::from(io::ErrorKind::BrokenPipe))?;
        let (mut output, mut discarded) = (Vec::new(), tokio::io::sink());
        let early_exit = async {
            (&mut errors).take(KEPT_OUTPUT_BYTES).read_to_end(&mut output).await?;
            tokio::io::copy(&mut errors, &mut discarded).await?;
            child.wait().await
        };
        let probe_time = tokio::select! {
            status = early_exit => {
                return Err(StartError::Exited { status: status?, output: String::from_utf8_lossy(&output).into_owned() });
            }
            answered = self.wait_for_answer() => answered?,
            () = self.wait_for_stall(pid, None) => return Err(StartError::Stalled),
        };
        self.readiness.send_modify(|readiness| *readiness = Ok(()));
        tracing::info!(pid, "the model is ready");
        tokio::select! {
            copied = tokio::io::copy(&mut errors, &mut discarded) => drop(copied?),
            () = self.wait_for_stall(pid, Some(probe_time)) => {
                tracing::warn!("the engine has stalled; killing it");
                child.start_kill()?;
            }
        }
        // A large process takes a while to end.
        self.readiness.send_modify(|readiness| *readiness = Err(ApiError::Loading));
        Ok(child.wait().await?)
    }

    /// Waits until the engine answers the probe, and returns the time that this answer took.
    async fn wait_for_answer(&self) -> Result<Duration, StartError> {
        loop {
            let start = Instant::now();
            match self.probe().await {
                Err(ApiError::Loading | ApiError::EngineLost) => sleep(PROBE_INTERVAL).await,
                Err(ApiError::EngineRefused(reason) | ApiError::EngineFailed(reason)) => {
                    return Err(StartError::ProbeRefused(reason));
                }
                Err(error) => return Err(StartError::ProbeRefused(error.to_string())),
                Ok(()) => return Ok(start.elapsed()),
            }
        }
    }

    fn spawn(&self) -> io::Result<Child> {
        // A killed engine leaves its socket behind, and the next one could not bind it.
        let _ = std::fs::remove_file(&self.socket);
        // In an empty network namespace, the engine can send nothing anywhere. The kernel ends it if the gateway is killed.
        let mut command = Command::new("unshare");
        command.args([
            "--map-current-user",
            "--net",
            "setpriv",
            "--no-new-privs",
            "--pdeathsig",
            "KILL",
            "--",
        ]);
        llama_cpp::add_arguments(command.arg(&self.settings.program), &self.settings, &self.socket);
        // Other variables could make the engine write a log file.
        command
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| name == "PATH" || name == "LD_LIBRARY_PATH"));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        command.process_group(0).kill_on_drop(true).spawn()
    }
}
