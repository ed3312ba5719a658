//! Guards against requests that would delete a protected resource, or alter a part of a managed service.
//!
//! Only requests pass these guards. The deletion of a whole tenant does not, so no tenant can prevent it.

use rempart_api::protection::{self, DELETION_PROTECTION, ON};
use rempart_api::{ErrorCode, Kind, Urn};

use crate::core::answer::Outcome;
use crate::core::command::{Command, DeleteCommand, PutCommand};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

impl Tx {
    pub(super) fn delete_unless_protected(&mut self, delete: &DeleteCommand) -> Outcome {
        if let Some(object) = self.state.get(&delete.urn).filter(|object| !object.is_deleting()) {
            object.check_not_protected()?;
        }
        self.delete(delete)
    }

    pub(super) fn can_be_protected(&self, kind: Kind) -> bool {
        protection::KINDS.contains(&kind) && self.state.core.version >= ClusterVersion::WITH_WORKFLOWS
    }

    pub(super) fn check_protection_value(&self, put: &PutCommand, faults: &mut Vec<FieldError>) {
        let value = put.extensions.get(DELETION_PROTECTION).filter(|_| self.can_be_protected(put.urn.kind()));
        if value.is_some_and(|value| value != ON && value != "off") {
            faults.push(FieldError::extension(DELETION_PROTECTION, "must be on or off"));
        }
    }

    /// Refuses a request that would change a part of a managed service.
    pub(super) fn check_target_not_managed(&self, command: &Command) -> Result<(), Refusal> {
        match command {
            Command::Put(put) => self.check_not_managed(&put.urn),
            Command::Delete(delete) => self.check_not_managed(&delete.urn),
            Command::Power(power) => self.check_not_managed(&power.urn),
            Command::Instance(command) => self.check_not_managed(&command.urn),
            Command::Fill(fill) => self.check_not_managed(&fill.urn),
            _ => Ok(()),
        }
    }

    pub(super) fn check_not_managed(&self, urn: &Urn) -> Result<(), Refusal> {
        match self.state.get(urn).and_then(|object| object.manager()) {
            Some(manager) if self.manager.as_ref() != Some(manager) => {
                let why = format!("{urn} is managed by {manager}; change or delete that resource instead");
                Err(Refusal::conflict(why).with_code(ErrorCode::Managed, [manager.clone()]))
            }
            _ => Ok(()),
        }
    }
}
