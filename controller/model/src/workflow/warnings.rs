//! Warns of changes that cut a service off.
//!
//! The warnings compare two states, so every request that has the same effect gets the same ones, from every client. They name only
//! what the caller may read. `apply` never depends on them.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::{Kind, Urn};

use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::refusal::{MAX_LISTED, list_names};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::state::permissions::VerbSet;
use crate::network::routes::RouteState::{Forwarded, RouterStopped, WithoutRouter};

/// The effect of a request.
struct Change<'a> {
    before: &'a State,
    after: &'a State,
    actor: &'a str,
    /// The earlier versions of the resources that it updates.
    updated: Vec<&'a Object>,
    deleted: BTreeSet<&'a Urn>,
}

impl State {
    /// Returns the warnings about the writes or deletions of `written`, which have led from `before` to this state.
    pub fn service_warnings<'a>(
        &self,
        before: &State,
        written: impl Iterator<Item = &'a Urn>,
        actor: &str,
    ) -> Vec<Message> {
        let written: BTreeSet<&Urn> = written.collect();
        let mut change = Change { before, after: self, actor, updated: Vec::new(), deleted: BTreeSet::new() };
        for old in written.iter().filter_map(|urn| before.get(urn)).filter(|old| !old.is_deleting()) {
            if change.remains(&old.urn) {
                change.updated.push(old);
            } else {
                change.deleted.insert(&old.urn);
            }
        }
        let mut warnings = self.balancer_warnings(before, written.into_iter(), actor);
        warnings.extend(change.closed_addresses());
        warnings.extend(change.closed_ports());
        warnings.extend(change.lost_routers());
        warnings.extend(change.broken_references().into_iter().take(MAX_LISTED));
        warnings
    }
}

impl Change<'_> {
    fn remains(&self, urn: &Urn) -> bool {
        self.after.get(urn).is_some_and(|object| !object.is_deleting())
    }

    fn is_readable(&self, urn: &Urn) -> bool {
        self.after.is_allowed(self.actor, urn, VerbSet::GET)
    }

    fn deleted_of(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        self.deleted
            .iter()
            .filter(move |urn| urn.kind() == kind)
            .filter_map(|urn| self.before.get(urn))
            .map(|old| &**old)
    }

    /// Describes the public addresses of instances that the internet no longer reaches. One that moves to another NIC stays reachable.
    fn closed_addresses(&self) -> Option<Message> {
        let on_path = [Kind::Nic, Kind::Subnet, Kind::RouteTable, Kind::InternetGateway];
        let updated = self.updated.iter().copied().filter(|old| on_path.contains(&old.urn.kind()));
        let causes = updated.chain(self.deleted_of(Kind::InternetGateway));
        let networks: BTreeSet<Urn> = causes.flat_map(|old| self.before.networks_with(old)).collect();
        let open = networks.iter().flat_map(|network| self.after.reachable_public_nics(network));
        let open: BTreeSet<_> = open.map(|(_, address)| address).collect();
        let is_in_use = |nic: &Urn| {
            self.remains(nic)
                && self
                    .after
                    .referrers(nic)
                    .any(|user| user.urn.kind() == Kind::Instance && !user.is_deleting())
        };
        let closed: BTreeSet<String> = networks
            .iter()
            .flat_map(|network| self.before.reachable_public_nics(network))
            .filter(|(nic, address)| !open.contains(address) && is_in_use(nic) && self.is_readable(nic))
            .map(|(nic, _)| nic.name().to_owned())
            .collect();
        if closed.is_empty() {
            return None;
        }
        let nics = list_names(closed.into_iter());
        Some(message!(
            "route.closes-public-ips",
            "the public IPs of these NICs are no longer reachable from the whole internet: {nics}"
        ))
    }

    /// Describes the ports at the public addresses of instances that security groups close to the internet, or to a part of it.
    fn closed_ports(&self) -> Vec<Message> {
        let on_path = [Kind::Instance, Kind::Nic, Kind::SecurityGroup, Kind::SecurityGroupRule];
        let is_edited = |old: &&Object| self.after.get(&old.urn).is_some_and(|new| new.spec != old.spec);
        let updated =
            self.updated.iter().copied().filter(|old| on_path.contains(&old.urn.kind())).filter(is_edited);
        let causes = updated.chain(self.deleted_of(Kind::SecurityGroupRule));
        let networks: BTreeSet<Urn> = causes.flat_map(|old| self.before.networks_with(old)).collect();
        let mut closed: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for network in &networks {
            let earlier = self.before.open_ports(network);
            for (holder, now) in self.after.open_ports(network) {
                let ports = earlier.get(&holder).map(|before| before.closed_in(&now)).unwrap_or_default();
                let (instance, _) = holder;
                if !ports.is_empty() && self.is_readable(&instance) {
                    closed.entry(ports).or_default().insert(instance.name().to_owned());
                }
            }
        }
        let warning = |(ports, instances): (String, BTreeSet<String>)| {
            message!(
                "group.warning-ports-closed",
                "the security groups close {ports} to clients on the internet that could reach these instances: {}",
                list_names(instances.into_iter())
            )
        };
        closed.into_iter().map(warning).take(MAX_LISTED).collect()
    }

    /// Describes the routes that remain, but whose instance or gateway no longer forwards their packets.
    fn lost_routers(&self) -> Vec<Message> {
        let on_path = [Kind::Instance, Kind::Nic, Kind::NatGateway, Kind::InternetGateway];
        let updated = self.updated.iter().copied().filter(|old| on_path.contains(&old.urn.kind()));
        let causes = updated.chain(on_path.into_iter().flat_map(|kind| self.deleted_of(kind)));
        let networks: BTreeSet<Urn> = causes.flat_map(|old| self.before.networks_with(old)).collect();
        let mut warnings = Vec::new();
        for network in networks.iter().filter(|network| self.remains(network)) {
            let earlier = self.before.route_states(network);
            for (route, state) in self.after.route_states(network) {
                let (table, destination) = &route;
                let warning = match (earlier.get(&route), state) {
                    _ if !self.is_readable(table) => continue,
                    (Some(Forwarded(router) | RouterStopped(router)), WithoutRouter) => message!(
                        "route.router-deleted",
                        "the route to {destination} leads through {router}, and will drop its packets; replace or remove it"
                    ),
                    (Some(Forwarded(_)), RouterStopped(router)) => message!(
                        "route.router-stopped",
                        "the route to {destination} leads through {router}, and will drop its packets while that instance is stopped"
                    ),
                    _ => continue,
                };
                // Several tables may have the same route.
                if warnings.len() < MAX_LISTED && !warnings.contains(&warning) {
                    warnings.push(warning);
                }
            }
        }
        warnings
    }

    /// Describes the resources that lose something that they name, but whose deletion they do not prevent.
    fn broken_references(&self) -> Vec<Message> {
        let user_kind = |deleted: Kind| match deleted {
            Kind::Instance | Kind::BlockStorage => Some(Kind::BackupSchedule),
            Kind::SecurityGroupRule => Some(Kind::SecurityGroup),
            Kind::Role => Some(Kind::RoleAssignment),
            _ => None,
        };
        let searches: BTreeSet<(Kind, &str)> =
            self.deleted.iter().map(|urn| (urn.kind(), urn.tenant())).collect();
        let mut warnings = Vec::new();
        for (kind, tenant) in searches {
            let users =
                user_kind(kind).into_iter().flat_map(|user_kind| self.before.of_tenant(user_kind, tenant));
            for user in users.filter(|user| !self.deleted.contains(&user.urn)) {
                let lost =
                    self.named_by(user, kind).into_iter().filter(|target| self.deleted.contains(target));
                warnings.extend(
                    lost.filter(|_| self.is_readable(&user.urn)).map(|target| describe_loss(user, &target)),
                );
            }
        }
        warnings
    }

    /// Returns the resources of a kind that `user` still names, unless the server has removed the name along with them.
    fn named_by(&self, user: &Object, kind: Kind) -> Vec<Urn> {
        match (&user.spec, self.after.get(&user.urn)) {
            (Spec::RoleAssignment(spec), _) => {
                spec.roles.iter().map(|role| user.urn.sibling(Kind::Role, role)).collect()
            }
            (_, Some(now)) if !now.is_deleting() => self.after.targets(now, kind).collect(),
            _ => Vec::new(),
        }
    }
}

fn describe_loss(user: &Object, target: &Urn) -> Message {
    let (name, lost) = (user.urn.name(), target.name());
    match &user.spec {
        Spec::RoleAssignment(spec) => {
            let subjects = list_names(spec.subs.iter().cloned());
            message!(
                "role.warning-assigned",
                "role {lost} is assigned, so these subjects lose its permissions: {subjects}"
            )
        }
        Spec::SecurityGroup(_) => {
            message!(
                "group.warning-rule-lost",
                "security group {name} uses rule {lost}, and will no longer allow its traffic"
            )
        }
        _ => message!(
            "schedule.warning-source-lost",
            "backup schedule {name} names {target}, and will no longer back it up; remove it from the schedule's sources"
        ),
    }
}
