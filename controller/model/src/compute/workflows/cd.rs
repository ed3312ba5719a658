//! The workflows `attach-cd` and `eject-cd`, and the use of ISO images by other workflows.

use std::sync::Arc;

use rempart_api::cd::{AttachCd, DEFAULT_DRIVER_IMAGE, DRIVER_CD, DRIVES, EjectCd, is_iso};
use rempart_api::compute::InstanceSpec;
use rempart_api::portability::FIRMWARE;
use rempart_api::storage::{BootMode, CpuArchitecture};
use rempart_api::workflow::ORIGINAL_IMAGE_ANNOTATION;
use rempart_api::{Reference, Urn};

use crate::compute::cd::not_an_iso;
use crate::core::command::PutCommand;
use crate::core::object::Object;
use crate::core::object::instance::is_on;
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::SHARED_TENANT;
use crate::core::state::permissions::VerbSet;

impl Plan<AttachCd, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &AttachCd) -> Result<(), Refusal> {
        self.authorise(urn, VerbSet::PUT, "change")?;
        let (instance, image) = (self.existing(urn)?, self.image(urn, &request.image)?);
        let position = usize::from(request.drivers);
        self.attach_cd(
            urn,
            DRIVES[position],
            cd_of(&image).ok_or_else(|| Refusal::invalid_at("/image", not_an_iso(&image.urn)))?,
        )?;
        if instance.rescue().is_some() {
            self.warn(message!(
                "cd.after-rescue",
                "instance {} gets the CD when it leaves rescue mode",
                urn.name()
            ));
        } else if is_on(&instance) && instance.loaded_cds().len() <= position {
            self.warn(message!(
                "cd.needs-restart",
                "instance {} was started without this CD drive; restart the instance to add it",
                urn.name()
            ));
        }
        Ok(())
    }
}

impl Plan<EjectCd, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &EjectCd) -> Result<(), Refusal> {
        self.authorise(urn, VerbSet::PUT, "change")?;
        let drive = DRIVES[usize::from(request.drivers)];
        if self.existing(urn)?.cd(drive).is_some() { self.set_cd(urn, drive, String::new()) } else { Ok(()) }
    }
}

impl Planner<'_> {
    /// Gives a drive the present content of the image that `value` names.
    pub(super) fn attach_cd(&mut self, urn: &Urn, drive: &str, value: String) -> Result<(), Refusal> {
        let instance = self.existing(urn)?;
        if instance.extensions.get(drive) == Some(&value) {
            if instance.cd(drive) == Some(&self.state().cd_content(self.context.actor, urn, drive, &value)?) {
                return Ok(());
            }
            // The image was refreshed or replaced, and a PUT that keeps its name would keep the earlier file.
            self.set_cd(urn, drive, String::new())?;
        }
        self.set_cd(urn, drive, value)
    }

    fn set_cd(&mut self, instance: &Urn, drive: &str, value: String) -> Result<(), Refusal> {
        self.update(instance, |put| _ = put.extensions.insert(drive.to_owned(), value))
    }

    /// Makes a new boot volume start from `image`. For an ISO image, the volume is blank and records only its firmware and name.
    pub(super) fn set_boot_image(&self, volume: &mut PutCommand, image: &Object) -> Result<(), Refusal> {
        let (Spec::BlockStorage(spec), Spec::Image(image_spec)) = (&mut volume.spec, &image.spec) else {
            return Ok(());
        };
        let source = &mut Arc::make_mut(spec).source_image_ref;
        if !is_iso(&image.annotations) {
            *source = Some(Box::new(Reference::new(image.urn.path())));
            return Ok(());
        }
        if image_spec.cpu_architecture != CpuArchitecture::Amd64 {
            let why = message!(
                "cd.other-architecture",
                "image {} is not for amd64; choose one that is",
                image.urn.name()
            );
            return Err(Refusal::invalid_at("/image", why));
        }
        *source = None;
        let firmware = match image_spec.boot.unwrap_or_default() {
            BootMode::Uefi => "UEFI",
            BootMode::Bios => "BIOS",
        };
        volume.extensions.insert(FIRMWARE.to_owned(), firmware.to_owned());
        let name = format!("{}/{}", image.urn.tenant(), image.urn.name());
        volume.annotations.insert(ORIGINAL_IMAGE_ANNOTATION.to_owned(), name);
        Ok(())
    }

    /// Returns the driver CD for a new Windows instance, if the tenant or the operator has provided one.
    pub(super) fn default_driver_cd(&self, instance: &Urn) -> Option<String> {
        let value = cd_of(&*self.image(instance, DEFAULT_DRIVER_IMAGE).ok()?)?;
        self.state().cd_content(self.context.actor, instance, DRIVER_CD, &value).is_ok().then_some(value)
    }

    /// Empties each drive of a restored instance if its image cannot be attached any more. A backup holds only the image's name.
    pub(super) fn eject_unavailable_cd(&mut self, instance: &mut PutCommand) {
        for drive in DRIVES {
            let Some(value) = instance.extensions.get_mut(drive).filter(|value| !value.is_empty()) else {
                continue;
            };
            if self.state().cd_content(self.context.actor, &instance.urn, drive, value).is_err() {
                let name = std::mem::take(value);
                self.warn(message!(
                    "cd.not-restored",
                    "the CD drive is empty, because image {name} is no longer available"
                ));
            }
        }
    }
}

/// Returns the value of the extension that attaches an image; `None` for a disk image.
pub(super) fn cd_of(image: &Object) -> Option<String> {
    let name = image.urn.name();
    is_iso(&image.annotations).then(|| match image.urn.tenant() {
        SHARED_TENANT => format!("{SHARED_TENANT}/{name}"),
        _ => name.to_owned(),
    })
}
