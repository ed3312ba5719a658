//! Rewords a server's message for someone who has typed a command, and has never seen the request that it sent.

use crate::plumbing::workflow::with_full_names;

/// The commands whose users write documents, in which a JSON Pointer finds the field.
const DOCUMENT_COMMANDS: [&str; 3] = ["apply", "edit", "import"];
const PUNCTUATION: [char; 6] = [',', ';', ':', '.', '(', ')'];

/// Returns a text without the milliseconds, if it is one of the API's timestamps.
pub(crate) fn without_milliseconds(text: &str) -> Option<String> {
    let (seconds, fraction) = text.split_at_checked("2027-01-01T00:00:00".len())?;
    let is_timestamp =
        fraction.ends_with('Z') && serde_json::from_value::<rempart_api::Timestamp>(text.into()).is_ok();
    is_timestamp.then(|| format!("{seconds}Z"))
}

/// Returns the option of `command` that sets the field at a JSON Pointer, or else the name of a field of the spec.
fn field_name(pointer: &str, command: &clap::Command) -> Option<String> {
    let path = pointer.strip_prefix('/').filter(|_| !DOCUMENT_COMMANDS.contains(&command.get_name()))?;
    let is_in_resource = ["spec/", "metadata/"].iter().any(|section| path.starts_with(section));
    // Any other word with several segments is the path of a file.
    let fields: Vec<&str> = path.split('/').filter(|segment| segment.parse::<usize>().is_err()).collect();
    let field = fields
        .last()
        .filter(|_| is_in_resource || fields.len() == 1)?
        .trim_end_matches("Refs")
        .trim_end_matches("Ref");
    let normal = |name: &str| name.replace('-', "").to_lowercase().trim_end_matches('s').to_owned();
    match command
        .get_arguments()
        .filter_map(clap::Arg::get_long)
        .find(|option| normal(option) == normal(field))
    {
        Some(option) => Some(format!("--{option}")),
        None => is_in_resource.then(|| field.to_owned()),
    }
}

/// Replaces URNs with names and JSON Pointers with the options of `command`, and shortens timestamps. Suggested commands stay as they are.
pub(crate) fn for_command(message: &str, command: &clap::Command) -> String {
    let reword = |word: &str| {
        let bare = word.trim_matches(PUNCTUATION);
        field_name(bare, command)
            .or_else(|| without_milliseconds(bare))
            .map_or_else(|| word.to_owned(), |plain| word.replacen(bare, &plain, 1))
    };
    let of_line = |line: &str| {
        let (prose, suggestion) = line.split_at(line.find("rempart ").unwrap_or(line.len()));
        with_full_names(&prose.split(' ').map(reword).collect::<Vec<_>>().join(" ")) + suggestion
    };
    message.split('\n').map(of_line).collect::<Vec<_>>().join("\n")
}

#[test]
fn only_the_notation_of_the_api_is_replaced() {
    let command =
        clap::Command::new("create").args(["target", "size-gb"].map(|name| clap::Arg::new(name).long(name)));
    let image = "seca.storage/v1/tenants/t/images/i";
    let message = format!(
        "/spec/target: {image} at 2027-01-01T00:00:00.123Z (/sizeGB, /spec/skuRef) /tmp/target:\n  See: rempart get image {image}"
    );
    let expected = format!(
        "--target: image \"i\" in t at 2027-01-01T00:00:00Z (--size-gb, sku) /tmp/target:\n  See: rempart get image {image}"
    );
    assert_eq!(for_command(&message, &command), expected);
    assert_eq!(for_command("/spec/zone: no", &clap::Command::new("apply")), "/spec/zone: no");
}
