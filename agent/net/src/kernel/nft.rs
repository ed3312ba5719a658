//! Installs nftables rules and records the installed ruleset in a file, called a note.
//!
//! Notes are needed because reading large tables back from the kernel takes seconds. Without a note,
//! the whole table is replaced in one transaction, so no packet sees a partial ruleset.

use std::path::PathBuf;
use std::process::Command;
use std::{fs, io};

use serde_json::Value;

use crate::error::{Error, ErrorContext as _};
use crate::kernel::namespace::run;
use crate::kernel::notes;
use crate::kernel::ruleset::Ruleset;

/// The directory that records the installed ruleset of each namespace.
#[derive(Debug, Clone)]
pub(crate) struct InstalledRulesets(pub(crate) PathBuf);

impl InstalledRulesets {
    /// Installs `rules` in the calling thread's namespace, whose note is `name`. Calls `then` if the rules changed, or if an earlier
    /// agent crashed before completing that call.
    pub(crate) fn apply(
        &self,
        name: &str,
        rules: &Ruleset,
        on_applied: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let installed = self.read(name);
        if installed.as_ref() == Some(rules) {
            return Ok(());
        }
        // A crash from here on leaves no note, so the next agent does not trust the installed rules.
        self.forget(name)?;
        let difference = installed.and_then(|installed| rules.script_since(&installed));
        let changed = difference.is_some_and(|difference| match nft(&difference) {
            Ok(()) => true,
            Err(error) => {
                tracing::warn!(name, %error, "rules differ from the saved ruleset; recreating them");
                false
            }
        });
        if !changed {
            nft(&rules.full_script()).with_action(|| format!("set the rules of {name}"))?;
        }
        on_applied()?;
        notes::write(&self.path(name), rules)
    }

    /// Reinstalls the recorded ruleset `name` in the calling thread's namespace if another program has removed `set` of its `table`.
    pub(crate) fn restore(&self, name: &str, table: &str, set: &str) -> Result<(), Error> {
        match self.read(name) {
            Some(rules) if elements(table, set).is_err() => {
                tracing::warn!(
                    table,
                    "the rules that protect tunnels were removed from this host; restoring them"
                );
                // The note stays, so that a failed attempt is repeated.
                nft(&rules.full_script()).with_action(|| format!("restore the rules of {name}"))
            }
            _ => Ok(()),
        }
    }

    /// Removes a table from the calling thread's namespace, whose note is `name`.
    pub(crate) fn clear(&self, name: &str, table: &str) -> Result<(), Error> {
        nft(&format!("add table {table}\ndelete table {table}\n"))
            .with_action(|| format!("remove the rules of {name}"))?;
        self.forget(name)
    }

    /// Returns the recorded ruleset of a namespace, if any.
    pub(crate) fn read(&self, name: &str) -> Option<Ruleset> {
        serde_json::from_slice(&fs::read(self.path(name)).ok()?).ok()
    }

    /// Deletes a note, so that the next call of `apply` replaces the whole table.
    pub(crate) fn forget(&self, name: &str) -> Result<(), Error> {
        notes::remove(&self.path(name))
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.json"))
    }
}

/// Runs a script as one transaction in the calling thread's namespace.
pub(crate) fn nft(script: &str) -> io::Result<()> {
    run(Command::new("nft").args(["-f", "-"]), script).map(drop)
}

/// Returns the elements of a set in the calling thread's namespace, in the format of `nft --json`.
pub(crate) fn elements(table: &str, set: &str) -> io::Result<Vec<Value>> {
    let answer = run(Command::new("nft").args(["--json", "list", "set", table, set]), "")?;
    let answer: Value = serde_json::from_slice(&answer)?;
    let elements = answer["nftables"]
        .as_array()
        .and_then(|parts| parts.iter().find_map(|part| part["set"]["elem"].as_array()));
    Ok(elements.cloned().unwrap_or_default())
}
