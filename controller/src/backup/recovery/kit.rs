//! The recovery kit: a TOML file with the recovery key, and the addresses and credentials of the backup targets.
//!
//! Invariants: the format is frozen, because operators keep kits for years; no error quotes the file.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use rempart_api::recovery::RecoveryKitFile;
use rempart_backup_repository::key::{Identity, InvalidKey, identities};
use rempart_backup_repository::location::{Credentials, InvalidLocation, Location};
use rempart_model::State;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::backup::target::place_of;
use crate::pki::Sealer;

const FORMAT: u32 = 1;

const INSTRUCTIONS: &str = "\
# Rempart recovery kit. Keep it away from the installation's servers, for example in a password manager.
# Whoever has this file and can reach a backup target, or has Ceph's disks, can read all data of the installation.
#
# If all controllers are lost, install the package rempart-controller on a server, and run:
#
#     rempart-controller recover --kit THIS-FILE
#
# Mount a target that is a directory first. If a target has moved or is missing below, edit or add its section:
#
#     [[target]]
#     place = \"s3://BUCKET/PREFIX\"        # or the path of a directory, without the other lines
#     endpoint = \"https://s3.example.com\"
#     region = \"us-east-1\"
#     accessKeyId = \"...\"
#     secretAccessKey = \"...\"
";

/// The content of a kit. It has no `Debug`, because most of it is secret.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RecoveryKit {
    format: u32,
    region: String,
    pub(super) cluster: Uuid,
    recovery_key: String,
    #[serde(rename = "target", skip_serializing_if = "Vec::is_empty", default)]
    pub(super) targets: Vec<KitTarget>,
}

/// A backup target. Absent fields are empty.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(super) struct KitTarget {
    pub(super) place: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    endpoint: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    region: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    access_key_id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    secret_access_key: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    ca_certificate: String,
}

/// A failure to read a kit.
#[derive(Debug, thiserror::Error)]
pub enum KitError {
    /// The file cannot be read as text.
    #[error("cannot read the recovery kit {path} as UTF-8 text: {1}", path = .0.display())]
    Unreadable(PathBuf, io::Error),
    /// The file has another syntax, or other fields.
    #[error("{path} is not a valid recovery kit: line {line}: {why}", path = path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The line of the problem, from 1.
        line: usize,
        /// The parser's message.
        why: String,
    },
    /// A later release wrote it.
    #[error(
        "the recovery kit has format {0}, but this release reads format {FORMAT}; install a newer release"
    )]
    NewerFormat(u32),
}

impl RecoveryKit {
    /// Returns the kit of a cluster that has no backup targets yet.
    pub fn new(cluster: Uuid, region: &str, sealer: &Sealer) -> RecoveryKit {
        RecoveryKit {
            format: FORMAT,
            region: region.to_owned(),
            cluster,
            recovery_key: sealer.recovery_key().to_text(),
            targets: Vec::new(),
        }
    }

    /// Reads a kit.
    ///
    /// # Errors
    /// [`KitError`].
    pub fn read(path: &Path) -> Result<RecoveryKit, KitError> {
        #[derive(Deserialize)]
        struct FormatVersion {
            format: u32,
        }

        let text = fs::read_to_string(path).map_err(|error| KitError::Unreadable(path.to_owned(), error))?;
        let invalid = |error: toml::de::Error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            let line = 1 + before.filter(|byte| *byte == b'\n').count();
            KitError::Invalid { path: path.to_owned(), line, why: error.message().to_owned() }
        };
        let FormatVersion { format } = toml::from_str(&text).map_err(invalid)?;
        if format > FORMAT {
            return Err(KitError::NewerFormat(format));
        }
        toml::from_str(&text).map_err(invalid)
    }

    /// Returns the name of a cluster's kit. It differs between clusters, so that no kit replaces another.
    pub fn file_name(cluster: Uuid) -> String {
        format!("rempart-recovery-kit-{}.toml", hex::encode(&cluster.as_bytes()[12..]))
    }

    /// Formats the kit, with instructions for its use.
    pub fn to_file(&self) -> RecoveryKitFile {
        let fields = toml::to_string(self).unwrap_or_else(|_| unreachable!("every field has a form in TOML"));
        RecoveryKitFile {
            file_name: Self::file_name(self.cluster),
            text: format!("{INSTRUCTIONS}\n{fields}"),
        }
    }

    /// Returns the recovery key.
    ///
    /// # Errors
    /// When the kit's text of it is damaged.
    pub fn key(&self) -> Result<Identity, InvalidKey> {
        Ok(identities(&self.recovery_key)?.swap_remove(0))
    }
}

impl KitTarget {
    pub(super) fn location(&self) -> Result<Location, InvalidLocation> {
        let unless_empty = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let credentials = Credentials::new(&self.access_key_id, &self.secret_access_key).ok();
        let endpoint = unless_empty(&self.endpoint);
        let region = unless_empty(&self.region);
        let mut location = Location::parse(&self.place, endpoint.as_deref(), region.as_deref(), credentials)?;
        if let Location::Bucket(bucket) = &mut location {
            bucket.authority = unless_empty(&self.ca_certificate);
        }
        Ok(location)
    }
}

/// Makes the kits of a running cluster.
pub struct KitIssuer(pub Arc<Sealer>);

impl KitIssuer {
    /// Returns the kit with the backup targets of `state`.
    ///
    /// # Errors
    /// When a target's secret cannot be decrypted.
    pub fn kit(&self, state: &State) -> Result<RecoveryKit, tonic::Status> {
        let core = state.core();
        let mut kit = RecoveryKit::new(core.cluster_id.unwrap_or_default(), &core.region, &self.0);
        for (target, _) in state.backup_targets() {
            let place = place_of(state, &self.0, target)?;
            kit.targets.push(KitTarget {
                place: place.place,
                endpoint: place.endpoint,
                region: place.region,
                access_key_id: place.access_key_id,
                secret_access_key: place.secret_access_key,
                ca_certificate: place.ca_certificate,
            });
        }
        Ok(kit)
    }
}
