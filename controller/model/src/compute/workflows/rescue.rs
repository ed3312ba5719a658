//! The workflows `rescue` and `unrescue`.

use rempart_api::cd::CD;
use rempart_api::compute::InstanceSpec;
use rempart_api::rescue::{DEFAULT_IMAGE, Rescue, Unrescue};
use rempart_api::ssh_key::check_authorized_keys;
use rempart_api::workflow::ChangeAction;
use rempart_api::{Phase, Urn};

use super::cd::cd_of;
use super::launch::login_name_of;
use crate::compute::cd::not_an_iso;
use crate::compute::rules::MAX_SSH_KEY_CHARACTERS;
use crate::core::command::BatchStep;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, Object, RescueSystem};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Spec, check_text};
use crate::core::state::permissions::VerbSet;

impl Plan<Rescue, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &Rescue) -> Result<(), Refusal> {
        self.authorise(urn, VerbSet::PUT, "change")?;
        let instance = self.existing(urn)?;
        let system = self.rescue_system(&instance, request)?;
        let content = self.state().cd_content(self.context.actor, urn, CD, &system.image)?;
        let is_same =
            instance.rescue().is_some_and(|current| current.system == system && current.content == content);
        // A repeated request must not interrupt a repair.
        if is_same
            && is_meant_to_run(&instance)
            && !awaits_restart(&instance)
            && instance.status.state != Phase::Error
        {
            return Ok(());
        }
        if system.ssh_keys.is_empty() {
            self.warn(message!(
                "rescue.no-key",
                "the rescue system has no SSH key; use the console, or repeat the request with a key"
            ));
        }
        self.switch_system(&instance, BatchStep::Rescue { urn: urn.clone(), system: Box::new(system) })
    }
}

impl Plan<Unrescue, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, _request: &Unrescue) -> Result<(), Refusal> {
        self.authorise(urn, VerbSet::PUT, "change")?;
        let instance = self.existing(urn)?;
        if instance.rescue().is_some() {
            return self.switch_system(&instance, BatchStep::Unrescue(urn.clone()));
        }
        // A restored control plane has forgotten a rescue system that still runs.
        if awaits_restart(&instance) {
            self.warn(message!("rescue.needs-restart", "instance {} is not in rescue mode, but has changes that need a restart; if a rescue system still runs, restart the instance", urn.name()));
        }
        Ok(())
    }
}

impl Planner<'_> {
    fn rescue_system(&self, instance: &Object, request: &Rescue) -> Result<RescueSystem, Refusal> {
        let image = match &request.image {
            Some(name) => self.image(&instance.urn, name)?,
            None => self.image(&instance.urn, DEFAULT_IMAGE).map_err(|_| {
                let why = message!(
                    "rescue.no-default-image",
                    "is required, because no image named {DEFAULT_IMAGE} is available; choose an ISO image, or ask your operator to share the rescue image"
                );
                Refusal::invalid_at("/image", why)
            })?,
        };
        let mut ssh_keys = self.ssh_keys(&instance.urn, &request.ssh_keys, &request.ssh_key_names)?;
        let mut faults = Vec::new();
        for (position, key) in ssh_keys.iter().enumerate() {
            let pointer = format!("/sshKeys/{position}");
            check_text(&mut faults, pointer.clone(), key, MAX_SSH_KEY_CHARACTERS);
            faults.extend(
                check_authorized_keys(key).err().map(|why| FieldError::new(pointer, why.to_string())),
            );
        }
        faults.into_result()?;
        if let (Spec::Instance(spec), true) = (&instance.spec, ssh_keys.is_empty()) {
            ssh_keys.extend(spec.ssh_keys.iter().flatten().cloned());
        }
        let name = cd_of(&image).ok_or_else(|| Refusal::invalid_at("/image", not_an_iso(&image.urn)))?;
        Ok(RescueSystem { image: name, login_name: login_name_of(&image, None), ssh_keys })
    }

    pub(super) fn warn_of_stop(&mut self, instance: &Urn) {
        self.warn(message!(
            "rescue.stays-off",
            "instance {} leaves rescue mode without booting its own system; start it when you are ready",
            instance.name()
        ));
    }

    /// Adds a step that changes the system which an instance boots, and lists its effect on the guest.
    fn switch_system(&mut self, instance: &Object, step: BatchStep) -> Result<(), Refusal> {
        let urn = &instance.urn;
        if is_on(instance) {
            self.authorise(urn, VerbSet::STOP, "stop")?;
        }
        self.change(step, VerbSet::PUT, "change")?;
        if !is_meant_to_run(&*self.existing(urn)?) {
            self.warn_of_stop(urn);
            return Ok(());
        }
        self.authorise(urn, VerbSet::START, "start")?;
        self.check_keys_for_start(instance, false)?;
        self.note(if is_on(instance) { ChangeAction::Restart } else { ChangeAction::Start }, urn);
        Ok(())
    }
}

fn is_meant_to_run(instance: &Object) -> bool {
    matches!(&instance.detail, Detail::Instance(detail) if detail.is_meant_to_run())
}

fn awaits_restart(instance: &Object) -> bool {
    matches!(&instance.detail, Detail::Instance(detail) if detail.changed_while_on)
}
