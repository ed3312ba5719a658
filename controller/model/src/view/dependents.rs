//! Finds the resources whose views depend on a changed object: a volume shows its instance and the limits of its SKU, a workspace
//! its resource count.
//!
//! Deliberately absent: aggregates (tenant usage, host allocation), which change constantly.

use std::collections::BTreeSet;

use rempart_api::{Kind, Urn};

use crate::core::object::Object;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::ObjectChange;

impl State {
    /// Returns the other resources whose views this change affects.
    pub fn dependents_of(&self, change: &ObjectChange) -> BTreeSet<Urn> {
        let (before, after) = (change.before.as_deref(), change.after.as_deref());
        let mut dependents = BTreeSet::new();
        if before.is_none() != after.is_none() && !change.urn.workspace().is_empty() {
            dependents.insert(Urn::in_tenant(Kind::Workspace, change.urn.tenant(), change.urn.workspace()));
        }
        dependents.extend(self.volumes_affected_by_sku(change).map(|volume| volume.urn.clone()));
        dependents.extend(self.groups_affected_by(change));
        dependents.extend(self.balancers_affected_by(change));
        dependents.extend(self.routes_affected_by(change));
        dependents.extend(self.certificates_affected_by(change));
        dependents.extend(before.or(after).and_then(Object::manager).cloned());
        if let Some(Spec::Backup(backup)) = before.or(after).map(|object| &object.spec) {
            let schedule = backup.schedule.iter().map(|name| change.urn.sibling(Kind::BackupSchedule, name));
            dependents.extend(schedule.filter(|schedule| self.get(schedule).is_some()));
        }
        // A host's report changes no reference.
        if let (Some(before), Some(after)) = (before, after)
            && before.spec == after.spec
        {
            return dependents;
        }
        before.into_iter().chain(after).for_each(|object| self.add_attached(object, &mut dependents));
        dependents
    }

    /// Adds the resources that show `object` as `attachedTo`: an instance's volumes, and the public IPs of a NIC, a NAT gateway or an instance's
    /// NICs.
    fn add_attached(&self, object: &Object, dependents: &mut BTreeSet<Urn>) {
        match object.urn.kind() {
            Kind::Instance => {
                dependents.extend(self.targets(object, Kind::BlockStorage));
                let nics = self.targets(object, Kind::Nic).filter_map(|nic| self.get(&nic));
                nics.for_each(|nic| self.add_attached(nic, dependents));
            }
            Kind::Nic | Kind::NatGateway => dependents.extend(self.targets(object, Kind::PublicIp)),
            _ => {}
        }
    }
}
