//! The gateway of a model endpoint, which its host configures.
//!
//! Invariants: nothing is served before the first configuration, and neither keys nor the certificate are stored, so a reboot cannot
//! bring a revoked key back; the host gets its answer only after the keys are in force; new keys or a renewed certificate interrupt nothing.

mod channel;
mod plain_http;
mod tls;

use std::io;
use std::net::TcpListener;
use std::num::NonZeroU32;
use std::sync::Arc;

use anyhow::Context as _;
use axum::middleware::from_fn_with_state;
use rempart_api::inference::ModelTask;
use rempart_api::inference::gateway::{GatewayDocument, ServingSettings};
use rempart_daemon::http::{ListenerLimits, TowerToHyperService, serve, serve_over};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::error::ApiError;
use crate::gateway::Gateway;
use crate::keys::Keys;
use crate::settings::Settings;
use channel::Status;
use plain_http::Challenges;
use tls::Tls;

/// The settings whose change restarts the gateway.
#[derive(PartialEq)]
struct StartSettings {
    serving: ServingSettings,
    gpus: Option<NonZeroU32>,
    is_reranker: bool,
    /// A change to HTTPS must end the connections without TLS.
    requires_https: bool,
}

/// A gateway that runs with one set of serving settings.
struct Running {
    started_with: StartSettings,
    gateway: Arc<Gateway>,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

struct Managed<'a> {
    settings: &'a Settings,
    /// The sockets for HTTP and HTTPS. They outlast a reload, during which connections wait.
    listeners: [TcpListener; 2],
    keys: Keys,
    tls: Tls,
    challenges: Challenges,
    running: Option<Running>,
}

/// Serves with the configurations that the host sends, until `stopped`.
pub(crate) async fn run(settings: &Settings, mut stopped: watch::Receiver<bool>) -> anyhow::Result<()> {
    let listeners = [crate::listen(settings.listen)?, crate::listen(settings.listen_tls)?];
    let mut managed = Managed {
        settings,
        listeners,
        keys: Keys::default(),
        tls: Tls::default(),
        challenges: Challenges::default(),
        running: None,
    };
    let mut requests = channel::open()?;
    loop {
        let (document, reply) = tokio::select! {
            Some(request) = requests.recv() => request,
            _ = stopped.changed() => break,
        };
        let status = match managed.configure(&document).await {
            Ok(status) => status,
            Err(error) => {
                // Fail closed: the configuration that could not be applied may have revoked a key.
                managed.stop().await;
                Status::failed(format!("The gateway cannot start: {error:#}."))
            }
        };
        // The channel's thread waits for this.
        let _ = reply.send(status);
    }
    managed.stop().await;
    Ok(())
}

impl Managed<'_> {
    async fn configure(&mut self, document: &str) -> anyhow::Result<Status> {
        let GatewayDocument { configuration, required, acme } = GatewayDocument::parse(document)
            .context("it does not understand these settings; choose a newer image")?;
        self.keys.replace(configuration.api_keys.iter().cloned().map(|key| (key.sha256, key.name)).collect());
        let wanted = StartSettings {
            serving: configuration.serving,
            gpus: required.gpus,
            is_reranker: required.reranker,
            requires_https: configuration.tls.is_some() || required.acme,
        };
        self.challenges.send_replace(acme);
        self.tls.replace(configuration.tls).context("the certificate or its key is unusable")?;
        let running = match self.running.as_ref().filter(|running| running.started_with == wanted) {
            Some(running) => running,
            None => {
                self.stop().await;
                let started = self.start(wanted).await?;
                self.running.insert(started)
            }
        };
        let mut status = match running.gateway.engine.check_ready() {
            Ok(()) => Status::ready(),
            Err(ApiError::Loading) => Status::starting("The model is loading."),
            Err(failure) => Status::failed(failure.to_string()),
        };
        for key in configuration.api_keys {
            let usage = running.gateway.accounts.usage(&key.name);
            status.tokens.insert(key.name, [usage.prompt_tokens, usage.completion_tokens]);
        }
        Ok(status)
    }

    async fn start(&self, started_with: StartSettings) -> anyhow::Result<Running> {
        let StartSettings { ref serving, gpus, is_reranker, requires_https } = started_with;
        let (mut engine, mut limits) = (self.settings.engine.clone(), self.settings.limits);
        (engine.embeddings, engine.rerank, engine.gpus) =
            (serving.task == ModelTask::Embeddings, is_reranker, gpus);
        engine.context_tokens = serving.context_tokens.unwrap_or(engine.context_tokens);
        engine.parallel = serving.parallel_requests.unwrap_or(engine.parallel);
        limits.requests_per_minute = serving.requests_per_minute.unwrap_or(limits.requests_per_minute);
        limits.tokens_per_minute = serving.tokens_per_minute.unwrap_or(limits.tokens_per_minute);
        // One key must be able to use the whole engine: all of its slots, and a context of about eight bytes a token.
        limits.max_output_tokens = engine.context_tokens;
        limits.concurrent_requests = limits.concurrent_requests.max(NonZeroU32::from(engine.parallel));
        let prompt_bytes =
            engine.context_tokens.saturating_mul(const { NonZeroU32::new(8).expect("8 is not 0") });
        limits.max_request_bytes = limits.max_request_bytes.max(prompt_bytes);
        let gateway =
            Gateway::open(&serving.name, engine, limits, &self.settings.state_dir, self.keys.clone()).await?;

        let share = |listener: &TcpListener| tokio::net::TcpListener::from_std(listener.try_clone()?);
        let mut router = crate::routes::router(gateway.clone());
        let service = TowerToHyperService::new(router.clone());
        if requires_https {
            router = router.layer(from_fn_with_state(self.challenges.clone(), plain_http::require_https));
        }
        let (plain, (stop, stopped)) = (TowerToHyperService::new(router), watch::channel(false));
        let http = serve(share(&self.listeners[0])?, ListenerLimits::new("http"), plain, stopped.clone());
        let tls = self.tls.clone();
        let handshake = move |stream| tls.clone().accept(stream);
        let https =
            serve_over(share(&self.listeners[1])?, ListenerLimits::new("https"), service, stopped, handshake);
        let serving = gateway.clone();
        let task = tokio::spawn(async move {
            let served: io::Result<((), ())> =
                serving.run_during(Box::pin(async { tokio::try_join!(http, https) })).await;
            served.err().into_iter().for_each(|error| tracing::error!(%error, "a listener has failed"));
        });
        Ok(Running { started_with, gateway, stop, task })
    }

    async fn stop(&mut self) {
        if let Some(running) = self.running.take() {
            running.stop.send_replace(true);
            // The panic hook has reported any panic.
            let _ = running.task.await;
        }
    }
}
