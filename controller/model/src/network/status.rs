//! Kind-specific status fields of network resources.

use rempart_api::network::{RouteTableSpec, SecurityGroupSpec};
use rempart_api::{Kind, Phase, Reference, Status, Timestamp};
use serde_json::{Map, Value, json};

use super::routes::target_of;
use super::security_groups::MAX_RULES;
use crate::core::object::{Detail, Object};
use crate::core::spec::{ReferenceTarget, Spec};
use crate::core::state::State;
use crate::core::state::claims::effective_cidrs;

/// Adds the status fields that depend only on `object`.
pub(crate) fn add_own(object: &Object, mut set: impl FnMut(&str, Value)) {
    match (&object.spec, &object.detail) {
        (Spec::Network(_), detail) => {
            let blocks = effective_cidrs(&object.spec, detail);
            set("cidr", json!(blocks.cidr));
            if !blocks.additional.is_empty() {
                set("additionalCidrs", json!(blocks.additional));
            }
        }
        (Spec::Subnet(_), detail) => set("cidr", json!(effective_cidrs(&object.spec, detail).cidr)),
        (_, Detail::Nic(nic)) => {
            set("addresses", json!(nic.addresses));
            set("macAddress", json!(nic.mac));
        }
        (_, Detail::PublicIp(public)) => set("ipAddress", json!(public.address)),
        _ => {}
    }
}

/// Adds the status fields that depend on other objects.
pub(crate) fn add_around(state: &State, object: &Object, members: &mut Map<String, Value>) {
    let mut set = |member: &str, value: Value| _ = members.insert(member.to_owned(), value);
    match (&object.spec, &object.detail) {
        (Spec::Subnet(spec), _) => {
            if let Ok(table) = state.resolve(&spec.route_table_ref, Kind::RouteTable, &object.urn)
                && state.get(&table).is_some()
            {
                set("routeTableRef", json!(Reference::to_urn(&table)));
            }
        }
        (Spec::RouteTable(table), _) => set("routes", routes(state, object, table)),
        (Spec::SecurityGroup(group), _) => {
            set("rules", rules(state, object, group));
            set("effectiveRules", json!(state.effective_rules(object)));
        }
        (_, Detail::Nic(_)) => {
            let public = state.targets(object, Kind::PublicIp).map(|address| Reference::to_urn(&address));
            let public: Vec<_> = public.collect();
            if !public.is_empty() {
                set("publicIpRefs", json!(public));
            }
        }
        (_, Detail::PublicIp(_)) => {
            if let Some(nic) = state.referrers(&object.urn).next() {
                let instance = state.referrers(&nic.urn).find(|user| user.urn.kind() == Kind::Instance);
                set("attachedTo", json!(Reference::to_urn(&instance.unwrap_or(nic).urn)));
            }
        }
        _ => {}
    }
}

/// Returns the status of a route or rule. It is not stored, so it is dated to the object's last change.
fn part(object: &Object, state: Phase, why: Option<(&str, String)>) -> Value {
    part_since(object.modified_at, state, why)
}

/// Returns the active status of a route or rule that depends on `target`, dated no earlier than the target's creation.
fn held(object: &Object, target: &Object) -> Value {
    part_since(object.modified_at.max(target.created_at), Phase::Active, None)
}

fn part_since(at: Timestamp, state: Phase, why: Option<(&str, String)>) -> Value {
    let mut status = Status::default();
    status.enter(state, at);
    status.explain(why);
    json!(status)
}

fn routes(state: &State, object: &Object, table: &RouteTableSpec) -> Value {
    let network = object.urn.parent().and_then(|network| state.get(&network));
    let blocks = network.map(|network| network.blocks()).unwrap_or_default();
    let unusable = |why: String| {
        part(
            object,
            Phase::Pending,
            Some(("TargetUnusable", format!("The route drops its packets, because {why}."))),
        )
    };
    let problems = state.route_problems(object, &table.routes);
    let each = table.routes.iter().zip(problems).map(|(route, problem)| match target_of(route) {
        Ok(ReferenceTarget::Resource(kind)) => match state.resolve(&route.target_ref, kind, &object.urn) {
            Ok(target) => match state.get(&target) {
                Some(target) => problem.map_or_else(|| held(object, target), unusable),
                // An instance or NAT gateway may be created later; a missing internet gateway did exist and was deleted.
                None if kind != Kind::InternetGateway => {
                    part(object, Phase::Pending, Some(("TargetMissing", format!("{target} does not exist."))))
                }
                None => {
                    let why = format!("{target} no longer exists.");
                    part(object, Phase::Error, Some(("TargetLost", why)))
                }
            },
            Err(error) => part(object, Phase::Error, Some(("TargetLost", error.to_string()))),
        },
        Ok(ReferenceTarget::Address(address))
            if !blocks.iter().any(|block| block.contains_address(address)) =>
        {
            let why = format!("{address} is no longer inside the network's CIDR blocks.");
            part(object, Phase::Error, Some(("TargetLost", why)))
        }
        _ => problem.map_or_else(|| part(object, Phase::Active, None), unusable),
    });
    each.collect()
}

/// Returns the statuses of a group's inline rules, then its referenced rules. The API contract shows at most 500.
fn rules(state: &State, object: &Object, group: &SecurityGroupSpec) -> Value {
    let own = group.rules.iter().flatten().map(|_| part(object, Phase::Active, None));
    let referenced = group.rule_refs.iter().flatten().map(|rule| {
        match state.resolve(rule, Kind::SecurityGroupRule, &object.urn) {
            Ok(rule) => match state.get(&rule) {
                Some(rule) => held(object, rule),
                None => {
                    let why = format!("{rule} no longer exists.");
                    part(object, Phase::Error, Some(("RuleLost", why)))
                }
            },
            Err(error) => part(object, Phase::Error, Some(("RuleLost", error.to_string()))),
        }
    });
    own.chain(referenced).take(MAX_RULES).collect()
}
