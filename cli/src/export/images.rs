//! A tenant's own images become files, as they were uploaded. Shared images are the operator's, and stay.

use rempart_api::client::ClientError;
use rempart_api::{Kind, ResourceView, Urn};

use super::manifest::Image;
use super::{Work, definitions, disk, make_directory};
use crate::failure::{Failure, Result};
use crate::image::sha256;
use crate::quantity::bytes;
use crate::session::full_name;

/// How a qcow2 file begins. The server takes no raw one that does.
const QCOW2: &[u8] = b"QFI\xfb";

impl Work<'_> {
    /// Brings all of them, or else those that unused volumes will be made of.
    pub(super) async fn images(&mut self, all: bool) -> Result<()> {
        let collection = Urn::in_tenant(Kind::Image, &self.manifest.tenant, "");
        if !all && self.needed_images.iter().all(|image| image.tenant() != collection.tenant()) {
            return Ok(());
        }
        let views = definitions::readable(self.session, &collection, &mut self.manifest).await?;
        for view in views.unwrap_or_default() {
            let urn = collection.with_name(&view.metadata.name);
            if all || self.needed_images.contains(&urn) {
                self.image(&urn, &view).await?;
            }
        }
        Ok(())
    }

    async fn image(&mut self, urn: &Urn, view: &ResourceView) -> Result<()> {
        let session = self.session;
        let image = match self.look_at(urn, view).await {
            Ok(image) => image,
            Err(error) => {
                let failure = session.failure("get the file of", urn, &error);
                if !matches!(error.status(), Some(403 | 404 | 409)) {
                    return Err(failure.next("The same command goes on from here"));
                }
                self.manifest.miss(full_name(urn), failure.text);
                return Ok(());
            }
        };
        let to = self.directory.join(&image.file);
        let what = format!("checking {}", image.file);
        let has_its_size = to.metadata().is_ok_and(|there| there.len() == image.size_bytes);
        if has_its_size && sha256(session.screen, &what, &to, image.size_bytes).await? == image.sha256 {
            session.screen.note(&format!("{}: there already.", image.file));
        } else {
            make_directory(&self.directory.join("images"))?;
            if disk::fetch(session, urn, urn, &to).await?.sha256 != image.sha256 {
                return Err(Failure::failed(format!("{} came with another digest than it has", full_name(urn)))
                    .next("Give the same command again. If it says the same, tell the operator: this controller's file is damaged"));
            }
            session.screen.note(&format!("{}: {}.", image.file, bytes(image.size_bytes)));
        }
        self.manifest.images.push(image);
        self.keep()
    }

    /// Format, size and digest, by asking for the first bytes.
    async fn look_at(&self, urn: &Urn, view: &ResourceView) -> std::result::Result<Image, ClientError> {
        let mut coming = self.session.client.download(urn, "content", &[], (0, QCOW2.len() as u64)).await?;
        let mut head = Vec::new();
        while let Some(bytes) = coming.next().await? {
            head.extend_from_slice(bytes.as_ref());
        }
        Ok(Image {
            name: urn.name().to_owned(),
            file: format!("images/{}.{}", urn.name(), if head == QCOW2 { "qcow2" } else { "raw" }),
            sha256: coming.tag.trim_start_matches("W/").trim_matches('"').to_owned(),
            size_bytes: coming.size_bytes,
            definition: definitions::document(urn, view),
        })
    }
}
