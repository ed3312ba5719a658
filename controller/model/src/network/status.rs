//! The statuses of the routes in a route table, and of the rules in a security group.

use rempart_api::network::{RouteTableSpec, SecurityGroupSpec};
use rempart_api::{Condition, Kind, Phase, Status, Timestamp};
use serde_json::{Value, json};

use super::routes::target_of;
use super::security_groups::MAX_RULES;
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::spec::ReferenceTarget;
use crate::core::state::State;

/// Returns the status of a route or rule. It is not stored, so it is dated to the object's last change.
fn part(object: &Object, state: Phase, why: Option<(&str, Message)>) -> Value {
    part_since(object.modified_at, state, why)
}

/// Returns the active status of a route or rule that depends on `target`, dated no earlier than the target's creation.
fn held(object: &Object, target: &Object) -> Value {
    part_since(object.modified_at.max(target.created_at), Phase::Active, None)
}

fn part_since(at: Timestamp, state: Phase, why: Option<(&str, Message)>) -> Value {
    let mut condition = Condition::new(state, at);
    if let Some((reason, message)) = why {
        condition = condition.because(reason, message.as_str()).with_message_id(message.id());
    }
    json!(Status { state, conditions: [condition].into() })
}

pub(super) fn routes(state: &State, object: &Object, table: &RouteTableSpec) -> Value {
    let network = object.urn.parent().and_then(|network| state.get(&network));
    let blocks = network.map(|network| network.blocks()).unwrap_or_default();
    let unusable = |why: Message| {
        part(
            object,
            Phase::Pending,
            Some(("TargetUnusable", message!("route.drops", "The route drops its packets, because {why}."))),
        )
    };
    let problems = state.route_problems(object, &table.routes);
    let each = table.routes.iter().zip(problems).map(|(route, problem)| match target_of(route) {
        Ok(ReferenceTarget::Resource(kind)) => match state.resolve(&route.target_ref, kind, &object.urn) {
            Ok(target) => match state.get(&target) {
                Some(target) => problem.map_or_else(|| held(object, target), unusable),
                // An instance or NAT gateway may be created later; a missing internet gateway did exist and was deleted.
                None if kind != Kind::InternetGateway => part(
                    object,
                    Phase::Pending,
                    Some(("TargetMissing", message!("status.not-found", "{target} does not exist."))),
                ),
                None => {
                    let why = message!("status.gone", "{target} no longer exists.");
                    part(object, Phase::Error, Some(("TargetLost", why)))
                }
            },
            Err(error) => part(object, Phase::Error, Some(("TargetLost", error.to_string().into()))),
        },
        Ok(ReferenceTarget::Address(address))
            if !blocks.iter().any(|block| block.contains_address(address)) =>
        {
            let why = message!(
                "status.address-outside-network",
                "{address} is no longer inside the network's CIDR blocks."
            );
            part(object, Phase::Error, Some(("TargetLost", why)))
        }
        _ => problem.map_or_else(|| part(object, Phase::Active, None), unusable),
    });
    each.collect()
}

/// Returns the statuses of a group's inline rules, then its referenced rules. The API contract shows at most 500.
pub(super) fn rules(state: &State, object: &Object, group: &SecurityGroupSpec) -> Value {
    let own = group.rules.iter().flatten().map(|_| part(object, Phase::Active, None));
    let referenced = group.rule_refs.iter().flatten().map(|rule| {
        match state.resolve(rule, Kind::SecurityGroupRule, &object.urn) {
            Ok(rule) => match state.get(&rule) {
                Some(rule) => held(object, rule),
                None => {
                    let why = message!("status.gone", "{rule} no longer exists.");
                    part(object, Phase::Error, Some(("RuleLost", why)))
                }
            },
            Err(error) => part(object, Phase::Error, Some(("RuleLost", error.to_string().into()))),
        }
    });
    own.chain(referenced).take(MAX_RULES).collect()
}
