//! Adds the current command's context, tenant and workspace options to suggested commands. Without them, `rempart remove web-1`
//! could target a different instance of that name.

use crate::plumbing::config::ContextOverrides;

/// The scope options given on the command line.
#[derive(Debug)]
pub(crate) struct ScopeOptions {
    options: Vec<(&'static str, String)>,
    syntax: Syntax,
}

/// Builds the command tree. That takes time, so it happens only if a command is suggested.
type Syntax = fn() -> clap::Command;

impl ScopeOptions {
    pub(crate) fn of(overrides: &ContextOverrides, syntax: Syntax) -> ScopeOptions {
        let options =
            [("--context", &overrides.context), ("-t", &overrides.tenant), ("-w", &overrides.workspace)];
        let options = options.into_iter().filter_map(|(option, value)| Some((option, value.clone()?)));
        ScopeOptions { options: options.collect(), syntax }
    }

    /// Extracts the scope options from a command line that failed to parse.
    pub(crate) fn from_command_line(line: &[String], syntax: Syntax) -> ScopeOptions {
        let value = |names: [&str; 2]| {
            line.iter().enumerate().find_map(|(at, word)| {
                let (name, inline_value) =
                    word.split_once('=').map_or((&**word, None), |(name, value)| (name, Some(value)));
                let behind = || line.get(at + 1).map(String::as_str);
                names.contains(&name).then(|| inline_value.or_else(behind)).flatten().map(str::to_owned)
            })
        };
        let overrides = ContextOverrides {
            context: value(["--context"; 2]),
            tenant: value(["-t", "--tenant"]),
            workspace: value(["-w", "--workspace"]),
            ..ContextOverrides::default()
        };
        ScopeOptions::of(&overrides, syntax)
    }

    /// Inserts the options into each command in `text` that lacks them.
    pub(crate) fn insert_into(&self, text: &str) -> String {
        let mut pieces = text.split("rempart ");
        let mut fit = pieces.next().unwrap_or_default().to_owned();
        if self.options.is_empty() {
            return text.to_owned();
        }
        for piece in pieces {
            fit.push_str("rempart ");
            let end = [";", ",", ". ", "\n", " && "].iter().filter_map(|end| piece.find(end)).min();
            let command = &piece[..end.unwrap_or(piece.len())];
            if accepts_scope(command, self.syntax) {
                for (option, value) in
                    self.options.iter().filter(|(option, _)| !command.contains(&format!(" {option} ")))
                {
                    fit.push_str(&format!("{option} {value} "));
                }
            }
            fit.push_str(piece);
        }
        fit
    }
}

/// Returns whether `command` takes scope options. `context` has its own, and unknown words are not commands.
fn accepts_scope(command: &str, syntax: Syntax) -> bool {
    let word = command.split_whitespace().next().unwrap_or_default();
    !["context", "help", "completion"].contains(&word) && syntax().find_subcommand(word).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Args;

    #[test]
    fn scope_is_extracted_from_an_unparsable_command_line() {
        let words = "rempart -w shop --tenant=acme delete web-1".split(' ').map(str::to_owned);
        let scope = ScopeOptions::from_command_line(&words.collect::<Vec<_>>(), Args::command);
        assert_eq!(scope.insert_into("rempart delete vm web-1"), "rempart -t acme -w shop delete vm web-1");
    }

    #[test]
    fn suggested_commands_keep_the_scope() {
        let some = |text: &str| Some(text.to_owned());
        let scope = ScopeOptions::of(
            &ContextOverrides {
                workspace: some("shop"),
                tenant: some("acme"),
                ..ContextOverrides::default()
            },
            Args::command,
        );
        for (text, fit) in [
            ("to undo it: rempart remove web-1", "to undo it: rempart -t acme -w shop remove web-1"),
            (
                "rempart get x y; rempart ssh x",
                "rempart -t acme -w shop get x y; rempart -t acme -w shop ssh x",
            ),
            (
                "shared ones: rempart list images -t public -w images",
                "shared ones: rempart list images -t public -w images",
            ),
            ("rempart list images -t public.", "rempart -w shop list images -t public."),
            ("rempart context add x -t TENANT", "rempart context add x -t TENANT"),
            ("rempart --context operator hosts", "rempart --context operator hosts"),
            ("All commands: rempart help", "All commands: rempart help"),
            ("rempart is a program", "rempart is a program"),
        ] {
            assert_eq!(scope.insert_into(text), fit);
            assert_eq!(ScopeOptions::of(&ContextOverrides::default(), Args::command).insert_into(text), text);
        }
    }
}
