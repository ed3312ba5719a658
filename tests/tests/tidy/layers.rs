//! Enforces the order of the modules in the model, the agent and the CLI, so that their features form no cycle.
//!
//! Imports alone would prove little: features add methods to shared types, and calling those needs no import. Such calls are matched
//! by name, so one goes unnoticed if an earlier folder has a method of the same name.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use crate::Finding;
use crate::rust::{self, CodePath};
use crate::tree::{SourceFile, SourceTree};

/// A folder whose modules are ordered.
pub(crate) struct LayeredFolder {
    root: &'static str,
    /// Each module may use those before it. Any other module belongs to the top layer, which may use all of them.
    layers: &'static [&'static str],
    /// Whether the modules of the top layer may also use each other.
    has_open_top: bool,
    /// The types to which features add methods.
    shared_types: &'static [&'static str],
    /// Methods of those that have a namesake in another crate.
    namesakes: &'static [&'static str],
}

pub(crate) const MODEL: LayeredFolder = LayeredFolder {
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
    has_open_top: true,
    shared_types: &["State", "Tx", "Object", "Planner<'_>"],
    namesakes: &["members", "skip"],
};

pub(crate) const NET: LayeredFolder = LayeredFolder {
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
        "encryption",
        "edge",
        "provider_links",
        "uplink",
        "data_plane",
    ],
    has_open_top: true,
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

pub(crate) const AGENT: LayeredFolder = LayeredFolder::ordered(
    "agent/src/",
    &[
        "periodic",
        "durable",
        "stop",
        "memory",
        "layout",
        "memory_file",
        "keys",
        "firmware",
        "serial_log",
        "desired",
        "identity",
        "admission",
        "disk",
        "vm",
        "ledger",
        "gpus",
        "config",
        "services",
        "uploads",
        "networks",
        "backups",
        "world",
        "plan",
        "execute",
        "fencing",
        "orphans",
        "report",
        "reconcile",
        "migration",
        "console",
        "guest_metrics",
        "telemetry",
        "session",
        "join",
        "main",
    ],
);

pub(crate) const CLI: LayeredFolder =
    LayeredFolder::ordered("cli/src/", &["plumbing", "commands", "args", "main"]);

pub(crate) const CLI_PLUMBING: LayeredFolder = LayeredFolder::ordered(
    "cli/src/plumbing/",
    &[
        "untrusted",
        "quantity",
        "argument",
        "kinds",
        "failure",
        "input",
        "atomic_file",
        "config",
        "credential",
        "scope_options",
        "screen",
        "table",
        "terminal",
        "session",
        "wording",
        "host_status",
        "columns",
        "output",
        "listing",
        "addresses",
        "wait",
        "missing",
        "workflow",
        "preflight",
        "catalogue",
    ],
);

/// Lists only the commands on which others build.
pub(crate) const CLI_COMMANDS: LayeredFolder = LayeredFolder::ordered(
    "cli/src/commands/",
    &[
        "resources",
        "apply",
        "change",
        "launch",
        "power",
        "resize",
        "console",
        "ssh",
        "image",
        "endpoint",
        "export",
        "usage",
        "import",
        "snapshot",
        "security_group",
        "user",
        "fleet",
        "migration",
        "net",
        "web",
        "login",
        "dependence",
    ],
);

impl LayeredFolder {
    /// Returns an order for modules that add no methods to each other's types.
    const fn ordered(root: &'static str, layers: &'static [&'static str]) -> LayeredFolder {
        LayeredFolder { root, layers, has_open_top: false, shared_types: &[], namesakes: &[] }
    }

    /// Returns the module of this folder that `path` leads to, from the file with the path `module`.
    fn target<'a>(&self, path: &'a CodePath, module: &[&str]) -> Option<&'a str> {
        let supers = path.segments.iter().take_while(|segment| *segment == "super").count();
        if supers == module.len() {
            return path.segments.get(supers).map(String::as_str);
        }
        let (_, parents) = self.root.split_once("src/")?;
        let mut segments = path.segments.iter().map(String::as_str);
        let mut prefix = ["crate"].into_iter().chain(parents.split_terminator('/'));
        if prefix.all(|parent| segments.next() == Some(parent)) { segments.next() } else { None }
    }

    fn may_use(&self, module: &str, target: &str) -> bool {
        match self.layer_of(target).cmp(&self.layer_of(module)) {
            Ordering::Less => true,
            Ordering::Equal => target == module || self.has_open_top,
            Ordering::Greater => false,
        }
    }

    fn layer_of(&self, module: &str) -> usize {
        self.layers.iter().position(|layer| *layer == module).unwrap_or(self.layers.len())
    }

    fn module_path<'a>(&self, file: &'a SourceFile) -> Vec<&'a str> {
        file.path.trim_start_matches(self.root).trim_end_matches(".rs").split('/').collect()
    }
}

/// Returns the methods of the shared types, each with the lowest layer that has a method of its name.
fn shared_methods<'a>(order: &LayeredFolder, files: &'a [(&SourceFile, String)]) -> BTreeMap<&'a str, usize> {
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

pub(crate) fn rule(tree: &SourceTree, order: &LayeredFolder) -> Vec<Finding> {
    let sources = tree.below(order.root).filter(|file| file.is_rust() && !file.is_test());
    let files: Vec<_> = sources.map(|file| (file, rust::without_tests(file.code()))).collect();
    let (methods, mut findings) = (shared_methods(order, &files), Vec::new());
    for (file, code) in &files {
        let module = order.module_path(file);
        let layer = order.layer_of(module[0]);
        let mut report = |offset: usize, name: &str| {
            findings.push(Finding::new(
                file.line(offset),
                format!(
                    "{} uses {name}, which is not before it in the order {}",
                    module[0],
                    order.layers.join(", ")
                ),
                "a feature can be understood and changed without the features that build on it",
                "import the item from its own folder, move it down, let the top layer call both, or add its module to tests/tests/tidy/layers.rs",
            ));
        };
        // An exported macro can name its own items only by their public paths. The replacement keeps the offsets.
        for path in rust::paths(&code.replace("$crate", "$macro")) {
            if order.target(&path, &module).is_some_and(|target| !order.may_use(module[0], target)) {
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

#[test]
fn a_command_builds_only_on_listed_commands() {
    for (path, code, expected) in [
        ("cd.rs", "use crate::commands::{cd, launch}; use crate::plumbing::wait; use super::apply;", 0),
        ("cd.rs", "use super::nic;", 1),
        ("apply/write.rs", "use crate::commands::launch; use super::documents;", 1),
    ] {
        let tree = SourceTree::from_files(&[(&format!("{}{path}", CLI_COMMANDS.root), code)]);
        assert_eq!(rule(&tree, &CLI_COMMANDS).len(), expected, "{path}: {code}");
    }
}
