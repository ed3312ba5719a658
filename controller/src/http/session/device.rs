//! The descriptions by which users recognise their sessions. Clients supply them, so they prove nothing.

use axum::http::{HeaderMap, header};

/// Marks in a `User-Agent`, each with its name. Browsers also carry the marks of those that follow them here.
const BROWSERS: [(&str, &str); 7] = [
    ("Edg", "Edge"),
    ("OPR/", "Opera"),
    ("Firefox/", "Firefox"),
    ("FxiOS/", "Firefox"),
    ("CriOS/", "Chrome"),
    ("Chrome/", "Chrome"),
    ("Safari/", "Safari"),
];
const SYSTEMS: [(&str, &str); 7] = [
    ("Android", "Android"),
    ("iPhone", "iPhone"),
    ("iPad", "iPad"),
    ("Windows", "Windows"),
    ("Macintosh", "macOS"),
    ("CrOS", "ChromeOS"),
    ("Linux", "Linux"),
];

/// Returns a description such as `Firefox (Linux)`, or else the start of the `User-Agent`.
pub(super) fn of_browser(headers: &HeaderMap) -> String {
    let agent = headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    match [BROWSERS, SYSTEMS].map(|marks| marks.into_iter().find(|(mark, _)| agent.contains(mark))) {
        [Some((_, browser)), Some((_, system))] => format!("{browser} ({system})"),
        _ => printable(agent),
    }
}

/// Returns the first 64 characters of a client's text, without any that could control a terminal or reorder a page.
pub(super) fn printable(text: &str) -> String {
    text.trim()
        .chars()
        .filter(|one| one.is_alphanumeric() || one.is_ascii_graphic() || *one == ' ')
        .take(64)
        .collect()
}

#[test]
fn browsers_are_named_and_other_text_is_bounded() {
    for (agent, expected) in [
        ("Mozilla/5.0 (Linux; Android 10) Chrome/140.0 Mobile Safari/537.36", "Chrome (Android)"),
        ("Mozilla/5.0 (Windows NT 10.0) Chrome/140.0 Safari/537.36 Edg/140.0", "Edge (Windows)"),
        ("curl/8.0", "curl/8.0"),
    ] {
        assert_eq!(
            of_browser(&HeaderMap::from_iter([(header::USER_AGENT, agent.parse().unwrap())])),
            expected
        );
    }
    assert_eq!(printable(&format!("\u{1b}\u{202e}{}", "é".repeat(99))), "é".repeat(64));
}
