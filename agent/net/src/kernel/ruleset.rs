//! An nftables table as a value, and the commands that apply only the differences between two tables.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

/// The table that Rempart has in every namespace.
pub(crate) const MAIN_TABLE: &str = "inet rempart";

/// Sets, maps and chains of a table, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ruleset {
    /// The family and the name of the table, unless it is [`MAIN_TABLE`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    table: Option<String>,
    sets: BTreeMap<String, Set>,
    chains: BTreeMap<String, Chain>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Set {
    /// `set` or `map`.
    kind: String,
    /// The set's type and flags.
    declaration: String,
    /// Elements by key. The value is the target in a map, and empty in a set.
    elements: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Chain {
    /// Type, hook, priority and policy of a base chain; else empty.
    declaration: String,
    rules: Vec<String>,
}

impl Ruleset {
    pub(crate) fn in_table(table: &str) -> Ruleset {
        Ruleset { table: Some(table.to_owned()), ..Ruleset::default() }
    }

    fn table(&self) -> &str {
        self.table.as_deref().unwrap_or(MAIN_TABLE)
    }

    pub(crate) fn set(&mut self, name: &str, declaration: &str, elements: impl IntoIterator<Item = String>) {
        let elements = elements.into_iter().map(|key| (key, String::new())).collect();
        let set = Set { kind: "set".to_owned(), declaration: declaration.to_owned(), elements };
        self.sets.insert(name.to_owned(), set);
    }

    pub(crate) fn map(
        &mut self,
        name: &str,
        declaration: &str,
        elements: impl IntoIterator<Item = (String, String)>,
    ) {
        let elements = elements.into_iter().collect();
        let map = Set { kind: "map".to_owned(), declaration: declaration.to_owned(), elements };
        self.sets.insert(name.to_owned(), map);
    }

    pub(crate) fn chain(&mut self, name: &str, declaration: &str, rules: impl IntoIterator<Item = String>) {
        let chain = Chain { declaration: declaration.to_owned(), rules: rules.into_iter().collect() };
        self.chains.insert(name.to_owned(), chain);
    }

    /// Returns the keys of a set's elements.
    pub(crate) fn elements(&self, set: &str) -> impl Iterator<Item = &String> {
        self.sets.get(set).into_iter().flat_map(|set| set.elements.keys())
    }

    /// Returns the commands that replace any existing table with this one.
    pub(crate) fn full_script(&self) -> String {
        let table = self.table();
        format!("add table {table}\ndelete table {table}\nadd table {table}\n")
            + &self.difference(&Ruleset::default())
    }

    /// Returns the commands that turn the table `old` into this one in one transaction, touching only the differences. Returns
    /// `None` if another version of the agent declared a set or chain differently, which nftables cannot change in place.
    pub(crate) fn script_since(&self, old: &Ruleset) -> Option<String> {
        let sets = self.sets.iter().filter_map(|(name, set)| Some((set, old.sets.get(name)?)));
        let chains = self.chains.iter().filter_map(|(name, chain)| Some((chain, old.chains.get(name)?)));
        let same =
            sets.into_iter().all(|(new, old)| (&new.kind, &new.declaration) == (&old.kind, &old.declaration))
                && chains.into_iter().all(|(new, old)| new.declaration == old.declaration);
        same.then(|| self.difference(old))
    }

    fn difference(&self, old: &Ruleset) -> String {
        let table = self.table();
        let mut script = NftScript(String::new());
        // Sets and chains are created before the elements and rules that refer to them, and deleted after them.
        for (name, set) in &self.sets {
            if !old.sets.contains_key(name) {
                script.line(format_args!("add {} {table} {name} {{ {} }}", set.kind, set.declaration));
            }
        }
        for (name, chain) in &self.chains {
            if !old.chains.contains_key(name) {
                script.line(format_args!("add chain {table} {name} {}", block(&chain.declaration)));
            }
        }
        for (name, set) in &self.sets {
            let none = BTreeMap::new();
            let before = old.sets.get(name).map_or(&none, |set| &set.elements);
            script.elements(
                "delete",
                table,
                name,
                before.iter().filter(|(key, to)| set.elements.get(*key) != Some(to)),
                false,
            );
            script.elements(
                "add",
                table,
                name,
                set.elements.iter().filter(|(key, to)| before.get(*key) != Some(to)),
                true,
            );
        }
        for (name, chain) in &self.chains {
            let before = old.chains.get(name).map(|chain| &chain.rules);
            if before == Some(&chain.rules) {
                continue;
            }
            if before.is_some() {
                script.line(format_args!("flush chain {table} {name}"));
            }
            for rule in &chain.rules {
                script.line(format_args!("add rule {table} {name} {rule}"));
            }
        }
        let removed: BTreeSet<&String> =
            old.chains.keys().filter(|name| !self.chains.contains_key(*name)).collect();
        for name in &removed {
            script.line(format_args!("flush chain {table} {name}"));
        }
        for name in &removed {
            script.line(format_args!("delete chain {table} {name}"));
        }
        for (name, set) in old.sets.iter().filter(|(name, _)| !self.sets.contains_key(*name)) {
            script.line(format_args!("delete {} {table} {name}", set.kind));
        }
        script.0
    }
}

fn block(declaration: &str) -> String {
    if declaration.is_empty() { String::new() } else { format!("{{ {declaration} }}") }
}

struct NftScript(String);

impl NftScript {
    fn line(&mut self, line: std::fmt::Arguments<'_>) {
        // Writing to a String does not fail.
        let _ = writeln!(self.0, "{line}");
    }

    fn elements<'a>(
        &mut self,
        verb: &str,
        table: &str,
        set: &str,
        elements: impl Iterator<Item = (&'a String, &'a String)>,
        with_targets: bool,
    ) {
        let text = |(key, to): (&String, &String)| match to.as_str() {
            "" => key.clone(),
            to if with_targets => format!("{key} : {to}"),
            _ => key.clone(),
        };
        let elements: Vec<String> = elements.map(text).collect();
        if !elements.is_empty() {
            self.line(format_args!("{verb} element {table} {set} {{ {} }}", elements.join(", ")));
        }
    }
}

#[cfg(test)]
mod tests;
