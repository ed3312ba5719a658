//! Enforces the order of the folders in the model and in the agent's network crate, so that their features form no cycle.
//!
//! Imports alone would prove little: features add methods to shared types, and calling those needs no import. Such calls are matched
//! by name, so one goes unnoticed if an earlier folder has a method of the same name.

use std::collections::{BTreeMap, BTreeSet};

use crate::Finding;
use crate::rust;
use crate::tree::{SourceFile, SourceTree};

/// A crate whose top-level modules are ordered.
pub(crate) struct LayeredCrate {
    root: &'static str,
    /// Each module may use those before it. Any other module belongs to the top layer, which may use all of them.
    layers: &'static [&'static str],
    /// The types to which features add methods.
    shared_types: &'static [&'static str],
    /// Methods of those that have a namesake in another crate.
    namesakes: &'static [&'static str],
}

pub(crate) const MODEL: LayeredCrate = LayeredCrate {
    root: "controller/model/src/",
    layers: &[
        "core",
        "notifications",
        "billing",
        "iam",
        "network",
        "storage",
        "compute",
        "fleet",
        "cluster",
        "inference",
    ],
    shared_types: &["State", "Tx", "Object", "Planner<'_>"],
    namesakes: &["members", "skip"],
};

pub(crate) const NET: LayeredCrate = LayeredCrate {
    root: "agent/net/src/",
    layers: &[
        "error",
        "network",
        "host",
        "kernel",
        "routers",
        "balancing",
        "routing",
        "connections",
        "firewall",
        "proxy",
        "addressing",
        "tunnels",
        "edge",
        "provider_links",
        "uplink",
        "data_plane",
    ],
    shared_types: &[
        "Network",
        "Balancer",
        "Connection",
        "TrackedConnection",
        "ProviderConfig",
        "UplinkConfig",
    ],
    namesakes: &[],
};

impl LayeredCrate {
    fn layer_of(&self, module: &str) -> usize {
        self.layers.iter().position(|layer| *layer == module).unwrap_or(self.layers.len())
    }

    fn module_path<'a>(&self, file: &'a SourceFile) -> Vec<&'a str> {
        file.path.trim_start_matches(self.root).trim_end_matches(".rs").split('/').collect()
    }
}

/// Returns the methods of the shared types, each with the lowest layer that has a method of its name.
fn shared_methods<'a>(order: &LayeredCrate, files: &'a [(&SourceFile, String)]) -> BTreeMap<&'a str, usize> {
    let (mut lowest, mut shared) = (BTreeMap::new(), BTreeSet::new());
    for (file, code) in files {
        let (layer, mut is_shared) = (order.layer_of(order.module_path(file)[0]), false);
        for line in code.lines().filter(|line| !line.is_empty()) {
            if !line.starts_with(' ') {
                is_shared = order.shared_types.iter().any(|name| line == format!("impl {name} {{"));
            } else if let Some(name) =
                line.split_once(" fn ").and_then(|(_, rest)| rest.split(['(', '<']).next())
            {
                let known = lowest.entry(name).or_insert(layer);
                *known = layer.min(*known);
                shared.extend(is_shared.then_some(name));
            }
        }
    }
    lowest.retain(|name, _| shared.contains(name) && !order.namesakes.contains(name));
    lowest
}

pub(crate) fn rule(tree: &SourceTree, order: &LayeredCrate) -> Vec<Finding> {
    let sources = tree.below(order.root).filter(|file| file.is_rust() && !file.is_test());
    let files: Vec<_> = sources.map(|file| (file, rust::without_tests(&file.code))).collect();
    let (methods, mut findings) = (shared_methods(order, &files), Vec::new());
    for (file, code) in &files {
        let module = order.module_path(file);
        let layer = order.layer_of(module[0]);
        let mut report = |offset: usize, name: &str| {
            findings.push(Finding::new(
                file.line(offset),
                format!(
                    "{} uses {name}, which is above it in the order {}",
                    module[0],
                    order.layers.join(", ")
                ),
                "a feature can be understood and changed without the features that build on it",
                "import the item from its own folder, move it down, or let the top layer call both",
            ));
        };
        // An exported macro can name its own items only by their public paths. The replacement keeps the offsets.
        for path in rust::paths(&code.replace("$crate", "$macro")) {
            let supers = path.segments.iter().take_while(|segment| *segment == "super").count();
            let is_from_root = path.first() == "crate" || supers == module.len();
            if is_from_root
                && path.segments.get(supers.max(1)).is_some_and(|target| order.layer_of(target) > layer)
            {
                report(path.offset, &path.segments.join("::"));
            }
        }
        for (dot, _) in code.match_indices('.') {
            let rest = &code[dot + 1..];
            let (name, after) = rest.split_at(rest.bytes().take_while(|byte| rust::is_word(*byte)).count());
            if after.starts_with('(') && methods.get(name).is_some_and(|defined| *defined > layer) {
                report(dot, name);
            }
        }
    }
    findings
}

#[test]
fn upward_imports_and_calls_are_reported() {
    let compute = ("controller/model/src/compute/power.rs", "impl Tx {\n    pub(crate) fn set_power() {}\n}");
    for (path, code, expected) in [
        ("storage/volumes.rs", "use crate::core::state::State; use super::images;", 0),
        ("storage/volumes.rs", "use crate::compute::power;", 1),
        ("storage/volumes.rs", "use super::super::apply;", 1),
        ("storage/volumes.rs", "use crate::DesiredInstance;", 1),
        ("storage/volumes.rs", "fn f() { tx.set_power() }", 1),
        ("storage/tests.rs", "fn f() { tx.set_power() }", 0),
        ("fleet/hosts.rs", "fn f() { tx.set_power() }", 0),
        ("view.rs", "use crate::explain;", 0),
    ] {
        let tree = SourceTree::from_files(&[compute, (&format!("{}{path}", MODEL.root), code)]);
        assert_eq!(rule(&tree, &MODEL).len(), expected, "{path}: {code}");
    }
}

#[test]
fn a_feature_may_not_extend_the_data_plane() {
    for code in ["use crate::data_plane::DataPlane;", "impl crate::DataPlane {}"] {
        assert_eq!(
            rule(&SourceTree::from_files(&[("agent/net/src/balancing.rs", code)]), &NET).len(),
            1,
            "{code}"
        );
    }
}
