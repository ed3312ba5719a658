//! Attributes that a guest reads only at first boot, and the effect of changing them.
//!
//! ```text
//!   user_data_on_change = "replace"        a new instance boots with the new values
//!                         "reinitialize"   the guest reads them at its next start, as at a first boot
//!                         absent           the server stores them; the guest keeps the old ones
//! ```

use crate::diagnostics::{at, error, warning};
use crate::protocol::Diagnostic;
use crate::schema::{Attribute, Presence, Type};
use crate::ssh_keys;
use crate::value::{Object, Value};

const ON_CHANGE: &str = "user_data_on_change";

const FIRST_BOOT_ATTRIBUTES: [&str; 4] = ["ssh_keys", ssh_keys::NAMES, "user_data", "user_data_wo_version"];

/// Returns the `user_data_on_change` attribute.
pub fn attribute() -> Attribute {
    let description = "Action to take when `user_data`, `user_data_wo_version`, `ssh_keys` or `ssh_key_names` change: `replace` \
        the instance, or `reinitialize` it, so that cloud-init repeats its first-boot setup at the next start. By default, the \
        guest is not changed.";
    Attribute::provider_only(ON_CHANGE, Type::Text, Presence::Optional, description)
}

fn choice(attributes: &Object) -> Option<&str> {
    attributes.get(ON_CHANGE).and_then(Value::text)
}

/// Returns an error if `user_data_on_change` has an invalid value.
pub fn validate(config: &Object) -> Option<Diagnostic> {
    let invalid = choice(config).filter(|choice| !["replace", "reinitialize"].contains(choice))?;
    let detail = "Use \"replace\" or \"reinitialize\". By default, the guest is not changed.";
    Some(at(ON_CHANGE, error(format!("Unsupported action {invalid:?}"), detail)))
}

/// Returns the first-boot attributes whose planned values differ from those the guest has read.
fn changed(prior: &Object, planned: &Object, config: &Object) -> Vec<&'static str> {
    let value = |object: &Object, name: &str| object.get(name).cloned().unwrap_or_default();
    let (known, untraced) = (value(prior, "user_data"), value(config, "user_data_wo"));
    // Moving the same text from `user_data` to `user_data_wo` is not a change.
    let leaves = known != Value::Null && untraced != Value::Null;
    let differs = |name: &&str| match *name {
        // An unknown value is not a change: the version attribute signals changes.
        "user_data" if leaves => untraced != Value::Unknown && known != untraced,
        "user_data_wo_version" if leaves => false,
        ssh_keys::NAMES => ssh_keys::names_change(prior, planned),
        name => value(prior, name) != value(planned, name),
    };
    FIRST_BOOT_ATTRIBUTES.into_iter().filter(differs).collect()
}

/// Returns the attributes that force replacement of the instance.
pub fn replacing(prior: &Object, planned: &Object, config: &Object) -> Vec<&'static str> {
    if choice(planned) == Some("replace") { changed(prior, planned, config) } else { Vec::new() }
}

/// Returns whether the guest must read the attributes again at its next start.
pub fn is_read_again(prior: &Object, planned: &Object, config: &Object) -> bool {
    choice(planned) == Some("reinitialize") && !changed(prior, planned, config).is_empty()
}

/// Returns the warning for first-boot attributes that change without a replacement.
pub fn notice(prior: &Object, planned: &Object, config: &Object) -> Option<Diagnostic> {
    let name = *changed(prior, planned, config).first()?;
    let instance = planned.get("name").and_then(Value::text).unwrap_or("NAME");
    let diagnostic = if is_read_again(prior, planned, config) {
        let detail = format!(
            "cloud-init then repeats its first-boot setup and generates new SSH host keys. To restart the instance after the \
             apply: rempart restart {instance}"
        );
        warning(format!("{name} takes effect at the next start of {instance:?}"), detail)
    } else {
        let detail = format!(
            "It is read only at first boot. To apply the change, set {ON_CHANGE} to \"reinitialize\" (at the next start) or \
             \"replace\" (new instance) in the same apply."
        );
        warning(format!("The guest of {instance:?} will not read the new {name}"), detail)
    };
    Some(at(name, diagnostic))
}

#[test]
fn switching_to_write_only_user_data_replaces_nothing() {
    let object = |json: serde_json::Value| Value::from(json).object().expect("an object");
    let prior = object(serde_json::json!({ "user_data": "a" }));
    let planned = serde_json::json!({ "user_data": null, "user_data_wo_version": 1, ON_CHANGE: "replace" });
    let replaced = |text: &str| {
        replacing(&prior, &object(planned.clone()), &object(serde_json::json!({ "user_data_wo": text })))
    };
    assert_eq!((replaced("a"), replaced("b")), (vec![], vec!["user_data"]));
}
