//! `rempart model pull` and `upload`: add a language model to the catalogue.
//!
//! Both can be repeated after an interruption. If the file is refused, they delete a model that they have created, so that its name stays free.

mod files;
pub(crate) mod suggestions;

use std::path::PathBuf;

use clap::Subcommand;
use rempart_api::inference::{HubToken, ModelSpec, ModelStatus};
use rempart_api::{Kind, Phase, ResourceView, Urn};
use serde_json::json;

use crate::commands::change::modify;
use crate::commands::endpoint;
use crate::commands::image::sha256_of_parts;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::{argument, input, output};

/// Subcommands of `model`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Serve a model through a private, OpenAI-compatible endpoint
    Serve(Box<endpoint::Serve>),
    /// List European open models that pull knows by name
    #[command(after_help = "Example: rempart model suggest")]
    Suggest,
    /// Add a model from a model hub (operators)
    Pull(Pull),
    /// Add a model from a GGUF file or a folder (operators)
    Upload(Upload),
}

/// Arguments of `model pull`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart model pull ministral-3b --hub https://hub.example
          rempart model pull chat OWNER/NAME-GGUF --file Q8_0 --hub https://hub.example

The controllers download the file, verify its checksum and record its licence.")]
pub(crate) struct Pull {
    /// Name of the model in the catalogue
    #[arg(value_parser = argument::target)]
    name: String,
    /// Repository in the hub, as OWNER/NAME (default: that of the suggested model NAME)
    repository: Option<String>,
    /// A model hub with the Hugging Face API
    #[arg(long, value_name = "URL")]
    hub: String,
    /// File with an access token, for a gated or private repository; - reads standard input
    #[arg(long, value_name = "FILE")]
    hub_token_file: Option<PathBuf>,
    /// Branch, tag or commit (default: main)
    #[arg(long)]
    revision: Option<String>,
    /// Licence (default: as the hub states it)
    #[arg(long, alias = "licence")]
    license: Option<String>,
    #[command(flatten)]
    choice: FileChoice,
    #[command(flatten)]
    wait: WaitOptions,
}

/// Arguments of `model upload`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart model upload chat model.gguf --license apache-2.0
          rempart model upload chat downloads/ --file Q8_0 --license apache-2.0")]
pub(crate) struct Upload {
    /// Name of the model in the catalogue
    #[arg(value_parser = argument::target)]
    name: String,
    /// A GGUF file, any part of a split model, or a folder with either
    path: PathBuf,
    /// Licence, as an SPDX identifier or a name
    #[arg(long, alias = "licence")]
    license: String,
    #[command(flatten)]
    choice: FileChoice,
}

#[derive(Debug, clap::Args)]
struct FileChoice {
    /// File name or quantisation (default: the only GGUF file, or else Q4_K_M)
    #[arg(long)]
    file: Option<String>,
    /// Accept only a file, or concatenated parts, with this checksum
    #[arg(long, value_name = "HEX")]
    sha256: Option<String>,
}

impl FileChoice {
    fn checksum(&self) -> Option<String> {
        self.sha256.as_deref().map(|text| text.trim().to_ascii_lowercase().replace("sha256:", ""))
    }
}

pub(crate) async fn pull(session: &Session<'_>, pull: &Pull) -> Result<()> {
    let repository =
        pull.repository.as_deref().or(suggestions::repository_of(&pull.name)).ok_or_else(|| {
            Failure::usage(format!("{:?} is not a suggested model (rempart model suggest)", pull.name))
                .next("Give both a name and a repository: rempart model pull NAME OWNER/REPOSITORY --hub URL")
        })?;
    let (urn, mut spec) = (session.urn(Kind::Model, &pull.name)?, ModelSpec::default());
    (spec.hub, spec.repository, spec.revision) =
        (Some(pull.hub.trim_end_matches('/').to_owned()), Some(repository.to_owned()), pull.revision.clone());
    (spec.file, spec.sha256, spec.license) =
        (pull.choice.file.clone(), pull.choice.checksum(), pull.license.clone());
    if let Some(file) = &pull.hub_token_file {
        spec.hub_token = Some(HubToken(input::text(file, 8 << 10).await?.trim().into()));
    }
    let is_new = create(session, &urn, &spec).await?;
    if !pull.wait.no_wait {
        session.screen.if_interrupted(format!(
            "Interrupted. The download continues; to cancel it: rempart model delete {}",
            urn.name()
        ));
        if let Err(failure) = wait::until(session, &urn, Goal::Active, pull.wait).await {
            if is_new {
                discard_if(session, &urn, Phase::Error).await;
            }
            return Err(failure);
        }
    }
    output::one(session.screen, Kind::Model, &session.get(&urn).await?)
}

pub(crate) async fn upload(session: &Session<'_>, upload: &Upload) -> Result<()> {
    let urn = session.urn(Kind::Model, &upload.name)?;
    let parts = files::find_parts(&upload.path, upload.choice.file.as_deref())?;
    let (file, size) = files::concatenate(&parts).await?;
    let source = if let [only] = &parts[..] {
        only.display().to_string()
    } else {
        "the concatenation of the parts".to_owned()
    };
    let digest = sha256_of_parts(session.screen, "computing SHA-256", parts, size).await?;
    if upload.choice.checksum().is_some_and(|expected| expected != digest) {
        let why = format!("{source} has the SHA-256 {digest}, not the expected one");
        return Err(Failure::usage(why).next("Get the file again from its publisher"));
    }
    let spec =
        ModelSpec { sha256: Some(digest), license: Some(upload.license.clone()), ..ModelSpec::default() };
    let is_new = create(session, &urn, &spec).await?;
    session.screen.if_interrupted(format!(
        "Interrupted. Repeat the command, or give up: rempart model delete {}",
        urn.name()
    ));
    let bar = session.screen.bytes("sending", size);
    let sent =
        session.client.upload(&urn, "content", &[], (file, size), move |length| bar.inc(length as u64)).await;
    session.screen.clear();
    if let Err(error) = sent {
        if is_new {
            discard_if(session, &urn, Phase::Creating).await;
        }
        return Err(session.failure("upload", &urn, &error));
    }
    output::one(session.screen, Kind::Model, &session.get(&urn).await?)
}

/// Creates the model and returns `true`, or continues with the same model from an earlier run.
async fn create(session: &Session<'_>, urn: &Urn, spec: &ModelSpec) -> Result<bool> {
    let Some(existing) = session.create_or_find(urn, &json!({ "spec": spec })).await? else {
        return Ok(true);
    };
    let status: ModelStatus =
        existing.status_as().map_err(|error| wait::unreadable_status(&existing, &error))?;
    // An upload can also replace the lost file of a model that was downloaded.
    let is_same_file = spec.hub.is_none()
        && status.file.map(|file| file.sha256) == spec.sha256
        && status.license == spec.license;
    let mut visible = spec.clone();
    let token = visible.hub_token.take();
    if existing.spec != json!(visible) && !is_same_file {
        return Err(Failure::new(
            Exit::Refused,
            format!("{} already exists with another source or licence", full_name(urn)),
        )
        .next(format!("Choose another name, or delete it first: rempart model delete {}", urn.name())));
    }
    if status.status.state == Phase::Error || token.is_some() && status.status.state != Phase::Active {
        // Any update repeats a failed download.
        modify(session, urn, |body| {
            body["spec"] = json!(spec);
            Ok(())
        })
        .await?;
    }
    Ok(false)
}

/// Deletes the model if it is in `state`. A failure is ignored, because the caller has a more useful one to report.
async fn discard_if(session: &Session<'_>, urn: &Urn, state: Phase) {
    let is_in_state = |view: &ResourceView| output::status(view).is_some_and(|status| status.state == state);
    if let Some(view) = session.find(urn).await.ok().flatten().filter(is_in_state) {
        let _ = session.client.delete_if(urn, view.metadata.resource_version).await;
    }
}
