//! Groups the top-level commands under headings in `rempart --help`, which clap does not support itself.

#[cfg(test)]
mod reference;

use clap::Command;
use rempart_api::{Kind, Scope};

use super::nouns::derived::kinds_with_noun;
use crate::plumbing::kinds::word;

/// Headings and their commands, in display order. Every heading ends in "commands", by which the interface tests find them.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Resource commands", &[TENANT_NOUNS]),
    (
        "Shortcut commands",
        &[
            "run",
            "start",
            "stop",
            "restart",
            "ssh",
            "console",
            "password",
            "logs",
            "top",
            "resize",
            "rebuild",
            "rescue",
            "unrescue",
            "reinitialize",
            "set-hardware",
            "upgrade-hardware",
            "set-failover",
            "cd",
            "remove",
            "grow",
            "net",
        ],
    ),
    (
        "Generic commands",
        &["list", "get", "explain", "create", "apply", "edit", "label", "protect", "unprotect", "delete"],
    ),
    (
        "Account commands",
        &[
            "login",
            "logout",
            "context",
            "session",
            "member",
            "access",
            "usage",
            "prices",
            "statement",
            "audit",
            "export",
            "import",
            "web",
        ],
    ),
    (
        "Operator commands",
        &[
            "status",
            GLOBAL_NOUNS,
            "hosts",
            "migrate",
            "migration",
            "fleet",
            "controller",
            "cluster",
            "sovereignty",
        ],
    ),
    ("Other commands", &["mcp", "dependence", "completion", "version", HELP]),
];

/// The command that clap adds when it parses.
const HELP: &str = "help";

/// Placeholders for the nouns that no group lists by name.
const TENANT_NOUNS: &str = "<tenant nouns>";
const GLOBAL_NOUNS: &str = "<global nouns>";

/// Returns [`GROUPS`] with the nouns filled in.
fn groups() -> [(&'static str, Vec<&'static str>); GROUPS.len()] {
    // Models are global, but tenants list and serve them.
    let placeholder = |kind: Kind| {
        if kind.info().scope == Scope::Global && kind != Kind::Model { GLOBAL_NOUNS } else { TENANT_NOUNS }
    };
    let expand = |name: &&'static str| {
        if ![TENANT_NOUNS, GLOBAL_NOUNS].contains(name) {
            return vec![*name];
        }
        let nouns = kinds_with_noun().into_iter().filter(|kind| placeholder(*kind) == *name).map(word);
        nouns.filter(|noun| GROUPS.iter().all(|(_, names)| !names.contains(noun))).collect()
    };
    GROUPS.map(|(heading, names)| (heading, names.iter().flat_map(expand).collect()))
}

/// Replaces the flat command list in the help of `root` with [`GROUPS`].
pub(crate) fn with_groups(root: Command) -> Command {
    let styles = root.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in groups() {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for name in names {
            let padding = " ".repeat(width.saturating_sub(name.len()));
            template += &format!("  {literal}{name}{literal:#}{padding}  {}\n", summary(&root, name));
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    root.help_template(template)
}

/// Returns the summary of a subcommand of `parent`, followed by its aliases in clap's format.
fn summary(parent: &Command, name: &str) -> String {
    let Some(command) = parent.find_subcommand(name) else {
        return "Print this help, or the help of a command".to_owned();
    };
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    match &command.get_visible_aliases().collect::<Vec<_>>()[..] {
        [] => about,
        [alias] => format!("{about} [alias: {alias}]"),
        aliases => format!("{about} [aliases: {}]", aliases.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Args;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let mut root = Args::command();
        root.build();
        let mut commands: Vec<_> = root.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<_> = groups().into_iter().flat_map(|(_, names)| names).collect();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }

    #[test]
    fn help_lists_commands_under_headings_with_their_aliases() {
        let help = Args::command().render_help().to_string();
        for (heading, names) in groups() {
            assert!(heading.ends_with(" commands"), "{heading}");
            assert!(help.contains(&format!("\n{heading}:\n  {} ", names[0])), "{help}");
        }
        for text in
            ["Usage: rempart [OPTIONS] <COMMAND>\n", "[alias: ls]\n", "  -t, --tenant <NAME>", "Exit codes:"]
        {
            assert!(help.contains(text), "{text}: {help}");
        }
    }
}
