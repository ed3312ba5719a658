//! The configuration file, whose contexts name installations and the credentials for them.
//!
//! The file holds tokens, so it is created with mode 0600, replaced atomically, and rejected if others can read it. Errors give a
//! line number and never quote the file.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::Read as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::{atomic_file, input};

/// The whole file.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Config {
    /// The default context.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) current: Option<String>,
    /// Contexts by name.
    #[serde(default)]
    pub(crate) contexts: BTreeMap<String, Context>,
}

/// An installation, a subject's credentials, and the default tenant and workspace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Context {
    /// Base URL of any controller.
    pub(crate) server: String,
    /// Certificates that HTTPS is verified with, instead of the system's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ca_file: Option<PathBuf>,
    /// Default tenant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tenant: Option<String>,
    /// Default workspace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) workspace: Option<String>,
    /// The token itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) token: Option<Secret>,
    /// A file with the token, read at each use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) token_file: Option<PathBuf>,
    /// A service account that signs its own tokens, instead of a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) service_account: Option<String>,
    /// The ID of its key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) private_key_id: Option<String>,
    /// A file with that key, read at each use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) private_key_file: Option<PathBuf>,
}

impl Context {
    /// Returns the same context without a token or a key.
    pub(crate) fn without_credentials(self) -> Context {
        Context {
            server: self.server,
            ca_file: self.ca_file,
            tenant: self.tenant,
            workspace: self.workspace,
            ..Context::default()
        }
    }
}

/// A string that is redacted in debug output.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Secret(pub(crate) String);

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(not shown)")
    }
}

/// Returns the path of the configuration file.
pub(crate) fn path(env: impl Fn(&str) -> Option<String>) -> Result<PathBuf> {
    if let Some(path) = env("REMPART_CONFIG").filter(|path| !path.is_empty()) {
        return Ok(path.into());
    }
    let base = base_directory(env, "XDG_CONFIG_HOME", ".config").ok_or_else(|| {
        Failure::usage("cannot locate the configuration file: neither HOME nor XDG_CONFIG_HOME is set")
            .next("Set one of them, or set REMPART_CONFIG to the file's path")
    })?;
    Ok(base.join("rempart/config.toml"))
}

/// Returns the directory for state that can be recreated.
pub(crate) fn state_directory(env: impl Fn(&str) -> Option<String>) -> Result<PathBuf> {
    let base = base_directory(env, "XDG_STATE_HOME", ".local/state").ok_or_else(|| {
        Failure::usage("cannot locate the SSH host key directory: neither HOME nor XDG_STATE_HOME is set")
            .next("Set one of them")
    })?;
    Ok(base.join("rempart"))
}

/// Returns an XDG base directory. As the specification requires, a relative path in `variable` is ignored.
fn base_directory(env: impl Fn(&str) -> Option<String>, variable: &str, in_home: &str) -> Option<PathBuf> {
    let env_path = |name| env(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    env_path(variable).filter(|path| path.is_absolute()).or_else(|| Some(env_path("HOME")?.join(in_home)))
}

impl Config {
    /// Loads the file; a missing file yields an empty configuration.
    pub(crate) fn load(path: &Path) -> Result<Config> {
        match read_private(path, "its contexts contain tokens") {
            Ok(Some(text)) => toml::from_str(&text).map_err(|error| {
                // Avoid the error's own rendering: it quotes the line, which may contain a token.
                let line = error.span().map_or(1, |span| text[..span.start].matches('\n').count() + 1);
                Failure::usage(format!(
                    "cannot parse {}, line {line}: {}",
                    path.display(),
                    error.message().lines().next().unwrap_or_default()
                ))
                .next("Correct it, or move it away and add the contexts again: rempart context add")
            }),
            Ok(None) => Ok(Config::default()),
            Err(failure) => Err(failure),
        }
    }

    /// Saves the configuration to `path`.
    pub(crate) fn save(&self, path: &Path) -> Result<()> {
        let text = toml::to_string(self).map_err(|error| Failure::failed(format!("{error}")))?;
        write_private(path, &text)
    }
}

/// Replaces a file atomically. Only its owner can read it at any point.
pub(crate) fn write_private(path: &Path, text: &str) -> Result<()> {
    // Resolve symlinks, so that a linked configuration file stays a link. Its target may not exist yet.
    let target =
        fs::canonicalize(path).or_else(|_| fs::read_link(path).map(|target| path.with_file_name(target)));
    let path = target.unwrap_or_else(|_| path.to_owned());
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .map_err(|error| Failure::file("write", &path, &error))?;
    atomic_file::replace(&path, text.as_bytes())
}

/// Reads a file that must be accessible only to its owner; returns `None` if it does not exist.
pub(crate) fn read_private(path: &Path, why: &str) -> Result<Option<String>> {
    let fail = |error| Failure::file("read", path, &error);
    let mut file = match fs::File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(fail(error)),
    };
    let metadata = file.metadata().map_err(fail)?;
    let mode = metadata.mode() & 0o7777;
    if metadata.is_file() && mode & 0o077 != 0 {
        return Err(Failure::usage(format!(
            "{} is accessible to other users (mode {mode:04o}), and {why}",
            path.display()
        ))
        .next(format!("Restrict its permissions: chmod 600 {}", path.display())));
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).map_err(fail)?;
    input::decode(&bytes).map(Some).ok_or_else(|| input::not_text_failure(path))
}

/// Command-line overrides of the context and scope.
#[derive(Debug, Clone, Default)]
pub(crate) struct ContextOverrides {
    pub(crate) context: Option<String>,
    pub(crate) tenant: Option<String>,
    pub(crate) workspace: Option<String>,
    pub(crate) network: Option<String>,
}

pub(crate) fn check_exists(config: &Config, name: &str) -> Result<()> {
    if config.contexts.contains_key(name) {
        return Ok(());
    }
    let known: Vec<&str> = config.contexts.keys().map(String::as_str).collect();
    Err(Failure::new(Exit::NotFound, format!("context {name:?} not found"))
        .next(format!("Known: {}", if known.is_empty() { "none".to_owned() } else { known.join(", ") })))
}

#[cfg(test)]
mod tests;
