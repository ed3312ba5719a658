//! The SSH login name of a guest. An image declares it in an annotation, which launch and rebuild copy to the instance.

use crate::StringMap;

/// The annotation with the login name, on images and instances.
pub const ANNOTATION: &str = "rempart.login-name";

/// Distributions whose default user has the distribution's name.
const NAMESAKES: [&str; 9] =
    ["almalinux", "alpine", "arch", "debian", "fedora", "freebsd", "opensuse", "rocky", "ubuntu"];

/// The default user of the systems that Ignition configures.
pub const IGNITION_USER: &str = "core";

/// Returns whether `text` has 1 to 32 letters, digits, `_`, `.` and `-`, and starts with neither `.` nor `-`.
pub fn is_valid(text: &str) -> bool {
    let is_allowed = |one: char| one.is_ascii_alphanumeric() || "_.-".contains(one);
    (1..=32).contains(&text.len()) && !text.starts_with(['-', '.']) && text.chars().all(is_allowed)
}

/// Returns the login name in these annotations, unless it is invalid.
pub fn annotated(annotations: &StringMap) -> Option<&str> {
    annotations.get(ANNOTATION).map(String::as_str).filter(|name| is_valid(name))
}

/// Returns the login name for an image: the annotated one, or else its distribution's convention, or else `root`.
pub fn of_image<'a>(name: &'a str, annotations: &'a StringMap) -> &'a str {
    let first = name.split(|one: char| !one.is_ascii_alphabetic()).next().unwrap_or_default();
    annotated(annotations).unwrap_or(if NAMESAKES.contains(&first) { first } else { "root" })
}
