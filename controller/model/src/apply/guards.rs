//! Guards against requests that would delete a protected resource, or alter a part of a managed service.
//!
//! Only requests pass these guards. The deletion of a whole tenant does not, so no tenant can prevent it.

use rempart_api::protection;
use rempart_api::{Kind, Urn};

use crate::core::answer::Outcome;
use crate::core::command::{Command, DeleteCommand, PutCommand};
use crate::core::refusal::Refusal;
use crate::core::spec::references::ResolvedReference;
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
        let foreign = self.state.get(urn).filter(|object| object.manager() != self.manager.as_ref());
        foreign.map_or(Ok(()), |object| object.check_unmanaged())
    }

    /// Refuses a tenant's resource that would attach, copy or back up a part of a managed service. It would keep that part from being
    /// replaced or deleted.
    pub(super) fn check_links_not_managed(
        &self,
        put: &PutCommand,
        references: &[ResolvedReference<'_>],
    ) -> Result<(), Refusal> {
        // A rule may name the service's instance or security group as a peer, and an operator may migrate the instance.
        let is_rule = |resolved: &&ResolvedReference<'_>| resolved.link.pointer.contains("/sourceRef/");
        let uses = references.iter().filter(|resolved| !resolved.unchanged && !is_rule(resolved));
        let mut targets = uses.filter_map(|resolved| resolved.target.as_ref().ok());
        targets.try_for_each(|target| match target.tenant() == put.urn.tenant() {
            true => self.check_not_managed(target),
            false => Ok(()),
        })
    }
}
