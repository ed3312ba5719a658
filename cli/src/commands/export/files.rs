//! Exports the files that controllers store: a tenant's own images, and the initial content of volumes that were never used. Files
//! keep their upload format, qcow2 or raw. Shared images belong to the operator and are not exported.

use rempart_api::client::ClientError;
use rempart_api::portability::SERIAL;
use rempart_api::{ErrorCode, Kind, Timestamp, Urn};

use super::manifest::{Disk, Image};
use super::tpm::has_tpm;
use super::{Exporter, Resources, create_directory, definitions, disk};
use crate::commands::image::sha256;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::{bytes, now_ms};

/// The qcow2 magic number. The server rejects raw files that start with it.
const QCOW2: &[u8] = b"QFI\xfb";

/// Metadata of a file on the server.
struct RemoteFile {
    /// Path within the export directory.
    file: String,
    sha256: String,
    size_bytes: u64,
}

impl Exporter<'_> {
    pub(super) async fn images(&mut self) -> Result<()> {
        let collection = Urn::in_tenant(Kind::Image, &self.manifest.tenant, "");
        let views = definitions::readable(self.session, &collection, &mut self.manifest).await?;
        for view in views.unwrap_or_default() {
            let urn = collection.with_name(&view.metadata.name);
            match self.download(&urn, "images").await? {
                Ok(RemoteFile { file, sha256, size_bytes }) => {
                    let definition = definitions::document(&urn, &view);
                    self.manifest.images.add(Image {
                        encrypted: view.status.is_some_and(|status| status["encrypted"] == true),
                        name: view.metadata.name,
                        file,
                        sha256,
                        size_bytes,
                        definition,
                    });
                    self.keep()?;
                }
                Err(refusal) => self.manifest.record_missing(full_name(&urn), refusal.text),
            }
        }
        Ok(())
    }

    /// Downloads the content of a volume that no host has. Its source image may have been deleted or replaced since.
    pub(super) async fn unused_volume(&mut self, volume: &Urn, resources: &Resources<'_>) -> Result<()> {
        match self.download(volume, &format!("{}/disks", volume.workspace())).await? {
            Ok(RemoteFile { file, sha256, size_bytes }) => {
                // No guest has seen its serial, unless the volume was imported.
                let serial = resources.get(volume).and_then(|view| view.extensions.as_ref()?.get(SERIAL));
                let disk = Disk {
                    workspace: volume.workspace().to_owned(),
                    volume: volume.name().to_owned(),
                    file,
                    sha256,
                    size_bytes,
                    taken_at: Timestamp::from_unix_ms(now_ms()).to_string(),
                    boot: self.boot(volume, resources).await?,
                    serial: serial.cloned().unwrap_or_default(),
                    tpm: None,
                    lacks_tpm: has_tpm(volume, resources),
                    is_resumable: false,
                };
                self.manifest.disks.add(disk);
                if has_tpm(volume, resources) {
                    let why =
                        "the volume has not been used since its import; keep the export that it came from";
                    self.record_missing_tpm(volume, why);
                }
            }
            Err(refusal) if refusal.code == Some(ErrorCode::Blank) => {
                let why = "it has never been used, and is recreated empty on import";
                self.manifest.record_missing(format!("data of {}", full_name(volume)), why);
            }
            Err(refusal) => self.refuse(volume, refusal),
        }
        self.keep()
    }

    /// Downloads the file of `urn` into `folder`, unless it is already there. The inner error is the server's refusal.
    async fn download(&self, urn: &Urn, folder: &str) -> Result<Result<RemoteFile>> {
        let session = self.session;
        let found = match self.stat(urn, folder).await {
            Ok(found) => found,
            Err(error) => {
                let failure = session.failure("get the file of", urn, &error);
                return match error.status() {
                    Some(403 | 404 | 409) => Ok(Err(failure)),
                    _ => Err(failure.next("Repeat the command to resume")),
                };
            }
        };
        let to = self.directory.join(&found.file);
        let label = format!("checking {}", found.file);
        let has_its_size = to.metadata().is_ok_and(|metadata| metadata.len() == found.size_bytes);
        if has_its_size && sha256(session.screen, &label, &to, found.size_bytes).await? == found.sha256 {
            session.screen.note(&format!("{}: already exported.", found.file));
            return Ok(Ok(found));
        }
        create_directory(&self.directory.join(folder))?;
        if disk::fetch(session, urn, urn, &to).await?.sha256 != found.sha256 {
            return Err(Failure::failed(format!("the download of {} does not match its digest", full_name(urn)))
                .next("Repeat the command. If the error persists, contact the operator: this controller's copy is damaged"));
        }
        session.screen.note(&format!("{}: {}.", found.file, bytes(found.size_bytes)));
        Ok(Ok(found))
    }

    /// Determines format, size and digest by requesting the first bytes.
    async fn stat(&self, urn: &Urn, folder: &str) -> std::result::Result<RemoteFile, ClientError> {
        let mut download = self.session.client.download(urn, "content", &[], (0, QCOW2.len() as u64)).await?;
        let mut head = Vec::new();
        while let Some(bytes) = download.next().await? {
            head.extend_from_slice(bytes.as_ref());
        }
        Ok(RemoteFile {
            file: format!("{folder}/{}.{}", urn.name(), if head == QCOW2 { "qcow2" } else { "raw" }),
            sha256: download.tag.trim_start_matches("W/").trim_matches('"').to_owned(),
            size_bytes: download.size_bytes,
        })
    }
}
