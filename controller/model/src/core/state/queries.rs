//! Lookups of hosts, migrations and related volumes that several features need.

use std::sync::Arc;

use rempart_api::fleet::HostState;
use rempart_api::migration::MigrationPhase;
use rempart_api::object_storage::ObjectGatewaySpec;
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use super::State;
use crate::core::object::{
    Detail, GatewayReport, HostDetail, ImageCapture, ImageDetail, MigrationDetail, Object,
};
use crate::core::spec::Spec;

impl State {
    /// Returns the installation's object gateway with its spec, in which the secret is sealed.
    pub fn object_gateway(&self) -> Option<(&Object, &ObjectGatewaySpec)> {
        let gateway = self.of_kind(Kind::ObjectGateway).next()?;
        if let Spec::ObjectGateway(spec) = &gateway.spec { Some((gateway, spec)) } else { None }
    }

    /// Returns the leader's last report on the object gateway.
    pub fn gateway_report(&self) -> Option<&GatewayReport> {
        self.object_gateway()?.0.gateway_report()
    }

    /// Returns the unfinished migrations from and to a host.
    pub fn migrations_of<'a>(
        &'a self,
        host: &'a str,
    ) -> impl Iterator<Item = (&'a Arc<Object>, &'a MigrationDetail)> + 'a {
        let first = (host.into(), Urn::global(Kind::Migration, ""));
        let urns = self.migrations.range(first..).take_while(move |(of, _)| **of == *host);
        urns.filter_map(|(_, urn)| self.get(urn)).filter_map(|object| Some((object, object.migration()?)))
    }

    /// Returns the objects that are being migrated to a host.
    pub fn incoming_to<'a>(&'a self, host: &'a str) -> impl Iterator<Item = &'a Arc<Object>> + 'a {
        let undecided = self
            .migrations_of(host)
            .map(|(_, detail)| detail)
            .filter(move |detail| detail.progress.target == host && detail.progress.outcome.is_none());
        undecided.flat_map(|detail| self.members_of(detail))
    }

    /// Returns the members of a migration that still exist.
    pub(crate) fn members_of<'a>(
        &'a self,
        detail: &'a MigrationDetail,
    ) -> impl Iterator<Item = &'a Arc<Object>> {
        detail.members.iter().filter_map(|member| self.by_uid(member.uid))
    }

    /// Returns whether an object is a member of an unfinished migration. If so, both hosts may still have a copy of it.
    pub fn is_in_unfinished_migration(&self, uid: Uuid) -> bool {
        self.unfinished_migrations().any(|(_, detail)| detail.members.iter().any(|member| member.uid == uid))
    }

    /// Returns whether an instance or volume is being sent to another host. Its own host does nothing else for it meanwhile.
    pub fn is_transferring(&self, member: &Object) -> bool {
        let migration = member.incoming().and_then(|incoming| self.by_uid(incoming.migration)?.migration());
        migration.is_some_and(|detail| detail.progress.phase == MigrationPhase::Transferring)
    }

    pub(crate) fn host_detail(&self, host: &str) -> Option<&HostDetail> {
        match &self.get(&Urn::global(Kind::Host, host))?.detail {
            Detail::Host(detail) => Some(detail),
            _ => None,
        }
    }

    /// Returns each unfinished migration twice, because the index lists it under both hosts.
    pub(crate) fn unfinished_migrations(&self) -> impl Iterator<Item = (&Arc<Object>, &MigrationDetail)> {
        let objects = self.migrations.iter().filter_map(|(_, urn)| self.get(urn));
        objects.filter_map(|object| Some((object, object.migration()?)))
    }

    /// Returns every host with its name.
    pub fn hosts(&self) -> impl Iterator<Item = (&str, &HostDetail)> {
        self.of_kind(Kind::Host).filter_map(|host| match &host.detail {
            Detail::Host(detail) => Some((host.urn.name(), &**detail)),
            _ => None,
        })
    }

    /// Returns the volumes that move with an instance; for a volume, itself.
    pub(crate) fn volumes_moving_with<'a>(&'a self, subject: &'a Object) -> Vec<&'a Object> {
        let Detail::Instance(instance) = &subject.detail else { return vec![subject] };
        let disks = instance.hardware.iter().flat_map(|hardware| &hardware.disks).map(|disk| disk.volume);
        let attached =
            disks.filter(|uid| !instance.awaited_volumes().contains(uid)).filter_map(|uid| self.by_uid(uid));
        attached
            .chain(subject.pending_volumes().filter_map(|urn| self.get(urn)))
            .map(|volume| &**volume)
            .collect()
    }

    /// Returns the volume that is being copied to the image with this uid.
    pub(crate) fn copied_to(&self, uid: Uuid, image: &ImageDetail) -> Option<(&Object, &ImageCapture)> {
        let volume = self.by_uid(image.source?)?;
        let Detail::Volume(detail) = &volume.detail else { return None };
        let capture = detail.capture.as_ref().filter(|capture| capture.image == uid)?;
        Some((volume, capture))
    }
}

/// Returns a host's summary state: the most severe condition that keeps it from taking instances.
pub(crate) fn host_state(object: &Object, host: &HostDetail) -> HostState {
    let cordoned = matches!(&object.spec, Spec::Host(spec) if spec.cordoned);
    match host {
        _ if host.is_revoked() => HostState::Revoked,
        _ if !host.was_seen() => HostState::Joining,
        _ if !host.reachable => HostState::Unreachable,
        _ if !host.report.hypervisor.available => HostState::NoHypervisor,
        _ if cordoned || host.fence.is_some() => HostState::Cordoned,
        _ => HostState::Ready,
    }
}
