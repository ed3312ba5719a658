//! Golden tests: bytes written by any release must stay readable and keep their meaning.
//!
//! `testdata/golden` holds log entries, its `rows` directory the stored parts of a `State`, and `history` a complete log with the
//! resulting `State`. Existing files are never changed. `GOLDEN_WRITE_NEW=1 cargo test --workspace --test golden` adds files
//! for samples that have none.

#![allow(clippy::unwrap_used)] // a test: what cannot be unwrapped fails it

mod audit;
mod backups;
mod balancer_routes;
mod balancers;
mod entries;
mod failover;
mod fleet_network;
mod gpus;
mod grants;
mod history;
mod images;
mod inference;
mod metering;
mod migrations;
mod nat_gateways;
mod notifications;
mod object_storage;
mod provider_networks;
mod proxies;
mod recovery;
mod rows;
mod schedules;
mod sessions;
mod tpms;
mod uploads;
mod users;
mod workflows;
mod workspace_keys;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rempart_api::{Reference, StringMap, Timestamp};
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

/// Declares the labels of an enumeration's variants: every one has to have a golden file.
macro_rules! labels {
    ($function:ident, $all:ident, $enumeration:ident { $($variant:ident => $label:literal),+ $(,)? } $(except $unstored:ident)?) => {
        pub(crate) const $all: &[&str] = &[$($label),+];
        pub(crate) fn $function(value: &$enumeration) -> &'static str {
            match value { $($enumeration::$variant { .. } => $label,)+ $($enumeration::$unstored => panic!("never stored"))? }
        }
    };
}
pub(crate) use labels;

fn directory(subdirectory: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/golden").join(subdirectory)
}

fn may_write() -> bool {
    std::env::var_os("GOLDEN_WRITE_NEW").is_some()
}

/// Reads all JSON files of a directory, keyed by name.
fn files(directory: &Path) -> BTreeMap<String, String> {
    let entries = std::fs::read_dir(directory).into_iter().flatten();
    entries
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "json"))
        .map(|path| {
            let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
            (name, std::fs::read_to_string(path).unwrap())
        })
        .collect()
}

/// Checks that every file in `inside` round-trips byte for byte, and that every label and every sample has a file.
fn check<T: Serialize + DeserializeOwned>(
    subdirectory: &str,
    samples: Vec<T>,
    label: impl Fn(&T) -> String,
    all_labels: &[String],
) {
    let directory = directory(subdirectory);
    let mut files = files(&directory);
    for sample in samples {
        let text = serde_json::to_string(&sample).unwrap();
        if files.values().any(|known| *known == text) {
            continue;
        }
        let name = format!("{:04}-{}", files.len() + 1, label(&sample));
        assert!(
            may_write(),
            "no golden file has the bytes of this {name}; new meaning, or an accident?\n{text}"
        );
        std::fs::create_dir_all(&directory).unwrap();
        std::fs::write(directory.join(format!("{name}.json")), &text).unwrap();
        files.insert(name, text);
    }
    let mut seen = BTreeSet::new();
    for (position, (name, text)) in files.iter().enumerate() {
        let read: T = serde_json::from_str(text).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(serde_json::to_string(&read).unwrap(), *text, "{name} is written differently now");
        assert_eq!(*name, format!("{:04}-{}", position + 1, label(&read)), "its name");
        seen.insert(label(&read));
    }
    for expected in all_labels {
        assert!(seen.contains(expected), "no golden file of {expected}");
    }
}

pub(crate) fn uuid(number: u128) -> Uuid {
    Uuid::from_u128(0x0190_0000_0000_7000_8000_0000_0000_0000 + number)
}

pub(crate) fn time(second: i64) -> Timestamp {
    Timestamp::from_unix_ms(1_800_000_000_000 + second * 1000)
}

pub(crate) fn reference(resource: &str) -> Reference {
    Reference::new(resource)
}

pub(crate) fn map(entries: &[(&str, &str)]) -> StringMap {
    entries.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}
