//! Binding an instance to a host.

use std::sync::Arc;

use rempart_api::Phase;

use super as placement;
use crate::core::answer::{Answer, Outcome};
use crate::core::capacity::requirements::InstanceSize;
use crate::core::command::PlaceCommand;
use crate::core::object::{Detail, Hardware, Object};
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;

impl Tx {
    pub(in crate::fleet) fn admit_new_instance(
        &mut self,
        mut object: Object,
        host: Option<&str>,
    ) -> Result<Arc<Object>, Refusal> {
        // A stale proposal is no reason to refuse: the instance waits for the placement loop.
        let fitting = host.and_then(|host| Some((host, placement::fits(&self.state, &object, host).ok()?)));
        let Some((host, size)) = fitting else { return Ok(self.write(object)) };
        self.bind(&mut object, host, size)?;
        object.status.enter(Phase::Creating, self.now);
        Ok(self.write(object))
    }

    pub(crate) fn place(&mut self, command: &PlaceCommand) -> Outcome {
        let waiting = self.state.by_uid(command.uid).filter(|object| !object.is_deleting()).cloned();
        let Some(object) = waiting.filter(|object| object.placement().is_none()) else {
            return Err(Refusal::conflict("the instance no longer exists or is already placed"));
        };
        let size = placement::fits(&self.state, &object, &command.host).map_err(|rule| {
            Refusal::conflict(format!("host {:?} cannot run the instance: {rule:?}", command.host))
        })?;
        let mut object = (*object).clone();
        self.bind(&mut object, &command.host, size)?;
        object.status.enter(Phase::Creating, self.now);
        self.write(object);
        Ok(Answer::Done)
    }

    pub(crate) fn bind(
        &mut self,
        object: &mut Object,
        host: &str,
        size: InstanceSize,
    ) -> Result<(), Refusal> {
        let base = self.hardware_on(object, host);
        let gpus = self.state.required_gpus(object).map(Box::new);
        if let Detail::Instance(instance) = &mut object.detail {
            instance.epoch += 1;
            instance.work.bind(self.state.shared_name(host), instance.epoch);
            instance.hardware.get_or_insert(Hardware {
                machine: base.machine,
                cpu_model: base.cpu_model,
                cpu_features: base.cpu_features,
                firmware: size.firmware,
                vcpus: size.vcpus,
                memory_mib: size.memory_mib,
                disks: Vec::new(),
                nics: thin_vec::ThinVec::new(),
                gpus,
                revision: base.revision,
            });
        }
        self.bind_devices(object, host)
    }
}
