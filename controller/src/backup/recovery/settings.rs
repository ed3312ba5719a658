//! A controller's settings in a backup, with the files that they name, such as certificates and the list of OpenID Connect issuers.
//!
//! Invariant: a recovery writes those files into a directory of its own choice, never to a path from the backup.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use rempart_mutual_tls::file::write_secret;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

/// The settings that describe one server, or that only an upgrade needs.
const NOT_SAVED: [&str; 10] = [
    "cluster-dir",
    "cluster-version-limit",
    "config",
    "data-dir",
    "database-url",
    "internal-listen",
    "peers",
    "postgres-user",
    "replica-id",
    "web-dir",
];
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The saved settings. They have no `Debug`, because some are secret.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct SavedSettings {
    values: Table,
    /// The text files that the settings name, directly or through a TOML file, by path.
    files: BTreeMap<String, String>,
}

impl SavedSettings {
    /// Reads the files that `values` name.
    pub(crate) fn collect(mut values: Table) -> SavedSettings {
        values.retain(|key, _| !NOT_SAVED.contains(&key));
        let mut files = BTreeMap::new();
        let mut unread = vec![values.clone()];
        while let Some(mut table) = unread.pop() {
            for path in strings_of(&mut table) {
                let is_small_file =
                    fs::metadata(&path).is_ok_and(|file| file.is_file() && file.len() <= MAX_FILE_BYTES);
                if is_small_file
                    && !files.contains_key(path)
                    && let Ok(text) = fs::read_to_string(&path)
                {
                    unread.extend(text.parse::<Table>());
                    files.insert(path.clone(), text);
                }
            }
        }
        SavedSettings { values, files }
    }

    /// Writes the files into `directory`, and returns the settings with their new paths.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn restore(&self, directory: &Path) -> io::Result<Table> {
        let directory = std::path::absolute(directory)?;
        let new_path = |(number, path): (usize, &String)| {
            let name = Path::new(path).file_name().unwrap_or_default().to_string_lossy();
            (path.clone(), directory.join(format!("saved-{number}-{name}")))
        };
        let new_paths = BTreeMap::from_iter(self.files.keys().enumerate().map(new_path));
        let relocate = |mut table: Table| {
            for text in strings_of(&mut table) {
                if let Some(path) = new_paths.get(text) {
                    *text = path.display().to_string();
                }
            }
            table
        };
        for (text, path) in self.files.values().zip(new_paths.values()) {
            let relocated = text.parse::<Table>().ok().filter(|table| relocate(table.clone()) != *table);
            let text = relocated.map_or_else(|| text.clone(), |table| relocate(table).to_string());
            write_secret(path, text.as_bytes())?;
        }
        Ok(relocate(self.values.clone()))
    }
}

/// Returns all strings in a table, at any depth.
fn strings_of(table: &mut Table) -> Vec<&mut String> {
    let mut unvisited = Vec::from_iter(table.iter_mut().map(|(_, value)| value));
    let mut strings = Vec::new();
    while let Some(value) = unvisited.pop() {
        match value {
            Value::String(text) => strings.push(text),
            Value::Array(items) => unvisited.extend(items),
            Value::Table(table) => unvisited.extend(table.iter_mut().map(|(_, value)| value)),
            _ => {}
        }
    }
    strings
}
