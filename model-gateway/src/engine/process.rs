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
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use super::{Engine, llama_cpp};
use crate::error::ApiError;

const PROBE_INTERVAL: Duration = Duration::from_millis(100);
const DEVICE_TIMEOUT: Duration = Duration::from_secs(300);
const FIRST_RETRY: Duration = Duration::from_secs(1);
const SLOWEST_RETRY: Duration = Duration::from_secs(60);
/// The first errors name the cause; later ones only repeat that loading failed.
const KEPT_OUTPUT_BYTES: u64 = 1024;
/// The variables that select libraries and GPUs. Others could make the engine write a log file.
const PASSED_VARIABLES: [&str; 4] = ["PATH", "LD_LIBRARY_PATH", "VK_DRIVER_FILES", "GGML_VK_VISIBLE_DEVICES"];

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
    #[error(
        "it found {found} of the {needed} GPUs that it must use; choose an image with a Vulkan driver for this card, or a SKU without GPUs"
    )]
    MissingGpus { found: usize, needed: usize },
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
        // A killed engine leaves its socket behind, and the next one could not bind it.
        let _ = std::fs::remove_file(&self.socket);
        let mut command = self.confined_command();
        llama_cpp::add_arguments(&mut command, &self.settings, &self.socket, &self.find_gpus().await?);
        let mut child = command.stdout(Stdio::null()).spawn()?;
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

    /// Returns the names of the GPUs to use. Unless they are named, an engine that finds none silently computes on the CPU.
    async fn find_gpus(&self) -> Result<Vec<String>, StartError> {
        let Some(needed) = self.settings.gpus.map(|count| count.get() as usize) else {
            return Ok(Vec::new());
        };
        let listing = self.confined_command().arg("--list-devices").output();
        let listing = timeout(DEVICE_TIMEOUT, listing).await.map_err(|_| StartError::Stalled)??;
        if !listing.status.success() {
            return Err(StartError::Exited {
                status: listing.status,
                output: String::from_utf8_lossy(&listing.stderr).into_owned(),
            });
        }
        let gpus: Vec<String> =
            llama_cpp::gpu_names(&String::from_utf8_lossy(&listing.stdout)).take(needed).collect();
        if gpus.len() < needed {
            Err(StartError::MissingGpus { found: gpus.len(), needed })
        } else {
            Ok(gpus)
        }
    }

    fn confined_command(&self) -> Command {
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
        let variables = PASSED_VARIABLES.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
        command.arg(&self.settings.program).env_clear().envs(variables);
        command.stdin(Stdio::null()).stderr(Stdio::piped()).process_group(0).kill_on_drop(true);
        command
    }
}
