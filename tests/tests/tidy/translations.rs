//! Checks the message catalogues in `web/src/messages`: each user-facing API message has an id, and each id has a French translation.
//!
//! `message!` gives an id its English template. A text that travels without an id has its template in `en/`, which must match the source.

use std::collections::{BTreeMap, BTreeSet};

use crate::rust;
use crate::tree::{SourceFile, SourceTree};
use crate::{Exceptions, Finding, stale};

const ENGLISH: &str = "web/src/messages/en/";
const FRENCH: &str = "web/src/messages/fr/";

/// Sources in which all messages are shown to users of the web console, apart from [`UNTRANSLATED`]. The whole model is listed, so that
/// a new feature is covered from its first message on. Other files have only some such messages.
const USER_FACING: &[&str] = &[
    "api/src/certificate",
    "api/src/inference",
    "api/src/json.rs",
    "api/src/load_balancer",
    "api/src/name.rs",
    "api/src/nat_gateway",
    "api/src/reference.rs",
    "api/src/ssh_key.rs",
    "controller/model/src/",
    "controller/src/http/problem.rs",
    "controller/src/http/query.rs",
    "controller/src/service/list/",
];

/// Files of [`USER_FACING`], or prefixes of their paths, that have messages without a translation, and what those messages are.
const UNTRANSLATED: Exceptions = &[
    (
        "controller/model/src/apply/batch.rs",
        "the prefix of a refusal in a client's batch, which the web console does not send",
    ),
    ("controller/model/src/apply/mod.rs", "refusals of the leader's and the hosts' entries"),
    ("controller/model/src/apply/report.rs", "refusals of the hosts' entries"),
    ("controller/model/src/audit.rs", "refusals of the controllers' entries"),
    ("controller/model/src/cluster/", "operations on the control plane, which only the CLI offers"),
    ("controller/model/src/core/conflicts.rs", "titles in the manual"),
    ("controller/model/src/core/conflicts/activity.rs", "titles in the manual"),
    ("controller/model/src/core/envelope.rs", "errors for the log"),
    ("controller/model/src/core/explanation.rs", "details for operators"),
    ("controller/model/src/core/object", "errors in stored data, for the log"),
    ("controller/model/src/core/stored_failures.rs", "details for operators, and the wording of 0.2.0"),
    ("controller/model/src/core/transition.rs", "descriptions of steps, for the manual and for operators"),
    ("controller/model/src/core/version.rs", "errors at startup, and during an upgrade"),
    ("controller/model/src/fixture", "test data"),
    ("controller/model/src/notifications/queue.rs", "refusals of the leader's entries"),
    ("controller/model/src/fleet/failover/evacuate.rs", "refusals of the leader's entries"),
    ("controller/model/src/fleet/failover/fence.rs", "refusals of the leader's entries"),
    ("controller/model/src/fleet/failover/undo.rs", "the adoption of orphans, which only the CLI offers"),
    ("controller/model/src/fleet/hosts.rs", "details for operators"),
    ("controller/model/src/fleet/hosts/enrolment.rs", "refusals for a joining agent"),
    ("controller/model/src/fleet/hosts/explain.rs", "details for operators"),
    ("controller/model/src/fleet/migration/drain_status.rs", "details for operators"),
    ("controller/model/src/fleet/migration/guests.rs", "refusals of the leader's entries"),
    ("controller/model/src/fleet/migration/obstacle.rs", "details for operators"),
    ("controller/model/src/fleet/orphans", "orphans, which only the CLI shows"),
    ("controller/model/src/fleet/placement/apply.rs", "refusals of the leader's entries"),
    ("controller/model/src/invariants", "violations, which only tests report"),
    ("controller/model/src/network/host_addresses.rs", "refusals for a joining agent"),
    ("controller/model/src/network/policy/", "the network policy, which only the CLI changes"),
    ("controller/model/src/storage/backups/target_reports.rs", "refusals of the hosts' entries"),
    ("controller/model/src/storage/images/download.rs", "refusals of the leader's entries"),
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

/// Removes the placeholder for a leading subject or for the preceding text, which a source may add elsewhere.
fn without_subject(template: &str) -> &str {
    let rest = template.trim_start_matches("{} ");
    rest.strip_prefix("{}").filter(|rest| rest.starts_with("; and ")).unwrap_or(rest)
}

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

/// Returns the ids and templates in the calls of `message!`, and reports an id that has two templates.
fn declared_messages(tree: &SourceTree, findings: &mut Vec<Finding>) -> BTreeMap<String, CatalogueEntry> {
    let mut declared = BTreeMap::<String, CatalogueEntry>::new();
    for file in tree.below("controller/").filter(|file| file.is_rust() && !file.is_test()) {
        for pair in rust::string_literals(&file.text).windows(2) {
            let [(at, id), (_, template)] = pair else { continue };
            if !file.text[..*at].trim_end().ends_with("message!(") {
                continue;
            }
            let entry = CatalogueEntry {
                id: id.clone(),
                text: without_names(template.trim()),
                location: file.line(*at),
            };
            if let Some(other) = declared.get(id).filter(|other| other.text != entry.text) {
                findings.push(Finding::new(
                    entry.location.clone(),
                    format!("gives the id {id:?} another template than {}", other.location),
                    "an id has one translation",
                    "use the same template, or another id",
                ));
            }
            declared.insert(id.clone(), entry);
        }
    }
    declared
}

/// Returns the argument indices that a translation uses, as in `{0}`, `{1!}` or `{2?host:hosts}`.
fn arguments(translation: &str) -> impl Iterator<Item = Option<usize>> {
    translation.split('{').skip(1).map(|rest| rest.get(..1).and_then(|index| index.parse().ok()))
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
        if arguments(text).any(|index| index.is_none_or(|index| index >= count)) {
            findings.push(Finding::new(
                location.clone(),
                format!("has a placeholder without an argument; the English template of {id:?} has {count}"),
                "the placeholder would be shown as empty text",
                "number the placeholders from {0}, in the order of the English template",
            ));
        }
    }
    findings
}

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    check_messages(tree, UNTRANSLATED)
}

fn check_messages(tree: &SourceTree, exceptions: Exceptions) -> Vec<Finding> {
    let mut needed = Vec::new();
    let (mut english, mut findings) = (catalogue(tree, ENGLISH), Vec::new());
    let declared = declared_messages(tree, &mut findings);
    // Such an entry keeps an earlier wording, which stored texts or other programs still have.
    let earlier: Vec<_> = english.extract_if(.., |entry| declared.contains_key(&entry.id)).collect();
    english.extend(declared.into_values());
    findings.extend(compare_catalogues(&english, &catalogue(tree, FRENCH)));
    let templates: BTreeMap<&str, &CatalogueEntry> =
        english.iter().map(|entry| (without_subject(&entry.text), entry)).collect();
    for file in tree.rust().filter(|file| !file.is_test()) {
        if !USER_FACING.iter().any(|prefix| file.path.starts_with(prefix)) {
            continue;
        }
        for (at, text) in messages(file) {
            let text = without_subject(&without_names(text.trim())).to_owned();
            if !is_sentence(&text)
                || templates.contains_key(text.as_str())
                || earlier.iter().any(|entry| entry.text == text)
            {
                continue;
            }
            if let Some((prefix, _)) = exceptions.iter().find(|(prefix, _)| file.path.starts_with(prefix)) {
                needed.push(*prefix);
            } else {
                findings.push(Finding::new(
                    file.line(at),
                    format!("has the message {text:?}, which is not in the web console's catalogue"),
                    "the web console shows a message entirely in English if any part of it has no translation",
                    format!(
                        "give it an id with message!, or in {ENGLISH}, and add its translation to {FRENCH}; if the web console never shows \
                         it, list the file in UNTRANSLATED in tests/tests/tidy/translations.rs"
                    ),
                ));
            }
        }
    }
    findings.extend(stale("UNTRANSLATED", exceptions, &needed));
    let sources = tree.rust().filter(|file| SOURCES.iter().any(|source| file.path.starts_with(source)));
    let literals: Vec<String> = sources.flat_map(messages).map(|(_, text)| without_names(&text)).collect();
    for (text, entry) in templates.into_iter().filter(|(_, entry)| entry.location.starts_with(ENGLISH)) {
        if !literals.iter().any(|literal| literal.contains(text)) {
            findings.push(Finding::new(
                entry.location.clone(),
                format!("has the template {text:?} for {:?}, which no source contains", entry.id),
                "the web console recognises a text without an id by its template, so a reworded message is not translated",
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
            ("controller/model/src/new_feature.rs", source),
            ("web/src/messages/en/a.json", english),
            ("web/src/messages/fr/a.json", french),
        ]);
        assert_eq!(check_messages(&tree, &[]).len(), expected, "{source} {english} {french}");
    };
    let source = "format!(\"{urn} is used \\\n   by {user:?}\")";
    let english = "{\n  \"in-use\": \"{} is used by {:?}\"\n}";
    let french = "{\n  \"in-use\": \"{0} est utilisé par {1}\"\n}";
    check(source, english, french, 0);
    let reworded = "message!(\"in-use\", \"{urn} is taken by {user:?}\")";
    check(reworded, "{}", french, 0);
    check(reworded, english, french, 0);
    check(reworded, "{}", "{}", 1);
    check("message!(\"in-use\", \"{urn} is taken\")", "{}", french, 1);
    check(&format!("message!(\"in-use\", \"{{a}}/{{b}}\") {reworded}"), "{}", french, 1);
    check("format!(\"{urn} is taken by {user:?}\")", english, french, 2);
    check("f(\"is-used\")", "{}", "{}", 0);
    check(source, english, "{}", 1);
    check("", "{}", french, 1);
    check(source, english, &french.replace("{1}", "{2!}"), 1);
    check(source, english, &french.replace("{1}", "{}"), 1);
    check(source, english, &french.repeat(2), 1);
}
