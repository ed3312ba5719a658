//! Finds or recreates the security groups of a restored instance.
//!
//! Invariant: the instance joins its original group, or one that allows at most what the original allowed at the time of the backup.
//! A group is never chosen by its name alone.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::network::SecurityGroupRuleSpec;
use rempart_api::workflow::DEFAULT_NETWORK;
use rempart_api::{Kind, Reference, Urn};
use serde_json::json;

use crate::core::object::SavedGroup;
use crate::core::planner::Planner;
use crate::core::planner::lookup::workspace_of;
use crate::core::refusal::{Refusal, list_names};
use crate::core::state::permissions::VerbSet;
use crate::network::security_groups::MAX_RULES;

/// The groups that stand for the saved ones in the new instance's workspace.
pub(super) struct RestoredGroups<'a> {
    instance: &'a Urn,
    /// Whether the instance is restored in the workspace of its backup.
    is_at_home: bool,
    saved: &'a [SavedGroup],
    restored: BTreeMap<Urn, Urn>,
    /// The groups whose peers are being restored, or have been.
    started: BTreeSet<Urn>,
}

impl<'a> RestoredGroups<'a> {
    pub(super) fn new(instance: &'a Urn, backup: &Urn, saved: &'a [SavedGroup]) -> RestoredGroups<'a> {
        let is_at_home = instance.workspace() == backup.workspace();
        RestoredGroups { instance, is_at_home, saved, restored: BTreeMap::new(), started: BTreeSet::new() }
    }

    /// Returns the group that stands for `original`.
    pub(super) fn restore(&mut self, planner: &mut Planner<'_>, original: &Urn) -> Result<Urn, Refusal> {
        if let Some(restored) = self.restored.get(original) {
            return Ok(restored.clone());
        }
        let saved = self.saved.iter().find(|saved| saved.urn == *original);
        let same = planner
            .live(original)
            .filter(|now| self.is_at_home && saved.is_some_and(|saved| saved.uid == now.uid));
        let group = match (same, saved.and_then(|saved| saved.rules.as_deref())) {
            (Some(same), _) => {
                planner.reuse(&same);
                same.urn.clone()
            }
            (None, Some(rules)) => {
                self.restore_peers(planner, original, rules)?;
                self.recreate(planner, original, rules)?
            }
            (None, None) => self.closed(planner)?,
        };
        self.restored.insert(original.clone(), group.clone());
        Ok(group)
    }

    /// Restores the instance's other groups that these rules refer to. Of two groups that refer to each other, one loses that peer.
    fn restore_peers(
        &mut self,
        planner: &mut Planner<'_>,
        original: &Urn,
        rules: &[SecurityGroupRuleSpec],
    ) -> Result<(), Refusal> {
        self.started.insert(original.clone());
        let peers = rules.iter().flat_map(|rule| rule.source_ref.iter().flatten());
        for peer in peers.filter_map(|peer| peer.resource.parse::<Urn>().ok()) {
            if !self.started.contains(&peer) && self.saved.iter().any(|saved| saved.urn == peer) {
                self.restore(planner, &peer)?;
            }
        }
        Ok(())
    }

    /// Creates a group without rules, for an instance whose rules the backup does not hold.
    pub(super) fn closed(&self, planner: &mut Planner<'_>) -> Result<Urn, Refusal> {
        let group = planner.free_name(&self.own("restored"));
        planner.create(planner.put(&group, &json!({}))?, Some(&workspace_of(&group)))?;
        planner.warn(message!(
            "workflow.closed-group",
            "the backup holds no firewall rules for {group}, so it allows no traffic; add the rules that you need"
        ));
        Ok(group)
    }

    fn own(&self, suffix: &str) -> Urn {
        let name: String = format!("{}-{suffix}", self.instance.name()).chars().take(120).collect();
        self.instance.sibling(Kind::SecurityGroup, name.trim_end_matches(['-', '.']))
    }

    /// Returns a group with the saved rules: one of the original's name if it has them or is free, or else a new one.
    fn recreate(
        &self,
        planner: &mut Planner<'_>,
        original: &Urn,
        saved: &[SecurityGroupRuleSpec],
    ) -> Result<Urn, Refusal> {
        let namesake = self.instance.sibling(Kind::SecurityGroup, original.name());
        let reuse = |planner: &mut Planner<'_>| {
            // Later launches rely on `default`, so it is only ever created with its usual rules.
            if namesake.name() == DEFAULT_NETWORK && planner.live(&namesake).is_none() {
                planner.create_default_group(&namesake)?;
            }
            let existing = planner.read(&namesake)?;
            if planner.state().flattened_rules(&existing)
                != self.translate(planner, original, &namesake, saved).0
            {
                return planner.check_free(&namesake);
            }
            planner.reuse(&existing);
            Ok(())
        };
        let is_free = planner.state().get(&namesake).is_none() && namesake.name() != DEFAULT_NETWORK;
        let is_reused = planner.attempt(reuse).is_ok();
        let group =
            if is_reused || is_free { namesake } else { planner.free_name(&self.own(original.name())) };
        let (rules, missing) = self.translate(planner, original, &group, saved);
        if !is_reused {
            planner.create(planner.put(&group, &json!({ "rules": rules }))?, Some(&workspace_of(&group)))?;
        }
        if !missing.is_empty() {
            let names = list_names(missing.into_iter());
            planner.warn(message!(
                "workflow.rules-omitted",
                "{group} omits rules for peers that do not exist here ({names}); check its rules"
            ));
        }
        if saved.len() > MAX_RULES {
            planner.warn(message!(
                "workflow.rules-truncated",
                "{group} has only the first {MAX_RULES} rules of the original; check its rules"
            ));
        }
        Ok(group)
    }

    /// Rewrites the rules of `original` for `group`, and returns them with the names of the peers that were dropped.
    fn translate(
        &self,
        planner: &Planner<'_>,
        original: &Urn,
        group: &Urn,
        saved: &[SecurityGroupRuleSpec],
    ) -> (Vec<SecurityGroupRuleSpec>, BTreeSet<String>) {
        let usable = |urn: Urn| {
            let is_near = urn.workspace() == group.workspace() || planner.may(&urn, VerbSet::GET);
            (is_near && planner.live(&urn).is_some()).then_some(urn)
        };
        let peer = |peer: &Reference| {
            // Anything but a URN is an address or a block.
            let Ok(urn) = peer.resource.parse::<Urn>() else { return Some(peer.clone()) };
            let here = match self.restored.get(&urn) {
                _ if urn == *original => Some(group.clone()),
                Some(restored) => Some(restored.clone()),
                // Every gateway stands for the same addresses: those outside the network.
                None if urn.kind() == Kind::InternetGateway => [urn.name(), DEFAULT_NETWORK]
                    .into_iter()
                    .find_map(|name| usable(group.sibling(urn.kind(), name))),
                None => usable(urn).filter(|_| self.is_at_home),
            };
            here.as_ref().map(Reference::to_urn)
        };
        let mut missing = BTreeSet::new();
        let rules = saved.iter().take(MAX_RULES).filter_map(|rule| {
            let Some(peers) = &rule.source_ref else { return Some(rule.clone()) };
            let mut kept = Vec::new();
            for one in peers {
                match peer(one) {
                    Some(here) => kept.push(here),
                    None => missing.extend(one.resource.rsplit('/').next().map(str::to_owned)),
                }
            }
            // A rule without peers would match every address.
            (!kept.is_empty()).then(|| SecurityGroupRuleSpec { source_ref: Some(kept), ..rule.clone() })
        });
        (rules.collect(), missing)
    }
}
