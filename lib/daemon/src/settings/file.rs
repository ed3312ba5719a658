//! The settings file: flat TOML, without tables. Each key is a flag without its leading dashes.

use std::path::Path;

use clap::{Arg, ArgAction};
use toml::de::{DeTable, DeValue};

use super::{FILE_FLAG, SettingsError, check_value, is_switch, line_of};

/// A setting from the file.
#[derive(Debug)]
pub(super) struct Entry {
    /// Clap's id of the argument.
    pub(super) id: String,
    /// File and line.
    pub(super) location: String,
    /// A single value, or the items of a list.
    pub(super) values: Vec<String>,
}

/// Minimum similarity, from 0 to 1, for suggesting another key.
const MIN_SIMILARITY: f64 = 0.8;

pub(super) fn read(path: &Path, settings: &[Arg]) -> Result<Vec<Entry>, SettingsError> {
    let text = std::fs::read_to_string(path)
        .map_err(|error| SettingsError::Unreadable { path: path.to_owned(), error })?;
    parse(path, &text, settings)
}

pub(super) fn parse(path: &Path, text: &str, settings: &[Arg]) -> Result<Vec<Entry>, SettingsError> {
    let table = DeTable::parse(text).map_err(|error| SettingsError::Syntax {
        location: line_of(path, text, error.span().map_or(0, |span| span.start)),
        why: error.message().to_owned(),
    })?;
    let mut entries = Vec::new();
    for (key, value) in table.get_ref() {
        let location = line_of(path, text, key.span().start);
        let name = key.get_ref().as_ref();
        let known = settings.iter().find(|arg| arg.get_long() == Some(name) && name != FILE_FLAG);
        let Some(setting) = known else {
            let hint = hint(name, settings);
            return Err(SettingsError::Unknown { location, key: name.to_owned(), hint });
        };
        let invalid = |why: String| SettingsError::Invalid { location: format!("{location}: {name}"), why };
        let values = values(setting, value.get_ref()).map_err(invalid)?;
        if !is_switch(setting) {
            check_value(setting, &values, &format!("{location}: {name}"))?;
        }
        entries.push(Entry { id: setting.get_id().to_string(), location, values });
    }
    entries.sort_by(|one, other| one.id.cmp(&other.id));
    Ok(entries)
}

fn values(setting: &Arg, value: &DeValue<'_>) -> Result<Vec<String>, String> {
    if is_switch(setting) {
        return match value {
            DeValue::Boolean(on) => Ok(vec![on.to_string()]),
            _ => Err("expected true or false".to_owned()),
        };
    }
    match value {
        DeValue::Array(items) if is_list(setting) => {
            items.iter().map(|item| scalar(item.get_ref())).collect()
        }
        DeValue::Array(_) => Err("expected a single value, not a list".to_owned()),
        one => Ok(vec![scalar(one)?]),
    }
}

pub(super) fn is_list(setting: &Arg) -> bool {
    setting.get_value_delimiter().is_some() || matches!(setting.get_action(), ArgAction::Append)
}

fn scalar(value: &DeValue<'_>) -> Result<String, String> {
    match value {
        DeValue::String(text) => Ok(text.to_string()),
        DeValue::Integer(number) => Ok(number.to_string()),
        DeValue::Float(number) => Ok(number.to_string()),
        DeValue::Boolean(on) => Ok(on.to_string()),
        _ => Err("expected a string or a number".to_owned()),
    }
}

fn hint(name: &str, settings: &[Arg]) -> String {
    let keys = settings.iter().filter_map(Arg::get_long).filter(|key| *key != FILE_FLAG);
    // Normalise the common typo `http_listen`. The similarity measure would match it too, but not always rank it first.
    let normalised = name.replace('_', "-").to_lowercase();
    let nearest = keys
        .map(|key| (strsim::jaro_winkler(&normalised, key), key))
        .filter(|(likeness, _)| *likeness >= MIN_SIMILARITY)
        .max_by(|one, other| one.0.total_cmp(&other.0));
    match nearest {
        Some((_, key)) => format!("; did you mean {key:?}?"),
        None => "; `config reference` lists all settings".to_owned(),
    }
}
