use super::help::{equivalent, nouns};
use crate::args::Args;

/// Returns the parsed command line in its debug form, which includes every argument.
fn parse(line: &str) -> String {
    let words = ["rempart"].into_iter().chain(line.split_whitespace());
    let args = Args::try_parse_from(words).unwrap_or_else(|error| panic!("{line}: {error}"));
    format!("{:?}", (args.global, args.command))
}

fn help(line: &str) -> String {
    let words = ["rempart"].into_iter().chain(line.split_whitespace()).chain(["--help"]);
    Args::try_parse_from(words).unwrap_err().to_string()
}

#[test]
fn every_noun_verb_example_parses_to_its_equivalent() {
    let root = Args::command();
    let mut count = 0;
    for noun in nouns() {
        for verb in root.find_subcommand(noun).expect(noun).get_subcommands() {
            let Some(equivalent) = equivalent(noun, verb.get_name()) else { continue };
            let spelling = format!("{noun} {}", verb.get_name());
            let help = verb.get_after_help().expect(&spelling).to_string();
            let (_, rest) = help.split_once(&format!("rempart {spelling} ")).expect(&spelling);
            let arguments = rest.split(['\n', ';', '|', '#', '&']).next().unwrap();
            let arguments = arguments.replace("NAME", "x").replace("NETWORK", "n");
            assert_eq!(
                parse(&format!("{spelling} {arguments}")),
                parse(&format!("{equivalent} {arguments}"))
            );
            count += 1;
        }
    }
    assert!(count > 90, "only {count} noun-verb commands");
}

#[test]
fn aliases_and_global_options_work_in_any_position() {
    for (line, same) in [
        ("vm ls -A", "list instances -A"),
        ("-t acme instance -w shop get web -o json", "get vm web -t acme -w shop -o json"),
        ("instance rm a b --yes", "delete vm a b --yes"),
        ("instance ssh web -- instance list", "ssh web -- instance list"),
        ("volume resize data 5", "grow data 5"),
        ("sg create web --allow tcp:80", "create sg web --allow tcp:80"),
        ("ip protect a b", "protect public-ip a b"),
        ("ip attach www --nic web", "public-ip move www --nic web"),
        ("sg delete-rule web any --egress", "security-group remove-rule web any --outbound"),
        ("controller ls", "cluster status"),
        // A resource may be named like a verb or a noun.
        ("instance start list instance", "start list instance"),
    ] {
        assert_eq!(parse(line), parse(same), "{line}");
    }
}

#[test]
fn every_command_that_is_named_after_a_kind_is_a_noun() {
    let root = Args::command();
    for command in root.get_subcommands().filter(|command| command.find_subcommand("show").is_some()) {
        let name = command.get_name();
        assert!(
            ["context", "statement"].contains(&name) || nouns().any(|noun| noun == name),
            "the row of {name} has no command"
        );
    }
}

#[test]
fn help_is_specific_to_the_noun() {
    let delete = help("volume delete");
    assert!(delete.starts_with("Delete volumes\n"), "{delete}");
    assert!(delete.contains("Usage: rempart volume delete [OPTIONS] <NAME>..."), "{delete}");
    assert!(delete.contains("--yes is required") && !delete.contains("rempart remove"), "{delete}");
    assert!(help("instance delete").contains("rempart remove NAME"));
    let create = help("instance create");
    assert!(create.starts_with("Create an instance from an image"), "{create}");
    assert!(create.contains("Equivalent to: rempart run\n"), "{create}");
    assert!(help("volume list").contains("--all-workspaces"));
    assert!(!help("host list").contains("--all-workspaces"));
}
