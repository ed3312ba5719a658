//! Settings from a file, the environment and flags, declared once.
//!
//! The daemon's clap command defines the settings: a flag `--http-listen` is also the key `http-listen` in the TOML file and the
//! environment variable that the flag names. Its doc comment is both its help and its documentation. The order of precedence is
//! flag, environment, file, default.
//!
//! Invariants: every value in the file and the environment is validated, even if a flag overrides it; an unknown key is an error;
//! each error names the key and its source. Loading has no side effects.
//!
//! Deliberately missing: tables, includes and interpolation in the file, and changing settings at run time.

mod file;
mod reference;
mod show;
#[cfg(test)]
mod tests;
pub mod value;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::builder::OsStr;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, FromArgMatches};

use file::Entry;

/// The flag that names the file.
const FILE_FLAG: &str = "config";

/// A description of how a daemon takes its settings.
#[derive(Debug, Clone, Copy)]
pub struct Program {
    /// The subcommand whose flags are the settings, or `None` if the top-level command has them.
    pub subcommand: Option<&'static str>,
    /// The file that is read if it exists and no other is specified.
    pub default_file: &'static str,
}

/// The action requested on the command line.
#[derive(Debug)]
pub enum Invocation<T> {
    /// Run the program with these settings.
    Run(T, Sources),
    /// `config check`: only validate the settings.
    Check(T, Sources),
    /// `config show` and `config reference`: print this text.
    Print(String),
}

/// The source of each setting, for errors that are detected after loading.
#[derive(Default, Clone)]
pub struct Sources {
    locations: Vec<(String, String)>,
    /// The settings that do not have their defaults, as a settings file would hold them. Some are secret.
    pub explicit: toml::Table,
}

impl std::fmt::Debug for Sources {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.locations.fmt(to)
    }
}

impl Sources {
    /// Describes the source of the setting `key`, for example `/etc/rempart/agent.toml:3: zone`.
    #[must_use]
    pub fn location(&self, key: &str) -> String {
        match self.locations.iter().find(|(known, _)| known == key) {
            Some((_, location)) => location.clone(),
            None => key.to_owned(),
        }
    }
}

/// An invalid configuration. The message names the setting, its source and the allowed values.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The file cannot be read.
    #[error("reading the settings in {path}: {error}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        error: std::io::Error,
    },
    /// The file is not TOML.
    #[error("{location}: {why}")]
    Syntax {
        /// File and line.
        location: String,
        /// The parser's message.
        why: String,
    },
    /// A key that does not exist.
    #[error("{location}: unknown setting {key:?}{hint}")]
    Unknown {
        /// File and line.
        location: String,
        /// The unknown key.
        key: String,
        /// A suggestion for the intended key.
        hint: String,
    },
    /// A value that is not allowed.
    #[error("{location}: {why}")]
    Invalid {
        /// File, line and key; or the environment variable.
        location: String,
        /// The problem and the allowed values.
        why: String,
    },
    /// A command-line error from clap. This includes `--help` and `--version`, which are not failures.
    #[error("{0}")]
    CommandLine(#[from] clap::Error),
}

impl SettingsError {
    /// Prints the message and returns the exit code: 0 after help, 2 for an invalid setting.
    pub fn report(&self, program: &str) -> u8 {
        use std::io::Write as _;
        if let SettingsError::CommandLine(error) = self {
            // Ignore a failure to print, such as on a closed terminal.
            let _ = error.print();
            return u8::try_from(error.exit_code()).unwrap_or(2);
        }
        let _ = writeln!(std::io::stderr(), "{program}: {self}");
        2
    }
}

/// Parses the command line and, for the program's main command, also the file and the environment.
///
/// # Errors
/// [`SettingsError`]. Nothing has been changed at that point.
pub fn load<T: FromArgMatches>(
    command: Command,
    program: Program,
    arguments: impl IntoIterator<Item = OsString>,
) -> Result<Invocation<T>, SettingsError> {
    let mut arguments: Vec<OsString> = arguments.into_iter().collect();
    let question = take_config_action(&mut arguments, program);
    let is_main = match program.subcommand {
        Some(name) => arguments.get(1).is_some_and(|first| first == name),
        None => true,
    };
    if !is_main {
        let matches = command.try_get_matches_from(arguments)?;
        return Ok(Invocation::Run(T::from_arg_matches(&matches)?, Sources::default()));
    }
    let settings = flags_of(&command, program);
    if question == Some(ConfigAction::Reference) {
        return Ok(Invocation::Print(reference::page(&settings, program)));
    }
    let file = file_to_read(&settings, &arguments, program);
    let entries = match &file {
        Some(path) => file::read(path, &settings)?,
        None => Vec::new(),
    };
    for setting in &settings {
        check_environment(setting)?;
    }
    let matches = with_defaults(command, program, &entries).try_get_matches_from(arguments)?;
    let sources = sources(&matches, &settings, &entries, program);
    if question == Some(ConfigAction::Show) {
        return Ok(Invocation::Print(show::page(main_matches(&matches, program), &settings, &sources)));
    }
    let value = T::from_arg_matches(&matches)?;
    Ok(if question == Some(ConfigAction::Check) {
        Invocation::Check(value, sources)
    } else {
        Invocation::Run(value, sources)
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ConfigAction {
    Check,
    Show,
    Reference,
}

/// Rewrites `PROGRAM config ACTION FLAGS` to `PROGRAM run FLAGS`, so that it sees the same settings, and returns the action.
fn take_config_action(arguments: &mut Vec<OsString>, program: Program) -> Option<ConfigAction> {
    if arguments.get(1)? != "config" {
        return None;
    }
    let question = match arguments.get(2)?.to_str()? {
        "check" => ConfigAction::Check,
        "show" => ConfigAction::Show,
        "reference" => ConfigAction::Reference,
        _ => return None,
    };
    arguments.splice(1..3, program.subcommand.map(OsString::from));
    Some(question)
}

fn flags_of(command: &Command, program: Program) -> Vec<Arg> {
    let command = match program.subcommand {
        Some(name) => command.find_subcommand(name),
        None => Some(command),
    };
    let all = command.into_iter().flat_map(Command::get_arguments);
    all.filter(|arg| arg.get_long().is_some_and(|long| !matches!(long, "help" | "version")))
        .cloned()
        .collect()
}

/// Returns the settings file to read. `--config` is looked up before the other flags are parsed, because they depend on the file.
fn file_to_read(settings: &[Arg], arguments: &[OsString], program: Program) -> Option<PathBuf> {
    let mut specified = None;
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        let text = argument.to_string_lossy();
        if text == "--config" {
            specified = rest.next().map(PathBuf::from);
        } else if let Some(path) = text.strip_prefix("--config=") {
            specified = Some(PathBuf::from(path));
        }
    }
    let from_environment = || {
        let flag = settings.iter().find(|arg| arg.get_long() == Some(FILE_FLAG))?;
        std::env::var_os(flag.get_env()?).map(PathBuf::from)
    };
    let default = || Some(PathBuf::from(program.default_file)).filter(|path| path.exists());
    specified.or_else(from_environment).or_else(default)
}

/// Validates the value of one setting as clap would, independently of other settings.
fn check_value(setting: &Arg, values: &[String], location: &str) -> Result<(), SettingsError> {
    let long = setting.get_long().unwrap_or_default();
    // Rebuild the argument without its requirements and conflicts, which are checked once all settings are known.
    let standalone = Arg::new("value")
        .long(long.to_owned())
        .action(setting.get_action().clone())
        .value_parser(setting.get_value_parser().clone())
        .value_delimiter(setting.get_value_delimiter());
    let flags = values.iter().map(|value| format!("--{long}={value}"));
    let checked = Command::new("settings").no_binary_name(true).arg(standalone).try_get_matches_from(flags);
    checked.map(drop).map_err(|error| SettingsError::Invalid {
        location: location.to_owned(),
        why: if setting.is_hide_env_values_set() {
            // The parser's reason may quote the secret, so the help text describes the expected form instead.
            format!("invalid value; expected: {}", setting.get_help().cloned().unwrap_or_default())
        } else {
            clap_reason(&error, values)
        },
    })
}

/// Returns clap's reason for an error, without usage text or colours.
fn clap_reason(error: &clap::Error, values: &[String]) -> String {
    use clap::error::{ContextKind, ContextValue};
    use std::error::Error as _;
    let value = values.join(",");
    if let Some(source) = error.source() {
        return format!("invalid value {value:?}: {source}");
    }
    match error.get(ContextKind::ValidValue) {
        Some(ContextValue::Strings(allowed)) if !allowed.is_empty() => {
            format!("invalid value {value:?}; expected one of: {}", allowed.join(", "))
        }
        _ => format!("invalid value {value:?}"),
    }
}

fn check_environment(setting: &Arg) -> Result<(), SettingsError> {
    let Some(name) = setting.get_env() else { return Ok(()) };
    let Some(value) = std::env::var_os(name) else { return Ok(()) };
    if is_switch(setting) {
        // Clap reads these as true or false by itself.
        return Ok(());
    }
    let location = format!("environment variable {}", name.to_string_lossy());
    let Ok(value) = value.into_string() else {
        return Err(SettingsError::Invalid { location, why: "not valid UTF-8".to_owned() });
    };
    check_value(setting, &[value], &location)
}

fn is_switch(setting: &Arg) -> bool {
    matches!(setting.get_action(), ArgAction::SetTrue | ArgAction::SetFalse)
}

fn with_defaults(command: Command, program: Program, entries: &[Entry]) -> Command {
    let apply = |mut command: Command| {
        for entry in entries {
            let values: Vec<OsStr> = entry.values.iter().cloned().map(OsStr::from).collect();
            command = command.mut_arg(&entry.id, |arg| arg.required(false).default_values(values));
        }
        command
    };
    match program.subcommand {
        Some(name) => command.mut_subcommand(name, apply),
        None => apply(command),
    }
}

fn main_matches(matches: &ArgMatches, program: Program) -> &ArgMatches {
    match program.subcommand {
        Some(name) => matches.subcommand_matches(name).unwrap_or(matches),
        None => matches,
    }
}

fn sources(matches: &ArgMatches, settings: &[Arg], entries: &[Entry], program: Program) -> Sources {
    let matches = main_matches(matches, program);
    let locate = |setting: &Arg| {
        let key = setting.get_long().unwrap_or_default();
        let id = setting.get_id().as_str();
        let location = match matches.value_source(id) {
            Some(ValueSource::CommandLine) => format!("flag --{key}"),
            Some(ValueSource::EnvVariable) => {
                let name = setting.get_env().map(|name| name.to_string_lossy().into_owned());
                format!("environment variable {}", name.unwrap_or_default())
            }
            _ => match entries.iter().find(|entry| entry.id == id) {
                Some(entry) => format!("{}: {key}", entry.location),
                None => key.to_owned(),
            },
        };
        (key.to_owned(), location)
    };
    let locations = Vec::from_iter(settings.iter().map(locate));
    let mut explicit = toml::Table::new();
    for (setting, (key, location)) in settings.iter().zip(&locations) {
        if location != key {
            explicit.insert(key.clone(), toml_value(matches, setting));
        }
    }
    Sources { locations, explicit }
}

fn toml_value(matches: &ArgMatches, setting: &Arg) -> toml::Value {
    let id = setting.get_id().as_str();
    if is_switch(setting) {
        return matches.get_flag(id).into();
    }
    let values = Vec::from_iter(
        matches.get_raw(id).into_iter().flatten().map(|value| value.to_string_lossy().into_owned()),
    );
    if file::is_list(setting) { values.into() } else { values.concat().into() }
}

/// Formats the location of the byte offset `at` as `file:line`.
fn line_of(path: &Path, text: &str, at: usize) -> String {
    let line = 1 + text.as_bytes().iter().take(at).filter(|byte| **byte == b'\n').count();
    format!("{}:{line}", path.display())
}
