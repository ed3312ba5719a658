//! Style and architecture rules, enforced as tests.
//!
//! A rule is a function from the [`tree::SourceTree`] to [`Finding`]s; each finding states the problem, why it matters and how to fix it.
//! Each rule shares a file with bad samples, which prove that it can fail.
//!
//! | file | rules |
//! |---|---|
//! | `dependencies.rs` | dependencies between crates and between controller modules; libraries confined to adapters |
//! | `layers.rs`, `kinds.rs` | the order of the modules in the model, the agent and the CLI; the modules that may name a kind |
//! | `purity.rs` | APIs that the model must not use |
//! | `structure.rs` | sizes and names of files, module docs, `unsafe` |
//! | `forbidden.rs` | registries, developers' paths, sleeps in tests, killing by name |
//! | `manifests.rs` | shared lints and dependencies, workspace membership |
//! | `migrations.rs` | names and numbers of migrations |
//! | `guarantees.rs` | tests that the pages on security and invariants cite |
//! | `phrases.rs` | text that released programs match, or that is stored |
//! | `links.rs` | links in the documentation |
//! | `web_console.rs` | constructs forbidden in the web console |
//! | `translations.rs` | French translations of API messages in the web console |
//! | `budget.rs`, `guards.rs` | the time of CI; the tests that never leave it |
//! | `external.rs` | licences of dependencies (cargo-deny), and Python (ruff) |
//!
//! These tests depend only on std, so they run even when everything else is broken.

mod budget;
mod dependencies;
mod external;
mod forbidden;
mod guarantees;
mod guards;
mod kinds;
mod layers;
mod links;
mod manifests;
mod migrations;
mod phrases;
mod purity;
mod rust;
mod structure;
mod translations;
mod tree;
mod web_console;

use std::sync::OnceLock;

use tree::SourceTree;

/// A rule violation.
#[derive(Debug)]
pub(crate) struct Finding {
    /// `path` or `path:line`.
    location: String,
    message: String,
    reason: &'static str,
    advice: String,
}

impl Finding {
    pub(crate) fn new(
        at: impl Into<String>,
        message: impl Into<String>,
        why: &'static str,
        next: impl Into<String>,
    ) -> Finding {
        Finding { location: at.into(), message: message.into(), reason: why, advice: next.into() }
    }
}

impl std::fmt::Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}\n    why:  {}\n    next: {}", self.location, self.message, self.reason, self.advice)
    }
}

/// Files that are exempt from a rule, each with a reason.
pub(crate) type Exceptions = &'static [(&'static str, &'static str)];

/// Reports entries of `exceptions` that are no longer needed, so that they cannot hide later violations.
pub(crate) fn stale(list: &str, exceptions: Exceptions, needed: &[&str]) -> Vec<Finding> {
    exceptions
        .iter()
        .filter(|(path, _)| !needed.contains(path))
        .map(|(path, _)| {
            Finding::new(
                *path,
                format!("is listed in {list} but needs no exception"),
                "an unused exception would hide the next violation",
                format!("remove its entry from {list} in tests/tests/tidy"),
            )
        })
        .collect()
}

fn enforce(rule: fn(&SourceTree) -> Vec<Finding>) {
    static CHECKOUT: OnceLock<SourceTree> = OnceLock::new();
    let findings: Vec<String> =
        rule(CHECKOUT.get_or_init(SourceTree::checkout)).iter().map(Finding::to_string).collect();
    if !findings.is_empty() {
        eprintln!("{}\n\nfindings: {}", findings.join("\n\n"), findings.len());
        // Fail without a backtrace, which would only show the rule's caller.
        std::panic::resume_unwind(Box::new("findings"));
    }
}

#[test]
fn crate_dependencies_follow_the_layers() {
    enforce(dependencies::between_crates);
}

#[test]
fn controller_imports_follow_the_layers() {
    enforce(dependencies::inside_the_controller);
}

#[test]
fn libraries_stay_behind_their_adapters() {
    enforce(dependencies::behind_adapters);
}

#[test]
fn model_features_form_no_cycle() {
    enforce(|tree| layers::rule(tree, &layers::MODEL));
}

#[test]
fn network_features_form_no_cycle() {
    enforce(|tree| layers::rule(tree, &layers::NET));
}

#[test]
fn agent_modules_follow_their_order() {
    enforce(|tree| layers::rule(tree, &layers::AGENT));
}

#[test]
fn cli_modules_follow_their_order() {
    enforce(|tree| layers::rule(tree, &layers::CLI));
    enforce(|tree| layers::rule(tree, &layers::CLI_PLUMBING));
    enforce(|tree| layers::rule(tree, &layers::CLI_COMMANDS));
}

#[test]
fn kinds_are_named_only_by_their_features() {
    enforce(kinds::rule);
}

#[test]
fn the_model_is_pure() {
    enforce(purity::rule);
}

#[test]
fn files_are_short() {
    enforce(structure::short_files);
}

#[test]
fn module_names_are_descriptive() {
    enforce(structure::descriptive_names);
}

#[test]
fn modules_open_with_docs() {
    enforce(structure::module_docs);
}

#[test]
fn unsafe_is_listed() {
    enforce(structure::unsafe_code);
}

#[test]
fn no_registry_host_is_mentioned() {
    enforce(forbidden::registries);
}

#[test]
fn no_developer_path_is_mentioned() {
    enforce(forbidden::developer_paths);
}

#[test]
fn tests_wait_for_events_not_for_time() {
    enforce(forbidden::sleeps);
}

#[test]
fn nothing_kills_by_name() {
    enforce(forbidden::killing_by_name);
}

#[test]
fn manifests_share_lints_and_dependencies() {
    enforce(manifests::rule);
}

#[test]
fn migrations_are_named_and_numbered() {
    enforce(migrations::rule);
}

#[test]
fn guarantees_cite_existing_tests() {
    enforce(guarantees::rule);
}

#[test]
fn interface_phrases_are_unchanged() {
    enforce(phrases::rule);
}

#[test]
fn links_resolve() {
    enforce(links::rule);
}

#[test]
fn web_console_never_renders_text_as_markup() {
    enforce(web_console::rule);
}

#[test]
fn api_messages_have_french_translations() {
    enforce(translations::rule);
}

#[test]
fn ci_fits_its_time_budget() {
    enforce(budget::rule);
}

#[test]
fn guards_stay_in_ci() {
    enforce(guards::rule);
}
