//! Enforces the order of the model's folders, so that its features form no cycle.
//!
//! Imports alone would prove little: features add methods to `State`, `Tx`, `Object` and `Planner`, and calling those needs no import. Such
//! calls are matched by name, so one goes unnoticed if an earlier folder has a method of the same name.

use std::collections::{BTreeMap, BTreeSet};

use crate::Finding;
use crate::rust;
use crate::tree::{SourceFile, SourceTree};

const MODEL: &str = "controller/model/src/";

/// Each folder may use those before it. Any other module belongs to the top layer, which may use all of them.
const LAYERS: &[&str] = &["core", "iam", "network", "storage", "compute", "fleet", "cluster", "inference"];

/// Methods of the model that have a namesake in `api` or in the standard library.
const NAMESAKES: &[&str] = &["members", "skip"];

fn layer_of(module: &str) -> usize {
    LAYERS.iter().position(|layer| *layer == module).unwrap_or(LAYERS.len())
}

fn module_path(file: &SourceFile) -> Vec<&str> {
    file.path.trim_start_matches(MODEL).trim_end_matches(".rs").split('/').collect()
}

/// Returns the methods of the shared types, each with the lowest layer that has a method of its name.
fn shared_methods<'a>(files: &'a [(&SourceFile, String)]) -> BTreeMap<&'a str, usize> {
    let (mut lowest, mut shared) = (BTreeMap::new(), BTreeSet::new());
    for (file, code) in files {
        let (layer, mut is_shared) = (layer_of(module_path(file)[0]), false);
        for line in code.lines().filter(|line| !line.is_empty()) {
            if !line.starts_with(' ') {
                is_shared =
                    ["impl State {", "impl Tx {", "impl Object {", "impl Planner<'_> {"].contains(&line);
            } else if let Some(name) =
                line.split_once(" fn ").and_then(|(_, rest)| rest.split(['(', '<']).next())
            {
                let known = lowest.entry(name).or_insert(layer);
                *known = layer.min(*known);
                shared.extend(is_shared.then_some(name));
            }
        }
    }
    lowest.retain(|name, _| shared.contains(name) && !NAMESAKES.contains(name));
    lowest
}

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    let sources = tree.below(MODEL).filter(|file| file.is_rust() && !file.is_test());
    let files: Vec<_> = sources.map(|file| (file, rust::without_tests(&file.code))).collect();
    let (methods, mut findings) = (shared_methods(&files), Vec::new());
    for (file, code) in &files {
        let module = module_path(file);
        let layer = layer_of(module[0]);
        let mut report = |offset: usize, name: &str| {
            findings.push(Finding::new(
file.line(offset),
format!("{} uses {name}, which is above it in the order {}", module[0], LAYERS.join(", ")),
"a feature can be understood and changed without the features that build on it",
"import the item from its own folder, move it down, or let the dispatch in apply call both features",
));
        };
        for path in rust::paths(code) {
            let supers = path.segments.iter().take_while(|segment| *segment == "super").count();
            // An exported macro can name its own items only by their public paths.
            let is_from_root =
                path.first() == "crate" && !code[..path.offset].ends_with('$') || supers == module.len();
            if is_from_root && path.segments.get(supers.max(1)).is_some_and(|target| layer_of(target) > layer)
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
        let tree = SourceTree::from_files(&[compute, (&format!("{MODEL}{path}"), code)]);
        assert_eq!(rule(&tree).len(), expected, "{path}: {code}");
    }
}
