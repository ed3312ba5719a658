//! Checks the message catalogues in `web/src/messages`: each user-facing API message has an id, each id has an English template and a
//! French translation, and each English template still occurs in the sources.

use std::collections::{BTreeMap, BTreeSet};

use crate::Finding;
use crate::rust;
use crate::tree::{SourceFile, SourceTree};

const ENGLISH: &str = "web/src/messages/en/";
const FRENCH: &str = "web/src/messages/fr/";

/// Sources in which all messages are shown to users of the web console. Other files have only some such messages.
const USER_FACING: &[&str] = &[
    "api/src/json.rs",
    "api/src/name.rs",
    "api/src/reference.rs",
    "api/src/ssh_key.rs",
    "controller/model/src/apply/check.rs",
    "controller/model/src/apply/delete.rs",
    "controller/model/src/apply/put.rs",
    "controller/model/src/apply/wind_down.rs",
    "controller/model/src/compute/actions.rs",
    "controller/model/src/compute/devices.rs",
    "controller/model/src/compute/power.rs",
    "controller/model/src/compute/rules.rs",
    "controller/model/src/compute/ssh_keys.rs",
    "controller/model/src/core/cidr_block.rs",
    "controller/model/src/core/conflicts/wording.rs",
    "controller/model/src/core/spec",
    "controller/model/src/core/state/usage.rs",
    "controller/model/src/fleet/hosts/rules.rs",
    "controller/model/src/fleet/migration/rules.rs",
    "controller/model/src/iam/accounts.rs",
    "controller/model/src/iam/escalation.rs",
    "controller/model/src/iam/roles.rs",
    "controller/model/src/iam/tenants.rs",
    "controller/model/src/iam/workspaces.rs",
    "controller/model/src/network/address_pools.rs",
    "controller/model/src/network/addresses.rs",
    "controller/model/src/network/blocks.rs",
    "controller/model/src/network/nics.rs",
    "controller/model/src/network/routes.rs",
    "controller/model/src/network/rules.rs",
    "controller/model/src/network/security_groups.rs",
    "controller/model/src/network/trace",
    "controller/model/src/network/vni.rs",
    "controller/model/src/storage/backups/apply.rs",
    "controller/model/src/storage/backups/explain.rs",
    "controller/model/src/storage/backups/rules.rs",
    "controller/model/src/storage/images.rs",
    "controller/model/src/storage/images/capture.rs",
    "controller/model/src/storage/snapshots.rs",
    "controller/model/src/storage/snapshots/",
    "controller/model/src/storage/volumes.rs",
    "controller/model/src/storage/volumes/apply.rs",
    "controller/model/src/storage/volumes/unlock.rs",
    "controller/src/http/problem.rs",
    "controller/src/http/query.rs",
    "controller/src/service/list/",
];

/// Code that precedes literals not meant for users: log messages, text for other programs, OpenAPI descriptions and panics.
const NOT_FOR_USERS: &[&str] = &[
    "unreachable!(",
    "panic!(",
    "expect(",
    "starts_with(",
    "trim_start_matches(",
    "quoted(&text,",
    "reason =",
    "_TOKEN: &str =",
    "%fault,",
    "%error,",
    "detail:",
    "\"description\":",
    "text(",
    "part(",
];

/// Directories that may contain the source of a translated message.
const SOURCES: &[&str] = &[
    "api/src/",
    "controller/",
    "agent/src/",
    "lib/image-format/src/",
    "lib/backup-repository/src/",
    "model-gateway/src/",
];

/// The placeholder for a leading subject or a preceding sentence.
const LEADING_PLACEHOLDER: &str = "{} ";

/// Normalises `{name}` and `{0}` to `{}`, and `{name:?}` to `{:?}`, so that renaming a variable does not change the template.
fn without_names(text: &str) -> String {
    let mut template = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        let Some((hole, after)) = after.split_once('}') else { break };
        template.push_str(before);
        template.push_str(if hole.ends_with(":?") { "{:?}" } else { "{}" });
        rest = after;
    }
    template + rest
}

/// Returns whether `text` looks like prose: a lowercase word next to another one or to a placeholder.
fn is_sentence(text: &str) -> bool {
    let is_word = |part: &str| part.len() > 1 && part.bytes().all(|byte| byte.is_ascii_lowercase());
    let parts: Vec<&str> = text.split(' ').map(|part| part.trim_end_matches([',', ';', '.', ':'])).collect();
    parts.windows(2).any(|pair| {
        is_word(pair[0]) && (is_word(pair[1]) || pair[1].starts_with('{'))
            || is_word(pair[1]) && pair[0].ends_with('}')
    })
}

/// A message template in a catalogue.
struct CatalogueEntry {
    id: String,
    text: String,
    /// The file and line.
    location: String,
}

/// Returns the entries of the catalogue in `directory`, whose files have one entry per line.
fn catalogue(tree: &SourceTree, directory: &'static str) -> Vec<CatalogueEntry> {
    let mut entries = Vec::new();
    for file in tree.below(directory).filter(|file| file.path.ends_with(".json")) {
        for (at, line) in file.text.lines().enumerate() {
            let entry =
                line.trim_end_matches(',').strip_prefix("  \"").and_then(|rest| rest.strip_suffix('"'));
            if let Some((id, text)) = entry.and_then(|entry| entry.split_once("\": \"")) {
                entries.push(CatalogueEntry {
                    id: id.to_owned(),
                    text: rust::unescaped(text),
                    location: format!("{}:{}", file.path, at + 1),
                });
            }
        }
    }
    entries
}

/// Returns the string literals of `file` that users may see, with their offsets.
fn messages(file: &SourceFile) -> impl Iterator<Item = (usize, String)> {
    rust::string_literals(&file.text).into_iter().filter(|(at, text)| {
        let before = file.text[..*at].trim_end();
        !text.contains("{{") && !NOT_FOR_USERS.iter().any(|word| before.ends_with(word))
    })
}

/// Returns the argument indices that a translation uses, as in `{0}`, `{1!}` or `{2?host:hosts}`.
fn arguments(translation: &str) -> impl Iterator<Item = usize> {
    translation.split('{').skip(1).filter_map(|rest| rest.get(..1)?.parse().ok())
}

/// Finds ids that are duplicated or missing in one language, and placeholders that have no argument.
fn compare_catalogues(english: &[CatalogueEntry], french: &[CatalogueEntry]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (entries, others, other_directory) in [(english, french, FRENCH), (french, english, ENGLISH)] {
        let other_ids: BTreeSet<&str> = others.iter().map(|entry| entry.id.as_str()).collect();
        let mut ids = BTreeSet::new();
        for CatalogueEntry { id, location, .. } in entries {
            if !ids.insert(id) {
                findings.push(Finding::new(
                    location.clone(),
                    format!("defines the id {id:?} a second time"),
                    "the files of a language are merged, so one entry would replace the other",
                    "choose another id",
                ));
            }
            if !other_ids.contains(id.as_str()) {
                findings.push(Finding::new(
                    location.clone(),
                    format!("defines the id {id:?}, which is missing from {other_directory}"),
                    "a message is translated only if its id has both an English template and a translation",
                    "add the id there, or remove it here",
                ));
            }
        }
    }
    let counts: BTreeMap<&str, usize> = english
        .iter()
        .map(|entry| {
            (entry.id.as_str(), entry.text.matches("{}").count() + entry.text.matches("{:?}").count())
        })
        .collect();
    for CatalogueEntry { id, text, location } in french {
        let Some(&count) = counts.get(id.as_str()) else { continue };
        if let Some(index) = arguments(text).find(|index| *index >= count) {
            findings.push(Finding::new(
                location.clone(),
                format!("uses {{{index}}}, but the English template of {id:?} has {count} placeholders"),
                "the placeholder would be shown as empty text",
                "number the placeholders from {0}, in the order of the English template",
            ));
        }
    }
    findings
}

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    let english = catalogue(tree, ENGLISH);
    let mut findings = compare_catalogues(&english, &catalogue(tree, FRENCH));
    let templates: BTreeMap<&str, &CatalogueEntry> =
        english.iter().map(|entry| (entry.text.trim_start_matches(LEADING_PLACEHOLDER), entry)).collect();
    for file in tree.rust().filter(|file| !file.is_test()) {
        if !USER_FACING.iter().any(|prefix| file.path.starts_with(prefix)) {
            continue;
        }
        for (at, text) in messages(file) {
            let text = without_names(text.trim()).trim_start_matches(LEADING_PLACEHOLDER).to_owned();
            if is_sentence(&text) && !templates.contains_key(text.as_str()) {
                findings.push(Finding::new(
                    file.line(at),
                    format!("has the message {text:?}, which is not in the web console's catalogue"),
                    "the web console shows a message entirely in English if any part of it has no translation",
                    format!("add it to {ENGLISH}, and its translation to {FRENCH} under the same id"),
                ));
            }
        }
    }
    let sources = tree.rust().filter(|file| SOURCES.iter().any(|source| file.path.starts_with(source)));
    let literals: Vec<String> = sources.flat_map(messages).map(|(_, text)| without_names(&text)).collect();
    for (text, entry) in templates {
        if !literals.iter().any(|literal| literal.contains(text)) {
            findings.push(Finding::new(
                entry.location.clone(),
                format!("has the template {text:?} for {:?}, which no source contains", entry.id),
                "the web console recognises a message by its English template, so a reworded message is not translated",
                "update the template to match the source, or remove the id from both languages",
            ));
        }
    }
    findings
}

#[test]
fn mismatches_between_sources_and_catalogues_are_found() {
    let check = |source: &str, english: &str, french: &str, expected: usize| {
        let tree = SourceTree::from_files(&[
            ("controller/model/src/core/state/usage.rs", source),
            ("web/src/messages/en/a.json", english),
            ("web/src/messages/fr/a.json", french),
        ]);
        assert_eq!(rule(&tree).len(), expected, "{source} {english} {french}");
    };
    let source = "format!(\"{urn} is used \\\n   by {user:?}\")";
    let english = "{\n  \"in-use\": \"{} is used by {:?}\"\n}";
    let french = "{\n  \"in-use\": \"{0} est utilisé par {1}\"\n}";
    check(source, english, french, 0);
    check("format!(\"{urn} is taken by {user:?}\")", english, french, 2);
    check("f(\"is-used\")", "{}", "{}", 0);
    check(source, english, "{}", 1);
    check("", "{}", french, 1);
    check(source, english, &french.replace("{1}", "{2!}"), 1);
    check(source, english, &french.repeat(2), 1);
}
