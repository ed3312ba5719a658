//! Suggests Rempart's equivalents for commands and names that users know from other tools.

use clap::Subcommand as _;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use rempart_api::{Kind, abridge};

use crate::commands::create;
use crate::plumbing::failure::Failure;
use crate::plumbing::kinds;

/// Unknown commands, with the commands to suggest for them.
const COMMAND_SUGGESTIONS: [(&[&str], &str); 41] = [
    (&["ps", "instances", "vms"], "rempart list vms"),
    (&["describe", "inspect", "info"], "rempart explain KIND NAME, or rempart get KIND NAME -o yaml"),
    (&["show", "view", "cat"], "rempart get KIND NAME"),
    (&["events", "history"], "rempart explain KIND NAME"),
    (&["new", "add", "make"], "rempart create KIND NAME, or rempart run NAME --image IMAGE"),
    (&["destroy", "terminate"], "rempart remove NAME, or rempart delete KIND NAME"),
    (&["launch", "boot"], "rempart run NAME --image IMAGE, or rempart start NAME"),
    (&["up", "on", "poweron", "power-on"], "rempart start NAME"),
    (&["down", "off", "halt", "shutdown", "poweroff", "power-off"], "rempart stop NAME"),
    (&["reboot", "reset", "power-cycle"], "rempart restart NAME"),
    (&["signin", "sign-in"], "rempart login URL"),
    (&["init", "config", "configure", "auth"], "rempart context add NAME --server URL --tenant TENANT"),
    (&["connect", "exec", "shell"], "rempart ssh NAME"),
    (&["log", "tail"], "rempart logs NAME"),
    (&["upload"], "rempart image upload FILE --name NAME"),
    (&["set", "update", "patch", "modify", "change"], "rempart edit KIND NAME, or rempart apply -f FILE"),
    (&["tag", "annotate"], "rempart label KIND NAME KEY=VALUE"),
    (&["extend", "expand"], "rempart grow VOLUME GB"),
    (&["scale", "flavor"], "rempart resize NAME --sku SKU"),
    (&["stats", "metrics", "monitor"], "rempart top"),
    (&["quota", "quotas", "limits"], "rempart usage"),
    (&["attach"], "rempart volume attach NAME VOLUME"),
    (&["detach"], "rempart volume detach NAME VOLUME"),
    (&["assign", "associate"], "rempart public-ip move NAME --instance INSTANCE"),
    (&["unassign", "disassociate"], "rempart public-ip detach NAME"),
    (&["allow", "authorize"], "rempart security-group add-rule GROUP tcp:443"),
    (&["lock", "enable-protection"], "rempart protect KIND NAME"),
    (&["disable-protection"], "rempart unprotect KIND NAME"),
    (&["schedule", "enable-backup"], "rempart backup-schedule set NAME --instance INSTANCE --at 02:30"),
    (&["watch"], "rempart list KIND --watch"),
    (&["whoami", "who"], "rempart context show"),
    (&["token"], "rempart context add NAME --replace --token-file FILE"),
    (&["scp", "cp", "copy", "rsync"], "scp -o ProxyCommand=\"rempart ssh NAME --proxy\" FILE USER@NAME:/tmp"),
    (&["cordon"], "rempart host cordon HOST"),
    (&["drain", "evacuate", "maintenance"], "rempart host drain HOST"),
    (&["fence", "stonith"], "rempart host fence HOST"),
    (&["failover", "ha"], "rempart set-failover NAME --priority high"),
    (&["live-migrate", "relocate"], "rempart migrate NAME --to HOST"),
    (&["uncordon"], "rempart host uncordon HOST"),
    (&["trace", "ping"], "rempart net trace FROM TO PORT"),
    (&["ui", "dashboard", "open", "browse"], "rempart web"),
];

/// Commands that take a kind as their first argument.
const VERBS: [&str; 10] =
    ["list", "get", "create", "delete", "explain", "label", "edit", "show", "protect", "unprotect"];

/// Commands that apply only to instances.
const INSTANCE_VERBS: [&str; 9] =
    ["start", "stop", "restart", "run", "remove", "ssh", "console", "logs", "resize"];

/// Returns a suggestion for an unknown command or kind, if there is one. clap handles plain misspellings.
pub(crate) fn for_parse_error(error: &clap::Error, line: &[String]) -> Option<Failure> {
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        _ => None,
    };
    match error.kind() {
        ErrorKind::InvalidSubcommand => {
            let has_near_match = error.get(ContextKind::SuggestedSubcommand).is_some();
            command(context(ContextKind::InvalidSubcommand)?, line, has_near_match)
        }
        ErrorKind::InvalidValue if context(ContextKind::InvalidArg)? == "<KIND>" => {
            Some(kind(context(ContextKind::InvalidValue)?, line))
        }
        ErrorKind::UnknownArgument => argument(context(ContextKind::InvalidArg)?, line),
        _ => None,
    }
}

/// Returns clap's own error with over-long arguments shortened, or none if there are no such arguments.
pub(crate) fn abridged(error: &clap::Error, line: &[String]) -> Option<Failure> {
    // clap repeats only one side of `--option=value`.
    let parts = line.iter().flat_map(|word| word.splitn(2, '=').chain([word.as_str()]).collect::<Vec<_>>());
    let long: Vec<_> = parts.filter(|part| part.len() > abridge::MAX_ECHO_BYTES).collect();
    if long.is_empty() || !error.use_stderr() {
        return None;
    }
    let text = long.iter().fold(error.to_string(), |text, part| text.replace(part, &abridge::value(part)));
    Some(Failure::usage(text.trim_start_matches("error: ").trim_end()))
}

/// Returns a suggestion for a file argument that the command does not accept, or not in this form.
fn argument(unknown: &str, line: &[String]) -> Option<Failure> {
    let is_file = ["-f", "--file", "--filename"].contains(&unknown);
    let verb = line.iter().find(|word| ["apply", "create", "delete", "rm"].contains(&word.as_str()))?;
    let next = match verb.as_str() {
        "apply" if !unknown.starts_with('-') => format!("Pass a file with -f: rempart apply -f {unknown}"),
        "create" if is_file => "From a file: rempart apply -f FILE --create-only".to_owned(),
        "delete" | "rm" if is_file => "Specify resources by name: rempart delete KIND NAME".to_owned(),
        _ => return None,
    };
    Some(Failure::usage(format!("{verb} does not accept {unknown:?}")).next(next))
}

/// Returns a suggestion for an unknown command. `has_near_match` is whether clap found a similarly spelt one.
fn command(unknown: &str, line: &[String], has_near_match: bool) -> Option<Failure> {
    let mut at = line.iter().position(|word| word == unknown)?;
    let before = at.checked_sub(1).map(|before| line[before].as_str());
    if let Some(kind) = kind_of(unknown).filter(|_| before == Some("create")) {
        let failure = Failure::usage(format!("unknown command `rempart create {unknown}`"));
        return Some(failure.next(create_suggestion(kind, line.get(at + 1).map(String::as_str))));
    }
    // `instance` is a command, but `instance reboot` is not.
    if at > 1 && kinds::parse(&line[at - 1]).is_some() {
        let is_known_verb =
            equivalent_command(unknown).is_some() || VERBS.contains(&unknown) || unknown == "migrate";
        if has_near_match && !is_known_verb {
            return None;
        }
        at -= 1;
    }
    let word = |index: usize| line.get(index).map(String::as_str);
    let suggestion = suggest(word(at)?, word(at + 1), word(at + 2))?;
    Some(
        Failure::usage(format!("unknown command {unknown:?}"))
            .next(format!("Did you mean: {suggestion}? All commands: rempart help")),
    )
}

/// Looks up a kind by Rempart's name or by another cloud's.
fn kind_of(word: &str) -> Option<Kind> {
    kinds::parse(word).or_else(|| kinds::from_foreign_name(word))
}

/// Suggests the command that creates a resource of `kind`.
fn create_suggestion(kind: Kind, name: Option<&str>) -> String {
    let name = name.filter(|name| !name.starts_with('-')).unwrap_or("NAME");
    let hint = match kind {
        Kind::Workspace
        | Kind::BlockStorage
        | Kind::Network
        | Kind::PublicIp
        | Kind::SecurityGroup
        | Kind::Tenant => {
            format!("create {} {name}", kinds::word(kind))
        }
        Kind::Instance => format!("run {name} --image IMAGE"),
        Kind::Image => format!("image upload FILE --name {name}"),
        Kind::Snapshot => format!("snapshot create {name} --volume VOLUME"),
        Kind::Backup => format!("backup create {name} --volume VOLUME"),
        Kind::BackupSchedule => format!("backup-schedule set {name} --instance INSTANCE --at 02:30"),
        Kind::SshKey => format!("ssh-key add {name} FILE"),
        Kind::User => format!("user invite {name}"),
        Kind::Model => format!("model pull {name} REPOSITORY --hub URL"),
        Kind::ModelEndpoint => format!("model serve {name} --model MODEL"),
        Kind::LoadBalancer => format!("load-balancer create {name} --port PORT --member INSTANCE"),
        Kind::Certificate => format!("certificate request {name} --domain DOMAIN"),
        Kind::Migration => "migrate NAME --to HOST".to_owned(),
        Kind::Nic => format!("nic attach INSTANCE {name}"),
        _ if super::Args::command()
            .find_subcommand(kinds::word(kind))
            .is_some_and(|noun| noun.find_subcommand("create").is_some()) =>
        {
            format!("{} create {name}", kinds::word(kind))
        }
        _ => {
            return format!(
                "The kind {:?} is created from a file: rempart apply -f FILE. See the API reference (/docs) for its fields",
                kinds::word(kind)
            );
        }
    };
    format!("Did you mean: rempart {hint}?")
}

/// Returns the failure for an unknown kind.
fn kind(unknown: &str, line: &[String]) -> Failure {
    let failure = Failure::usage(format!("unknown kind {unknown:?}"));
    let is_verb = |word: &&String| VERBS.contains(&word.as_str()) || ["rm", "ls"].contains(&word.as_str());
    let verb = line.iter().skip(1).find(is_verb).map_or("get", String::as_str);
    // kubectl's `kind/name` syntax.
    if let Some((word, name)) = unknown.split_once('/').filter(|(word, _)| kind_of(word).is_some()) {
        return failure.next(format!("Separate kind and name with a space: rempart {verb} {word} {name}"));
    }
    let next = line.iter().skip_while(|word| *word != unknown).nth(1);
    let is_alone = next.is_none_or(|next| next.starts_with('-') || next.contains('='));
    let suggestion = kinds::from_foreign_name(unknown).map(kinds::word).or_else(|| kinds::nearest(unknown));
    failure.next(match suggestion {
        Some(suggestion) if !is_alone || ["list", "ls", "get"].contains(&verb) => {
            format!("Did you mean {suggestion:?}? Kinds: rempart list --help")
        }
        _ if ["list", "ls"].contains(&verb) => "Kinds: rempart list --help".to_owned(),
        _ => format!(
            "Put the kind before the name, as in: rempart {verb} vm {}. Kinds: rempart list --help",
            abridge::value(unknown)
        ),
    })
}

fn suggest(unknown: &str, next: Option<&str>, name: Option<&str>) -> Option<String> {
    let lower = unknown.to_lowercase();
    // A user who types `quota` wants the usage.
    let Some(kind) = kind_of(&lower).filter(|kind| *kind != Kind::WorkspaceQuota) else {
        return equivalent_command(&lower);
    };
    // A noun-verb form that does not exist: `vms list`, `server start web-1`.
    let (word, name) = (kinds::word(kind), name.unwrap_or("NAME"));
    Some(match next {
        Some(verb) if INSTANCE_VERBS.contains(&verb) && kind == Kind::Instance => {
            format!("rempart {verb} {name}")
        }
        Some("create" | "new" | "add") if kind == Kind::Instance => {
            "rempart run NAME --image IMAGE".to_owned()
        }
        Some("create" | "new" | "add" | "update") if kind == Kind::BackupSchedule => {
            format!("rempart backup-schedule set {name}")
        }
        Some("create" | "new" | "add") if kind == Kind::Nic => format!("rempart nic attach INSTANCE {name}"),
        Some("create" | "new" | "add" | "import" | "upload") if kind == Kind::SshKey => {
            format!("rempart ssh-key add {name} FILE")
        }
        Some("create" | "new" | "add" | "start") if kind == Kind::Migration => {
            "rempart migrate NAME --to HOST".to_owned()
        }
        Some("create" | "new" | "add" | "download") if kind == Kind::Model => {
            format!("rempart model pull {name} REPOSITORY --hub URL")
        }
        Some("create" | "new" | "add" | "serve") if kind == Kind::ModelEndpoint => {
            format!("rempart model serve {name} --model MODEL")
        }
        Some("create" | "new" | "add") if kind == Kind::Certificate => {
            format!("rempart certificate request {name} --domain DOMAIN")
        }
        Some("migrate") if kind == Kind::Instance => format!("rempart migrate {name}"),
        Some("migrate") if kind == Kind::BlockStorage => format!("rempart migrate {name} --volume"),
        Some("grow" | "resize" | "extend") if kind == Kind::BlockStorage => format!("rempart grow {name} GB"),
        Some("create") if !create::Command::has_subcommand(word) => "rempart apply -f FILE".to_owned(),
        Some("list" | "ls") | None => format!("rempart list {}", kinds::plural(kind)),
        Some(verb) if VERBS.contains(&verb) => {
            format!("rempart {} {word} {name}", verb.replace("show", "get"))
        }
        // `evacuate` in `host evacuate` is a verb from another tool; `web-1` in `vm web-1` is a name.
        Some(other) => equivalent_command(other).unwrap_or_else(|| format!("rempart get {word} {other}")),
    })
}

/// Returns Rempart's equivalent of another tool's command.
fn equivalent_command(word: &str) -> Option<String> {
    COMMAND_SUGGESTIONS
        .iter()
        .find(|(words, _)| words.contains(&word))
        .map(|(_, suggestion)| (*suggestion).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Args;

    fn suggestion_for(line: &str) -> Option<String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let error = Args::try_parse_from(&words).err()?;
        for_parse_error(&error, &words).map(|failure| failure.text)
    }

    #[test]
    fn foreign_commands_get_a_suggestion() {
        for (line, suggestion) in [
            ("rempart vms list", "rempart list instances?"),
            ("rempart vms", "rempart list instances?"),
            ("rempart -t acme server start web-1", "rempart start web-1?"),
            ("rempart volumes create data", "rempart create volume data?"),
            ("rempart roles create reader", "rempart apply -f FILE"),
            ("rempart snapshots ls", "rempart list snapshots?"),
            ("rempart vm new web", "rempart run NAME"),
            ("rempart reboot web-1", "rempart restart NAME?"),
            ("rempart instance reboot web-1", "rempart restart NAME?"),
            ("rempart Describe vm x", "rempart explain KIND NAME"),
            ("rempart signin", "rempart login"),
            ("rempart volume extend data 5", "rempart grow data GB?"),
            ("rempart apply web.yaml", "rempart apply -f web.yaml"),
            ("rempart create -f web.yaml", "rempart apply -f FILE"),
            ("rempart delete -f web.yaml", "rempart delete KIND NAME"),
            ("rempart host evacuate h1", "rempart host drain HOST?"),
            ("rempart volume migrate data", "rempart migrate data --volume?"),
            ("rempart migration create web-1", "rempart migrate NAME --to HOST?"),
            ("rempart vm web-1", "rempart get instance web-1?"),
            ("rempart quota", "rempart usage?"),
            ("rempart disk list", "rempart list volumes?"),
            ("rempart attach web-1 data", "rempart volume attach"),
            // Suggest creating a resource, not showing existing ones.
            ("rempart create volumes data --size-gb 1", "rempart create volume data?"),
            ("rempart create server web", "rempart run web --image IMAGE?"),
            ("rempart create snapshot monday", "rempart snapshot create monday --volume"),
            ("rempart create sku d4", "rempart apply -f FILE"),
            ("rempart create ssh-key laptop", "rempart ssh-key add laptop FILE?"),
            ("rempart backup-schedule create nightly", "rempart backup-schedule set nightly?"),
            ("rempart nic create back", "rempart nic attach INSTANCE back?"),
            ("rempart ip assign www web-1", "rempart public-ip move NAME"),
            // Unknown kinds.
            ("rempart protect db-1", "rempart protect vm db-1. Kinds"),
            ("rempart list servers", "Did you mean \"instance\"?"),
            ("rempart list instanec", "Did you mean \"instance\"?"),
            ("rempart list wms", "Did you mean \"vms\"?"),
            ("rempart delete web-1 --yes", "rempart delete vm web-1. Kinds"),
            ("rempart get vm/web-1", "a space: rempart get vm web-1"),
        ] {
            let message = suggestion_for(line).unwrap_or_default();
            assert!(message.contains(suggestion), "{line}: {message}");
        }
        // clap's own answer is the better one.
        assert_eq!(suggestion_for("rempart strat web-1"), None);
        assert_eq!(suggestion_for("rempart instance strat web-1"), None);
    }

    #[test]
    fn suggestions_map_unknown_words_to_real_commands() {
        let command = Args::command();
        let commands: Vec<_> =
            command.get_subcommands().flat_map(|one| one.get_name_and_visible_aliases()).collect();
        for (words, suggestion) in COMMAND_SUGGESTIONS {
            for word in words {
                assert!(!commands.contains(word), "{word} is a command");
            }
            for one in suggestion.split("rempart ").skip(1) {
                let first = one.split_whitespace().next().unwrap();
                assert!(commands.contains(&first), "{first} is no command");
            }
        }
    }
}
