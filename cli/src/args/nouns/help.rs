//! Derives the help of each noun-verb command from the command that it is equivalent to.

use clap::{Command, Subcommand as _};
use rempart_api::{Kind, Scope};

use crate::commands::create;
use crate::plumbing::kinds;

/// Returns the top-level commands that have noun-verb forms.
pub(super) fn nouns() -> impl Iterator<Item = &'static str> {
    super::derived::kinds_with_noun().into_iter().map(kinds::word).chain(["controller"])
}

/// Returns the command that `rempart NOUN VERB` is equivalent to, or `None` if it has no other spelling.
pub(crate) fn equivalent(noun: &str, verb: &str) -> Option<String> {
    nouns().find(|known| *known == noun)?;
    Some(match (noun, verb) {
        ("controller", "list") => "cluster status".to_owned(),
        ("controller", _) => format!("cluster {verb}"),
        ("network", "trace") => "net trace".to_owned(),
        ("instance", "create") => "run".to_owned(),
        (_, "create") if !create::Command::has_subcommand(noun) => return None,
        (_, "show") => format!("get {noun}"),
        (_, "create" | "list" | "explain" | "edit" | "label" | "delete" | "protect" | "unprotect") => {
            format!("{verb} {noun}")
        }
        ("instance", _) | ("volume", "grow") => verb.to_owned(),
        _ => return None,
    })
}

/// Adds a summary, examples and notes to every noun-verb command under `root`.
pub(crate) fn with_help(root: Command) -> Command {
    let originals = root.clone();
    root.mut_subcommands(|command| {
        let noun = command.get_name().to_owned();
        command.mut_subcommands(|verb| match equivalent(&noun, verb.get_name()) {
            Some(equivalent) => describe(verb, &noun, &equivalent, &originals),
            None => verb,
        })
    })
}

fn describe(verb: Command, noun: &str, equivalent: &str, root: &Command) -> Command {
    // In `list instance`, the second word is an argument and not a subcommand.
    let original =
        equivalent.split(' ').fold(root, |parent, word| parent.find_subcommand(word).unwrap_or(parent));
    let help = original.get_after_help().map(ToString::to_string).unwrap_or_default();
    let spelling = format!("rempart {noun} {}", verb.get_name());
    let kind = kinds::parse(noun);
    let (about, help) = match kind.and_then(|kind| generic_help(verb.get_name(), kind)) {
        Some((about, arguments)) => {
            // The original's first paragraph has examples for other kinds, and its third is only about instances.
            let notes = help.split("\n\n").skip(1).take(if noun == "instance" { 2 } else { 1 });
            let notes: String = notes.flat_map(|note| ["\n\n", note]).collect();
            (about, format!("Example: {spelling} {arguments}{notes}"))
        }
        None => (
            original.get_about().map(ToString::to_string).unwrap_or_default(),
            help.replace(&format!("rempart {equivalent} "), &format!("{spelling} ")),
        ),
    };
    let in_workspace =
        kind.is_some_and(|kind| matches!(kind.info().scope, Scope::Workspace | Scope::Network));
    verb.about(about)
        .after_help(format!("{help}\n\nEquivalent to: rempart {equivalent}"))
        .mut_args(|arg| if arg.get_id() == "all_workspaces" { arg.hide(!in_workspace) } else { arg })
}

/// Returns the summary and example arguments of a verb that applies to any kind.
fn generic_help(verb: &str, kind: Kind) -> Option<(String, String)> {
    let noun = kinds::noun(kind);
    let one = format!(
        "{} {noun}",
        if noun.starts_with(['a', 'e', 'i', 'o']) || kind == Kind::SshKey { "an" } else { "a" }
    );
    let (about, arguments) = match verb {
        "list" => (format!("List {noun}s"), "--sort age"),
        "show" => (format!("Show {noun}s by name"), "NAME -o yaml"),
        "explain" => (format!("Show why {one} is in its state, and the next step"), "NAME"),
        "edit" => (format!("Edit {one} in a text editor"), "NAME"),
        "label" => (format!("Set or remove labels on {one}"), "NAME tier=web old-label-"),
        "delete" if kind == Kind::Instance => {
            ("Delete instances but keep their volumes".to_owned(), "NAME --yes")
        }
        "delete" if kind == Kind::Migration => {
            ("Delete the records of finished migrations".to_owned(), "NAME --yes")
        }
        "delete" => (format!("Delete {noun}s"), "NAME --yes"),
        "protect" => (format!("Protect {noun}s from deletion"), "NAME"),
        "unprotect" => (format!("Turn off the deletion protection of {noun}s"), "NAME"),
        _ => return None,
    };
    let network = if kind.info().scope == Scope::Network { " --network NETWORK" } else { "" };
    Some((about, format!("{arguments}{network}")))
}
