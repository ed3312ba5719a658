//! Admits a balancer's proxy to its members, by an ordinary security group rule that belongs to the balancer.
//!
//! The rule is visible to auditors, and needs the permission to change the members' groups. It is removed with the balancer, whose
//! address may then pass to an instance.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::{Kind, Reference, Urn};
use serde_json::json;

use crate::core::object::Object;
use crate::core::planner::Planner;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::network::balancers::backends::backends;

/// The most combinations of groups and ports that one request looks at.
const MAX_VERDICTS: usize = 200;

impl Planner<'_> {
    /// Applies the field `admit` of a request to the balancer `urn`, whose spec is written.
    pub(super) fn edit_admission(&mut self, urn: &Urn, admit: Option<bool>) -> Result<(), Refusal> {
        let balancer = self.existing(urn)?;
        match (admit, self.admission_rule(&balancer).as_ref().map(|rule| &rule.spec)) {
            (Some(true), _) => self.admit(&balancer, BTreeSet::new()),
            (Some(false), _) => self.withdraw_admission(&balancer),
            (None, Some(Spec::SecurityGroupRule(rule))) => {
                // Former ports stay open for the requests in progress.
                let ports = rule.ports.iter().flat_map(|ports| &ports.list).flatten().copied().collect();
                // A caller who may not change the groups can still change the balancer, and is warned of closed members.
                self.attempt(|planner| planner.admit(&balancer, ports)).or(Ok(()))
            }
            (None, _) => Ok(()),
        }
    }

    fn admission_rule(&self, balancer: &Object) -> Option<Arc<Object>> {
        let mut parts = self.state().parts_of(&balancer.urn);
        parts
            .find(|part| part.urn.kind() == Kind::SecurityGroupRule && part.is_part_of(balancer, true))
            .cloned()
    }

    /// Writes the rule for `ports` and all target ports, and adds it to a group of each member that needs it.
    fn admit(&mut self, object: &Object, mut ports: BTreeSet<i64>) -> Result<(), Refusal> {
        let (state, urn) = (self.state().clone(), &object.urn);
        let balancer = state.balancer(object).filter(|balancer| balancer.spec.has_proxy()).ok_or_else(|| {
            Refusal::invalid_at("/admit", message!(
                "balancer.admission-needs-proxy",
                "needs a port with HTTP, HTTPS or the PROXY protocol; on other ports, the members must admit the clients themselves"
            ))
        })?;
        let proxied =
            backends(balancer.spec).filter(|own| own.frontend.is_proxied() && !own.frontend.redirects());
        ports.extend(proxied.map(|backend| i64::from(backend.target_port())));
        let existing = self.admission_rule(object);
        let rule = match &existing {
            Some(rule) => rule.urn.clone(),
            None => self.free_name(&urn.sibling(Kind::SecurityGroupRule, &format!("{}-lb", urn.name()))),
        };
        let spec = json!({ "direction": "ingress", "protocol": "tcp", "ports": { "list": ports }, "sourceRef": balancer.addresses });
        let wanted = self.put(&rule, &spec)?;
        match existing {
            None => self.create(wanted, Some(urn))?,
            Some(old) if old.spec != wanted.spec => self.update(&rule, |put| put.spec = wanted.spec)?,
            Some(_) => {}
        }
        let closed = self.state().members_closed_to_proxy(&balancer, MAX_VERDICTS);
        for group in BTreeSet::from_iter(closed.into_iter().filter_map(|member| member.group)) {
            self.update_rule_refs(&group, |rules| rules.push(Reference::to_urn(&rule)))?;
        }
        Ok(())
    }

    /// Takes a balancer's rule out of all security groups, and deletes it.
    pub(super) fn withdraw_admission(&mut self, balancer: &Object) -> Result<(), Refusal> {
        let Some(rule) = self.admission_rule(balancer) else { return Ok(()) };
        let state = self.state().clone();
        for group in
            state.of_tenant(Kind::SecurityGroup, rule.urn.tenant()).filter(|group| !group.is_deleting())
        {
            if state.targets(group, Kind::SecurityGroupRule).any(|own| own == rule.urn) {
                let is_other = |own: &Reference| {
                    state.resolve(own, Kind::SecurityGroupRule, &group.urn).ok().as_ref() != Some(&rule.urn)
                };
                self.update_rule_refs(&group.urn, |rules| rules.retain(is_other))?;
            }
        }
        self.delete(&rule.urn)
    }

    fn update_rule_refs(
        &mut self,
        group: &Urn,
        edit: impl FnOnce(&mut Vec<Reference>),
    ) -> Result<(), Refusal> {
        self.update(group, |put| {
            if let Spec::SecurityGroup(spec) = &mut put.spec {
                let rules = &mut Arc::make_mut(spec).rule_refs;
                edit(rules.get_or_insert_default());
                rules.take_if(|rules| rules.is_empty());
            }
        })
    }
}
