//! Rewords a server's message for someone who has typed a command, and has never seen the request that it sent.

use rempart_api::Urn;

use crate::plumbing::kinds::full_name;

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

/// Returns the argument of `command` that sets the field at a JSON Pointer, or else the name of a field of the spec.
fn field_name(pointer: &str, command: &clap::Command) -> Option<String> {
    let path = pointer.strip_prefix('/').filter(|_| !DOCUMENT_COMMANDS.contains(&command.get_name()))?;
    if let Some(extension) = path.strip_prefix("extensions/") {
        // An option is named after the end of its extension, as `--profile` is after `rempart.compute/hardware-profile`.
        let sets = |option: &&str| {
            extension.strip_suffix(option).is_some_and(|rest| rest.ends_with('-') || rest.ends_with("~1"))
        };
        return command
            .get_arguments()
            .filter_map(clap::Arg::get_long)
            .find(sets)
            .map(|option| format!("--{option}"));
    }
    let is_in_resource = ["spec/", "metadata/"].iter().any(|section| path.starts_with(section));
    // Any other word with several segments is the path of a file.
    let fields: Vec<&str> = path.split('/').filter(|segment| segment.parse::<usize>().is_err()).collect();
    let field = fields
        .last()
        .filter(|_| is_in_resource || fields.len() == 1)?
        .trim_end_matches("Refs")
        .trim_end_matches("Ref");
    let normal = |name: &str| name.replace(['-', '_'], "").to_lowercase().trim_end_matches('s').to_owned();
    match command
        .get_arguments()
        .filter_map(clap::Arg::get_long)
        .find(|option| normal(option) == normal(field))
    {
        Some(option) => Some(format!("--{option}")),
        None if is_in_resource => Some(field.to_owned()),
        None => {
            let positional = command
                .get_positionals()
                .find(|argument| normal(argument.get_id().as_str()) == normal(field))?;
            Some(positional.get_value_names()?.first()?.to_string())
        }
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

/// The fields of load balancers, certificates, NAT gateways and their workflows, with the options that set them.
const NETWORK_OPTIONS: [(&[&str], &str); 19] = [
    (&["subnets"], "--subnet:"),
    (&["table"], "--table:"),
    (&["zone"], "--zone:"),
    (&["publicIpRef"], "--public-ip:"),
    (&["certificate", "certificates", "certificateRefs"], "--certificate:"),
    (&["privateKey"], "--private-key:"),
    (&["domains"], "--domain:"),
    (&["redirectToHttps"], "--redirect-http:"),
    (&["stickySessions"], "--sticky-sessions:"),
    (&["idleTimeout"], "--idle-timeout:"),
    (&["proxyProtocol"], "--proxy-protocol:"),
    (&["path"], "--check-path:"),
    (&["host"], "--check-host:"),
    (&["tls"], "--member-tls:"),
    (&["tlsServerName"], "--member-server-name:"),
    (&["tlsCaCertificate"], "--member-ca:"),
    (&["http2"], "--member-http2:"),
    (&["leastConnections"], "--least-connections:"),
    (&["admit"], "--admit:"),
];

/// Replaces each JSON Pointer in the refusal of a network resource with its option, or removes it if the message names the
/// port, the member or the route itself.
pub(crate) fn with_network_options(message: &str) -> String {
    let is_redundant = |word: &&str| {
        let is_named = [
            "/addMembers/",
            "/removeMembers/",
            "/removePorts/",
            "/removeRoutes/",
            "/add/",
            "/remove/",
            "/spec/routes/",
        ]
        .iter()
        .any(|field| word.starts_with(field));
        is_named || word.starts_with("/spec/frontends/") && word.ends_with("/port:")
    };
    let option = |word: &str| {
        if word == "/route:" || word.contains("/http/routes") && !word.contains("/target/") {
            return Some("route:");
        }
        let field = word
            .strip_prefix('/')?
            .strip_suffix(':')?
            .rsplit('/')
            .find(|part| part.parse::<usize>().is_err())?;
        NETWORK_OPTIONS.iter().find(|(fields, _)| fields.contains(&field)).map(|(_, option)| *option)
    };
    let words = message.split(' ').filter(|word| !is_redundant(word));
    let mut text = Vec::from_iter(words.map(|word| option(word).unwrap_or(word))).join(" ");
    // One option can cause the same fault in every port.
    let faults = Vec::from_iter(
        text.lines().next().unwrap_or_default().split("; ").skip(1).map(|part| format!("; {part}")),
    );
    for fault in faults {
        if let Some(at) = text.rfind(&fault).filter(|at| text[..*at].contains(&fault[2..])) {
            text.replace_range(at..at + fault.len(), "");
        }
    }
    text
}

/// The fields of an endpoint's spec and of the workflow `serve`, with the options that set them.
const ENDPOINT_OPTIONS: [(&[&str], &str); 12] = [
    (&["model", "modelRef"], "--model"),
    (&["sku", "skuRef"], "--sku"),
    (&["image", "imageRef"], "--image"),
    (&["volumeSku", "storageSkuRef"], "--volume-sku"),
    (&["network", "subnetRef"], "--network"),
    (&["zone"], "--zone"),
    (&["certificate"], "--certificate"),
    (&["privateKey"], "--private-key"),
    (&["contextTokens"], "--context-tokens"),
    (&["parallelRequests"], "--parallel-requests"),
    (&["requestsPerMinute"], "--requests-per-minute"),
    (&["tokensPerMinute"], "--tokens-per-minute"),
];

/// Replaces each JSON Pointer in the refusal of an endpoint with the argument that the user gave.
pub(crate) fn with_endpoint_options(message: &str) -> String {
    let rename = |word: &str| {
        let field = word.strip_prefix('/')?.strip_suffix(':')?.trim_start_matches("spec/");
        if field.starts_with("apiKeys/") && field.ends_with("/name") {
            return Some("the key's name".to_owned());
        }
        let (_, option) = ENDPOINT_OPTIONS.iter().find(|(fields, _)| fields.contains(&field))?;
        Some(format!("{option}:"))
    };
    message
        .split(' ')
        .map(|word| rename(word).unwrap_or_else(|| word.to_owned()))
        .collect::<Vec<_>>()
        .join(" ")
}

/// Replaces each URN in a server's message with the name that the CLI's own messages use.
pub(crate) fn with_full_names(message: &str) -> String {
    let rename = |word: &str| {
        let urn = word.trim_matches(PUNCTUATION);
        urn.parse().map_or_else(|_| word.to_owned(), |parsed: Urn| word.replacen(urn, &full_name(&parsed), 1))
    };
    message.split(' ').map(rename).collect::<Vec<_>>().join(" ")
}

/// Returns the name of a migration's mode.
pub(crate) fn migration_mode(is_live: bool) -> &'static str {
    if is_live { "live" } else { "cold" }
}

#[cfg(test)]
mod tests;
