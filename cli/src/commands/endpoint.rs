//! `rempart model serve` and `rempart endpoint`: model endpoints and their API keys.
//!
//! A key is generated here, and only its SHA-256 is sent. It is printed even if the wait fails or is interrupted.

mod connect;
mod usage;

use std::ops::ControlFlow;
use std::path::PathBuf;

use clap::Subcommand;
use rempart_api::inference::{ApiKey, ModelEndpointStatus, PrivateKey};
use rempart_api::workflow::{self as api, Workflow};
use rempart_api::{Condition, Kind, Phase, ResourceView, Urn};
use serde_json::json;

use crate::commands::resize::restarts;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::screen::Format;
use crate::plumbing::session::Session;
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::workflow::{self, DryRunOption, PendingWorkflow, name_beside};
use crate::plumbing::{argument, input, output};

/// The name of an endpoint's first key.
const FIRST_KEY: &str = "default";

/// Subcommands of `endpoint`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create an API key, and print it once
    #[command(after_help = "Example: rempart endpoint add-key chat my-app")]
    AddKey(KeyArgs),
    /// Revoke an API key, and end its running requests
    #[command(after_help = "Example: rempart endpoint revoke-key chat my-app")]
    RevokeKey(KeyArgs),
    /// Reach an endpoint from this computer, without a public address
    Connect(connect::Connect),
    /// Show the tokens that each API key has used
    #[command(after_help = "Example: rempart endpoint usage chat")]
    Usage {
        /// Name of the endpoint
        #[arg(value_parser = argument::target)]
        name: String,
    },
}

/// Arguments of `endpoint add-key` and `revoke-key`.
#[derive(Debug, clap::Args)]
pub(crate) struct KeyArgs {
    /// Name of the endpoint
    #[arg(value_parser = argument::target)]
    name: String,
    /// Name of the key
    key: String,
    #[command(flatten)]
    wait: WaitOptions,
}

/// Arguments of `model serve`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart model serve chat --model ministral-3b
          rempart model serve chat --domain ai.example.eu
          rempart model serve chat --public --certificate fullchain.pem --private-key privkey.pem

A new endpoint gets an API key, which is printed once on standard output. For an existing endpoint, only the given
settings change. Another model, SKU or image replaces its instance; the URL and the keys stay.")]
pub(crate) struct Serve {
    /// Name of the endpoint, which clients also give as the model's name
    #[arg(value_parser = argument::target)]
    name: String,
    /// Model to serve; see rempart model list
    #[arg(long)]
    model: Option<String>,
    /// Instance SKU (default: the smallest one that holds the model and its contexts)
    #[arg(long, value_parser = argument::target)]
    sku: Option<String>,
    /// Choose the smallest SKU whose GPUs hold the model
    #[arg(long, conflicts_with = "sku")]
    gpu: bool,
    /// Image with the engine (default: the newest shared model-endpoint image)
    #[arg(long)]
    image: Option<String>,
    /// Storage SKU for the image and the model
    #[arg(long, value_name = "SKU")]
    volume_sku: Option<String>,
    /// Zone (default: the region's first)
    #[arg(long)]
    zone: Option<String>,
    /// Network whose instances can reach the endpoint (default: the network named default)
    #[arg(long)]
    network: Option<String>,
    #[command(flatten, next_help_heading = "Public access")]
    access: Access,
    #[command(flatten, next_help_heading = "Limits")]
    limits: Limits,
    /// Create the workspace if it does not exist
    #[arg(long, help_heading = None)]
    create_workspace: bool,
    #[command(flatten, next_help_heading = None)]
    consent: Consent,
    #[command(flatten)]
    dry_run: DryRunOption,
    #[command(flatten)]
    wait: WaitOptions,
}

#[derive(Debug, clap::Args)]
struct Access {
    /// Give the endpoint a public address; needs a domain or a certificate
    #[arg(long, alias = "public-ip")]
    public: bool,
    /// Release the public address
    #[arg(long, conflicts_with = "public")]
    internal: bool,
    /// Make the endpoint public, with an automatic certificate for this DNS name; repeatable
    #[arg(long = "domain", value_name = "NAME", value_delimiter = ',', conflicts_with = "internal")]
    domains: Vec<String>,
    /// TLS certificate chain in PEM format; the endpoint then serves only HTTPS
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// The certificate's private key in PEM format
    #[arg(long, value_name = "FILE")]
    private_key: Option<PathBuf>,
    /// Remove the uploaded certificate, and with --internal also an automatic one
    #[arg(long, conflicts_with_all = ["certificate", "private_key", "public"])]
    no_certificate: bool,
}

#[derive(Debug, clap::Args)]
struct Limits {
    /// Context length of a request (default: 4096)
    #[arg(long, value_name = "N")]
    context_tokens: Option<u32>,
    /// Requests that the model works on at once (default: 2)
    #[arg(long, value_name = "N")]
    parallel_requests: Option<u32>,
    /// Requests a minute for each key (default: 600)
    #[arg(long, value_name = "N")]
    requests_per_minute: Option<u32>,
    /// Tokens a minute for each key (default: 200000)
    #[arg(long, value_name = "N")]
    tokens_per_minute: Option<u32>,
}

impl Serve {
    /// Returns whether the command waits for a change that can be rolled back. Any other rollback is that of an earlier command.
    fn awaits_rollout(&self) -> bool {
        let sources = [&self.model, &self.sku, &self.image, &self.volume_sku];
        let resizes = self.gpu || self.limits.context_tokens.or(self.limits.parallel_requests).is_some();
        !self.wait.no_wait
            && (resizes || !self.access.domains.is_empty() || sources.into_iter().any(Option::is_some))
    }

    async fn request(&self, session: &Session<'_>, urn: &Urn) -> Result<api::Serve> {
        let (mut request, access, limits) = (api::Serve::default(), &self.access, &self.limits);
        request.sku =
            self.sku.as_ref().map(|sku| name_beside(session, urn, Kind::InstanceSku, sku)).transpose()?;
        (request.model, request.image, request.gpu) = (self.model.clone(), self.image.clone(), self.gpu);
        (request.volume_sku, request.zone) = (self.volume_sku.clone(), self.zone.clone());
        (request.network, request.create_workspace) = (self.network.clone(), self.create_workspace);
        (request.context_tokens, request.parallel_requests) =
            (limits.context_tokens, limits.parallel_requests);
        request.requests_per_minute = limits.requests_per_minute;
        request.tokens_per_minute = limits.tokens_per_minute;
        request.public_ip = (access.public || access.internal).then_some(access.public);
        request.domains = (!access.domains.is_empty()).then(|| access.domains.clone());
        request.certificate = match &access.certificate {
            Some(file) => Some(input::pem(file).await?),
            None => access.no_certificate.then(String::new),
        };
        if let Some(file) = &access.private_key {
            request.private_key = Some(PrivateKey(input::pem(file).await?.into()));
        }
        Ok(request)
    }
}

pub(crate) async fn serve(session: &Session<'_>, serve: &Serve) -> Result<()> {
    let urn = session.urn(Kind::ModelEndpoint, &serve.name)?;
    let mut request = serve.request(session, &urn).await?;
    let existing = session.find(&urn).await.ok().flatten();
    let (key, secret) = existing.is_none().then(|| ApiKey::generate(FIRST_KEY)).unzip();
    request.api_key = key;
    let pending = PendingWorkflow::plan(session, &urn, Workflow::Serve(Box::new(request))).await?;
    if serve.dry_run.dry_run {
        return workflow::print_plan(session, &pending.plan);
    }
    pending.note_caveats(session);
    if restarts(&pending.plan) {
        confirm(session.screen, serve.consent.yes, &format!("Replace the instance of {}?", full_name(&urn)))
            .await?;
    }
    pending.execute(session, serve.consent).await?;
    if let Some(secret) = secret.as_ref().filter(|_| session.screen.shows_tables()) {
        session.screen.print(&format!("API key, shown only once: {secret}\n"))?;
    }
    match secret.as_ref().filter(|_| !session.screen.shows_tables()) {
        Some(secret) => session.screen.if_interrupted(format!(
            "Interrupted; the endpoint is being created in the background. API key, shown only once: {secret}"
        )),
        None => workflow::note_if_interrupted(session, "change", &urn),
    }
    let waited = match serve.wait.no_wait {
        true => Ok(()),
        false => wait::until(session, &urn, Goal::Active, serve.wait).await.map(drop),
    };
    // Even after a failure, this is the only chance to learn the key.
    let view = session.get(&urn).await;
    let waited = explain_outcome(&urn, waited, view.as_ref().ok().filter(|_| serve.awaits_rollout()));
    match (session.screen.format, secret) {
        (Format::Table, _) => waited.and_then(|()| print_usage(session, &urn, &view?)),
        (_, secret) => {
            output::value(session.screen, &json!({ "apiKey": secret, "endpoint": view.as_ref().ok() }))?;
            waited.and(view.map(drop))
        }
    }
}

/// Prints the endpoint, and the settings for a client.
fn print_usage(session: &Session<'_>, urn: &Urn, view: &ResourceView) -> Result<()> {
    output::one(session.screen, Kind::ModelEndpoint, view)?;
    let status: ModelEndpointStatus =
        view.status_as().map_err(|error| wait::unreadable_status(view, &error))?;
    let Some(url) = status.url.as_deref().map(sanitise) else { return Ok(()) };
    session.screen.note(&match status.reranker {
        true => format!("Send queries and documents to {url}/rerank, with the model {}.", urn.name()),
        false => format!("In an OpenAI client, set the base URL to {url} and the model to {}.", urn.name()),
    });
    let is_public = view.spec["publicIp"] == true;
    let address = if is_public { status.public_address } else { status.address };
    if let Some(address) = address.filter(|address| !url.contains(address)) {
        session.screen.note(&format!("Point the host name of that URL to {} in DNS.", sanitise(&address)));
    }
    if view.spec["domains"].is_array()
        && status.status.conditions.first().and_then(Condition::message).is_some()
    {
        session.screen.note(&format!(
            "Its certificate is issued once its domains resolve to its public address. To follow the order: rempart endpoint explain {}",
            urn.name()
        ));
    }
    if !is_public {
        session.screen.note(&format!(
            "Only instances in its network can reach it. To try it from here: rempart endpoint connect {}",
            urn.name()
        ));
    }
    Ok(())
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    match command {
        Command::Connect(arguments) => connect::run(session, arguments).await,
        Command::Usage { name } => usage::show(session, name).await,
        Command::AddKey(KeyArgs { name, key, wait }) => {
            let (urn, (record, secret)) = (session.urn(Kind::ModelEndpoint, name)?, ApiKey::generate(key));
            workflow::execute(session, &urn, &Workflow::AddKey(record)).await?;
            match session.screen.format {
                Format::Table => session.screen.print(&format!("{secret}\n"))?,
                _ => output::value(session.screen, &json!({ "name": key, "apiKey": secret }))?,
            }
            session.screen.note("Store this key now: it cannot be shown again.");
            wait_for_keys(session, &urn, *wait, "The key is stored, and works once the endpoint runs").await
        }
        Command::RevokeKey(KeyArgs { name, key, wait }) => {
            let (urn, mut request) = (session.urn(Kind::ModelEndpoint, name)?, api::RevokeKey::default());
            request.name.clone_from(key);
            workflow::execute(session, &urn, &Workflow::RevokeKey(request)).await?;
            let delayed = "The revocation is stored, but the key may work until it has reached the endpoint";
            wait_for_keys(session, &urn, *wait, delayed).await?;
            let outcome = if wait.no_wait { "is being revoked" } else { "is revoked" };
            session.screen.note(&format!("The key {} {outcome}.", sanitise(key)));
            Ok(())
        }
    }
}

/// Adds the consequence to the result of waiting for an endpoint. A change that was rolled back has failed, even if the model answers.
fn explain_outcome(urn: &Urn, waited: Result<()>, view: Option<&ResourceView>) -> Result<()> {
    let status = view.and_then(|view| view.status_as::<ModelEndpointStatus>().ok());
    if let Some(reason) = status.and_then(|status| status.rollback_reason) {
        let failure =
            Failure::failed(format!("The change of {} has failed: {}", full_name(urn), sanitise(&reason)));
        return Err(failure.next(
            "The endpoint returns to its previous settings. Correct the cause, and repeat the command",
        ));
    }
    waited.map_err(|failure| failure.next("Your change is stored, and takes effect once the endpoint runs"))
}

/// Waits until the guest has the current keys, whether or not its model answers. `delayed` gives the consequence of a failure.
async fn wait_for_keys(session: &Session<'_>, urn: &Urn, options: WaitOptions, delayed: &str) -> Result<()> {
    if options.no_wait {
        return Ok(());
    }
    workflow::note_if_interrupted(session, "change", urn);
    let check = async || {
        let view = session.get(urn).await?;
        let ModelEndpointStatus { status, up_to_date, .. } =
            view.status_as().map_err(|error| wait::unreadable_status(&view, &error))?;
        let message = sanitise(status.conditions.first().and_then(Condition::message).unwrap_or_default());
        match status.state {
            _ if up_to_date => Ok(ControlFlow::Break(())),
            Phase::Error => Err(Failure::failed(format!("{} has failed: {message}", full_name(urn)))),
            _ => Ok(ControlFlow::Continue(message)),
        }
    };
    wait::poll(session, &full_name(urn), options.timeout, check)
        .await
        .map_err(|failure| failure.next(delayed))
}
