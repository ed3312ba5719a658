//! Creates a volume from a snapshot.

use rempart_api::Kind;
use rempart_api::snapshot::COPIED_FROM;
use rempart_api::storage::BlockStorageSpec;

use crate::core::conflicts::Operation;
use crate::core::message::Message;
use crate::core::object::{CopiedFrom, Detail, Object};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::tx::Tx;
use crate::storage::volumes::space::SpaceRequest;
use crate::storage::volumes::tpm::wants_new_tpm;

impl Tx {
    /// Sets up a new volume that is cloned from a snapshot. It is created on the snapshot's host.
    pub(crate) fn admit_clone(&mut self, object: &mut Object, new: &BlockStorageSpec) -> Result<(), Refusal> {
        let Some(text) = object.extensions.get(COPIED_FROM).cloned() else { return Ok(()) };
        let fault = |why: Message| Refusal::invalid(vec![FieldError::extension(COPIED_FROM, why)]);
        if new.source_image_ref.is_some() {
            return Err(fault(message!(
                "snapshot.image-and-snapshot",
                "a volume can be created from an image (sourceImageRef) or from a snapshot, but not both"
            )));
        }
        let (name, volume) =
            text.split_once('/').map_or((&*text, None), |(name, volume)| (name, Some(volume)));
        let snapshot = object.urn.sibling(Kind::Snapshot, name);
        let found = self.state.get(&snapshot).filter(|found| !found.is_deleting()).cloned();
        let Some(found) = found else {
            return Err(fault(message!("resource.not-found", "{snapshot} does not exist")));
        };
        let Detail::Snapshot(detail) = &found.detail else { return Ok(()) };
        let mut matching =
            detail.volumes.iter().filter(|member| volume.is_none_or(|name| member.volume.name() == name));
        let member = match (matching.next(), matching.next()) {
            (Some(member), None) => member,
            _ => {
                let names: Vec<_> =
                    detail.volumes.iter().map(|member| format!("{name}/{}", member.volume.name())).collect();
                return Err(fault(message!(
                    "snapshot.volume-required",
                    "must specify one of the snapshot's volumes: {}",
                    names.join(", ")
                )));
            }
        };
        if !detail.is_taken() {
            return Err(Refusal::conflict(message!(
                "backup.in-progress",
                "{snapshot} is still being created; try again when it is active"
            )));
        }
        if new.size_gb < member.size_gb {
            let why = message!(
                "snapshot.copy-smaller-than-snapshot",
                "must be at least {} GB, the size of the volume in the snapshot; got {} GB",
                member.size_gb,
                new.size_gb
            );
            return Err(Refusal::invalid_at("/spec/sizeGB", why));
        }
        self.state
            .by_uid(member.uid)
            .map_or(Ok(()), |source| self.state.check_conflicts(Operation::CopySnapshot, source))?;
        let source = self.state.by_uid(member.uid).map(|source| (&source.detail, source.placement()));
        let Some((Detail::Volume(source), Some(placement))) = source else { return Ok(()) };
        if !self.has_space(&SpaceRequest::of(object.pool(), new.size_gb), &placement.host)? {
            return Err(Refusal::conflict_at(
                "/spec/sizeGB",
                message!(
                    "snapshot.copy-no-capacity",
                    "not enough free space for another {} GB where {snapshot} is stored",
                    new.size_gb
                ),
            ));
        }
        self.state.inherit_encryption(
            object,
            source.encrypted,
            source.customer_key.is_some(),
            source.workspace_key,
        );
        // Pooled volumes have no backing image.
        let content = source.content.clone().filter(|_| source.pool.is_none() && object.pool().is_none());
        self.assign_volume(object, &placement.host);
        if let Detail::Volume(detail) = &mut object.detail {
            (detail.content, detail.boot) = (content, source.boot);
            detail.has_tpm |= member.has_tpm && !wants_new_tpm(&object.extensions);
            detail.copied_from = Some(CopiedFrom { volume: member.uid, snapshot: found.uid });
        }
        Ok(())
    }
}
