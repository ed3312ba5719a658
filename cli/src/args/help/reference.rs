//! Generates `docs/reference/cli.md` from the command tree, and tests that the file is current.

use clap::{Arg, Command};

use super::{HELP, groups, summary};
use crate::args::Args;
use crate::args::nouns::equivalent;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/cli.md");

const INTRODUCTION: &str = "\
<!-- Generated from the program's help. To update it: WRITE_DOCS=1 cargo test --workspace --bin rempart reference -->

# CLI reference

Every command and option of `rempart`. For an introduction, see the [CLI guide](../using/cli.md).

Most commands have two spellings that take the same arguments: `rempart instance list` is `rempart list instances`, and
`rempart instance start` is `rempart start`.
";

fn page() -> String {
    let mut root = Args::command();
    root.build();
    let mut page = format!("{INTRODUCTION}\n## Global options\n");
    page += &options(root.get_arguments().filter(|arg| arg.is_global_set()));
    page += "\n## Names, environment and exit codes\n";
    page += &notes(&root);
    for (heading, names) in groups() {
        page += &format!("\n## {heading}\n");
        let commands =
            names.iter().filter(|name| **name != HELP).filter_map(|name| root.find_subcommand(name));
        let commands: Vec<_> = commands.collect();
        page += &index(&root, "", &commands);
        for command in commands {
            page += &section(command, command.get_name());
        }
    }
    page
}

/// Returns a table of `commands`. Each links to its own section, or to that of its equivalent.
fn index(parent: &Command, path: &str, commands: &[&Command]) -> String {
    let mut table = "\n| Command | Description |\n|---|---|\n".to_owned();
    for name in commands.iter().map(|command| command.get_name()) {
        let full = format!("{path} {name}").trim_start().to_owned();
        let about = cell(&summary(parent, name));
        table += &match equivalent(path, name) {
            Some(other) => {
                // The kind in `list instance` is an argument, and has no section.
                let section =
                    other.strip_suffix(path).filter(|_| name != "create").unwrap_or(&other).trim_end();
                format!("| `{full}` | {about}. Equivalent to {} |\n", link(&other, section))
            }
            None => format!("| {} | {about} |\n", link(&full, &full)),
        };
    }
    table
}

fn link(text: &str, section: &str) -> String {
    format!("[`{text}`](#rempart-{})", section.replace(' ', "-"))
}

/// Returns the section of the command at `path`, followed by those of its subcommands.
fn section(command: &Command, path: &str) -> String {
    let level = if path.contains(' ') { "####" } else { "###" };
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let mut text = format!("\n{level} rempart {path}\n\n{}.\n", escape(&about));
    let own = options(command.get_arguments().filter(|arg| !arg.is_global_set() && arg.get_id() != HELP));
    if !command.has_subcommands() || !own.is_empty() {
        // The "Usage:" prefix keeps the test of documented commands from running this line.
        let usage = command.clone().render_usage().to_string();
        text +=
            &format!("\n```text\n{}\n```\n{own}{}", usage.lines().next().unwrap_or_default(), notes(command));
    }
    if command.has_subcommands() {
        let visible = command.get_subcommands().filter(|sub| !sub.is_hide_set() && sub.get_name() != HELP);
        let visible: Vec<_> = visible.collect();
        text += &index(command, path, &visible);
        for sub in visible.iter().filter(|sub| equivalent(path, sub.get_name()).is_none()) {
            text += &section(sub, &format!("{path} {}", sub.get_name()));
        }
    }
    text
}

/// Returns a table of arguments and options, or nothing if there are none.
fn options<'a>(args: impl Iterator<Item = &'a Arg>) -> String {
    let rows: String = args.filter(|arg| !arg.is_hide_set()).map(row).collect();
    if rows.is_empty() { rows } else { format!("\n| Argument | Description |\n|---|---|\n{rows}") }
}

fn row(arg: &Arg) -> String {
    let short = arg.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let mut text = cell(&arg.get_help().map(ToString::to_string).unwrap_or_default());
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let values: Vec<_> = values.iter().map(|value| format!("`{}`", value.get_name())).collect();
        if !values.is_empty() {
            text += &format!(". One of {}", values.join(", "));
        }
        if let [default] = arg.get_default_values() {
            text += &format!(". Default: `{}`", default.display());
        }
    }
    format!("| `{short}{}` | {text} |\n", arg.to_string().replace('|', "\\|"))
}

/// Converts the text after the options. Examples and indented paragraphs become code blocks.
fn notes(command: &Command) -> String {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let paragraphs = help.split("\n\n").filter(|paragraph| !paragraph.is_empty());
    let convert = |paragraph: &str| match paragraph
        .strip_prefix("Examples: ")
        .or_else(|| paragraph.strip_prefix("Example: "))
    {
        Some(examples) => {
            let lines: Vec<_> = examples.lines().map(str::trim_start).collect();
            format!("\n```sh\n{}\n```\n", lines.join("\n"))
        }
        None if paragraph.contains("\n ") => format!("\n```text\n{paragraph}\n```\n"),
        None => format!("\n{}\n", escape(&paragraph.replace('\n', " "))),
    };
    paragraphs.map(convert).collect()
}

fn cell(text: &str) -> String {
    escape(text).replace('|', "\\|")
}

/// Escapes help text for Markdown. Long options become code spans, because smart punctuation would turn `--` into a dash.
fn escape(text: &str) -> String {
    let escape_word = |word: &str| match word.split_once("--") {
        Some((before @ ("" | "("), rest)) => {
            let end = rest.find(|one: char| !one.is_ascii_alphanumeric() && one != '-').unwrap_or(rest.len());
            format!("{before}`--{}`{}", &rest[..end], &rest[end..])
        }
        _ => {
            ['<', '[', '*'].iter().fold(word.to_owned(), |word, one| word.replace(*one, &format!("\\{one}")))
        }
    };
    // Every second piece is already a code span.
    let pieces = text.split('`').enumerate().map(|(at, piece)| match at % 2 {
        0 => piece.split(' ').map(escape_word).collect::<Vec<_>>().join(" "),
        _ => piece.to_owned(),
    });
    pieces.collect::<Vec<_>>().join("`")
}

#[test]
fn reference_page_is_current() {
    let page = page();
    if std::env::var_os("WRITE_DOCS").is_some_and(|value| value == "1") {
        std::fs::write(PAGE, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(PAGE).is_ok_and(|file| file == page);
    assert!(
        is_current,
        "docs/reference/cli.md is outdated: WRITE_DOCS=1 cargo test --workspace --bin rempart reference"
    );
}

#[test]
fn every_link_within_the_page_has_a_section() {
    let page = page();
    let headings = page.lines().filter(|line| line.starts_with("###"));
    let anchors: Vec<_> =
        headings.map(|line| line.trim_start_matches(['#', ' ']).replace(' ', "-")).collect();
    for (anchor, _) in page.split("](#").skip(1).filter_map(|rest| rest.split_once(')')) {
        assert_eq!(anchors.iter().filter(|known| *known == anchor).count(), 1, "{anchor}");
    }
}

#[test]
fn placeholders_and_options_are_escaped() {
    assert_eq!(escape("<A> B[:C] `<d>` (--e), --f-g."), "\\<A> B\\[:C] `<d>` (`--e`), `--f-g`.");
}
