//! The public types and constants of `api/`, read from its formatted source. `client.rs` covers its functions.
//!
//! A line that lists all fields or variants changes with every addition, so the addition fails as a removal would.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::interfaces::contract::Lines;

/// The enums that may gain variants. The first two are exceptions in the guarantee; `Kind`, the third, comes from a macro. Servers
/// never send the others as these types.
const OPEN_ENUMS: [&str; 4] = ["Countable", "Provider", "ErrorCode", "Workflow"];

/// The first lines of the tables whose rows are the variants of an enum, with its name.
const TABLES: [(&str, &str); 3] =
    [("providers! {", "Provider"), ("quota_items! {", "Countable"), ("workflows! {", "Workflow")];

/// Returns the lines for the sources in `directory`. `routes` are the lines of the OpenAPI document.
pub(crate) fn current(directory: &Path, routes: &Lines) -> Lines {
    let schemas = |side: &str| -> BTreeSet<&str> {
        let subjects = routes.iter().filter_map(|line| line.strip_prefix(side));
        subjects.filter_map(|rest| rest.split(|next: char| !next.is_alphanumeric()).next()).collect()
    };
    let (answers, requests) = (schemas("answer "), schemas("request "));
    let is_only_received = |name: &str| {
        name.ends_with("Status")
            || name.ends_with("Report")
            || answers.contains(name) && !requests.contains(name)
    };
    let mut lines = Lines::new();
    for (module, text) in sources(directory, None) {
        read(&module, &text, &is_only_received, &mut lines);
    }
    lines
}

/// Returns the text of each file with its top-level module, so that items can move between the files of a module.
fn sources(directory: &Path, module: Option<&str>) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for path in fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path()) {
        let module = module.or(path.file_stem().and_then(|stem| stem.to_str())).expect("a name");
        match path.is_dir() {
            true => found.extend(sources(&path, Some(module))),
            false => found.push((module.to_owned(), fs::read_to_string(&path).expect("text"))),
        }
    }
    found
}

fn read(module: &str, text: &str, is_only_received: &dyn Fn(&str) -> bool, lines: &mut Lines) {
    let (mut attributes, mut owner) = (String::new(), String::new());
    let mut rest = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    while let Some(line) = rest.next() {
        if let Some(name) = line.strip_prefix("impl ") {
            owner = format!("{}::", identifier(name));
        } else if line == "}" {
            owner.clear();
        }
        let constant = line.trim_start().strip_prefix("pub const ").filter(|rest| !rest.starts_with("fn "));
        if let Some((declaration, _)) = constant.and_then(|rest| rest.split_once(" =")) {
            lines.insert(format!("const {module}::{owner}{declaration}"));
        }
        let item = ["struct", "enum"].into_iter().find_map(|keyword| {
            Some((keyword, identifier(line.strip_prefix(&format!("pub {keyword} "))?)))
                .filter(|_| line.ends_with('{'))
        });
        let table = TABLES.iter().find(|(start, _)| line == *start).map(|(_, name)| ("enum", *name));
        if let Some((keyword, name)) = item.or(table) {
            let body: Vec<&str> = rest.by_ref().take_while(|line| *line != "}").collect();
            let subject = format!("{keyword} {module}::{name}");
            let (members, is_closed) = match keyword {
                "struct" => fields(&body, &attributes, is_only_received(name)),
                _ => variants(&body, &attributes, name),
            };
            lines.extend(members.iter().map(|member| format!("{subject} has {member}")));
            let names: Vec<&str> = members.iter().map(|member| identifier(member)).collect();
            lines.extend(is_closed.then(|| format!("{subject} has only {}", names.join(", "))));
        }
        attributes = if line.starts_with("#[") { attributes + line } else { String::new() };
    }
}

fn identifier(text: &str) -> &str {
    text.split(|next: char| !next.is_alphanumeric() && next != '_').next().unwrap_or_default()
}

/// Returns the lines of an item's body that declare its members, without their indentation and comma.
fn members<'a>(body: &[&'a str]) -> impl Iterator<Item = &'a str> {
    let lines = body.iter().filter_map(|line| line.strip_prefix("    "));
    lines.filter(|line| line.starts_with(char::is_alphabetic)).map(|line| line.trim_end_matches(','))
}

/// Returns the public fields of a struct, and whether programs build it with a literal.
fn fields(body: &[&str], attributes: &str, is_only_received: bool) -> (Vec<String>, bool) {
    let public: Vec<String> =
        members(body).filter_map(|line| line.strip_prefix("pub ")).map(str::to_owned).collect();
    let has_literal = public.len() == members(body).count() && !attributes.contains("non_exhaustive");
    // A response that rejects unknown fields cannot gain any either.
    (public, has_literal && (!is_only_received || attributes.contains("deny_unknown_fields")))
}

/// Returns the variants of an enum, and whether programs match or parse it exhaustively.
fn variants(body: &[&str], attributes: &str, name: &str) -> (Vec<String>, bool) {
    let is_exhaustive = !attributes.contains("non_exhaustive") || attributes.contains("Deserialize");
    (
        members(body).map(|line| line.split(" {").next().unwrap_or(line).to_owned()).collect(),
        is_exhaustive && !OPEN_ENUMS.contains(&name),
    )
}

#[test]
fn only_open_types_may_grow() {
    let is_compatible = |before: &str, after: &str| {
        let [before, after] = [before, after].map(|text| {
            let mut lines = Lines::new();
            read("m", text, &|name| name == "AStatus", &mut lines);
            lines
        });
        before.is_subset(&after) && !before.is_empty()
    };
    let grown = |head: &str, member: &str, more: &str| {
        is_compatible(
            &format!("{head} {{\n    {member},\n}}"),
            &format!("{head} {{\n    {member},\n    {more},\n}}"),
        )
    };
    for (head, may_grow) in
        [("pub struct A", false), ("#[non_exhaustive]\npub struct A", true), ("pub struct AStatus", true)]
    {
        assert_eq!(grown(head, "pub a: u8", "pub b: u8"), may_grow, "{head}");
        assert_eq!(grown(head, "pub a: u8", "b: u8"), may_grow, "{head}");
    }
    for (head, may_grow) in [
        ("pub enum A", false),
        ("#[non_exhaustive]\npub enum A", true),
        ("#[derive(Deserialize)]\n#[non_exhaustive]\npub enum A", false),
        ("pub enum Countable", true),
    ] {
        assert_eq!(grown(head, "X", "Y"), may_grow, "{head}");
    }
    let constant = |length: u8| format!("impl A {{\n    pub const ALL: [A; {length}] = [\n    ];\n}}");
    assert!(is_compatible(&constant(8), &constant(8)) && !is_compatible(&constant(8), &constant(9)));
}
