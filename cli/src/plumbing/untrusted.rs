//! Makes text from servers, guests and files safe to print.

/// Sanitises untrusted text for display: one line, without terminal control characters.
pub(crate) fn sanitise(text: &str) -> String {
    text.chars()
        .map(|one| match one {
            '\n' | '\t' | '\r' => ' ',
            // Control characters and bidirectional formatting characters.
            one if one.is_control() => '\u{fffd}',
            '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => '\u{fffd}',
            one => one,
        })
        .collect()
}
