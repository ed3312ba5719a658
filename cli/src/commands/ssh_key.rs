//! `ssh-key add`: stores a public key in the tenant, so that launches can select it by name.

use std::path::{Path, PathBuf};

use rempart_api::Kind;
use serde_json::json;

use crate::commands::launch::GuestFiles;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::screen::Screen;
use crate::plumbing::session::Session;
use crate::plumbing::{argument, input, output};

/// The public keys that `ssh-keygen` creates in `~/.ssh`, in order of preference.
const DEFAULT_FILES: [&str; 5] =
    ["id_ed25519.pub", "id_ed25519_sk.pub", "id_ecdsa.pub", "id_ecdsa_sk.pub", "id_rsa.pub"];

/// Subcommands of `ssh-key`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Store an SSH public key for all workspaces of the tenant
    #[command(
        visible_alias = "create",
        after_help = "\
Examples: rempart ssh-key add laptop
          rempart ssh-key add deploy deploy-key.pub
          rempart run web-1 --image debian --ssh-key laptop

An instance gets a copy of the key when it is created or rebuilt. Deleting the stored key does not remove it
from existing instances."
    )]
    Add(Add),
}

/// Arguments of `ssh-key add`.
#[derive(Debug, clap::Args)]
pub(crate) struct Add {
    /// Name of the key
    #[arg(value_parser = argument::target)]
    name: String,
    /// Public key file; - reads standard input (default: your key in ~/.ssh, preferably id_ed25519.pub)
    file: Option<PathBuf>,
}

/// A public key, and the name of its file for messages.
pub(crate) struct KeyFile {
    key: String,
    name: String,
}

impl Add {
    /// Reads the key. Refuses a private key, so that it is never sent.
    pub(crate) async fn read(&self, screen: &Screen, home: Option<String>) -> Result<KeyFile> {
        let path = self.file.clone().or_else(|| default_file(Path::new(&home?))).ok_or_else(|| {
            Failure::usage("no SSH public key was found in ~/.ssh")
                .next("Specify its file, or generate a key: ssh-keygen -t ed25519")
        })?;
        let name = input::display_name(&path);
        let files = GuestFiles::of(screen, std::slice::from_ref(&path), None).await?;
        // For a launch, a missing file may be the name of a stored key.
        if !files.ssh_key_names.is_empty() {
            return Err(Failure::file("read", &path, &std::io::ErrorKind::NotFound.into()));
        }
        match <[String; 1]>::try_from(files.ssh_keys) {
            Ok([key]) => Ok(KeyFile { key, name }),
            Err(keys) => Err(Failure::usage(format!("{name} contains {} keys instead of one", keys.len()))
                .next("Add each key under its own name")),
        }
    }
}

fn default_file(home: &Path) -> Option<PathBuf> {
    DEFAULT_FILES.iter().map(|name| home.join(".ssh").join(name)).find(|path| path.is_file())
}

/// Stores the key. Succeeds without a change if the name already has this key.
pub(crate) async fn add(session: &Session<'_>, add: &Add, file: KeyFile) -> Result<()> {
    let urn = session.urn(Kind::SshKey, &add.name)?;
    let view = match session.create_or_find(&urn, &json!({ "spec": { "publicKey": file.key } })).await? {
        None => {
            session.screen.note(&format!("Added {} from {}.", full_name(&urn), file.name));
            session.get(&urn).await?
        }
        Some(existing) if existing.spec["publicKey"] == file.key => {
            session.screen.note(&format!("{} already exists with this key.", full_name(&urn)));
            existing
        }
        Some(_) => {
            let why = format!("{} already exists with a different key or comment", full_name(&urn));
            let next =
                format!("Choose another name, or delete it first: rempart ssh-key delete {}", add.name);
            return Err(Failure::new(Exit::Refused, why).next(next));
        }
    };
    output::one(session.screen, Kind::SshKey, &view)
}
