//! Checks that the web console never renders tenant text as markup and loads nothing from other origins.

use crate::Finding;
use crate::tree::SourceTree;

/// APIs that turn text into markup or code.
const MARKUP: &[&str] = &[
    "innerHTML",
    "outerHTML",
    "insertAdjacentHTML",
    "dangerouslySetInnerHTML",
    "createContextualFragment",
    "document.write",
    "srcdoc",
    "eval(",
    "new Function",
];

/// URLs that are never fetched: XML namespace identifiers, and an example in a message of the API.
const NEVER_FETCHED: &[&str] =
    &["http://www.w3.org/2000/svg", "http://www.w3.org/1999/xhtml", "https://hub.example\""];

const MAX_LINES: usize = 500;

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in tree.below("web/src/") {
        for word in MARKUP {
            if let Some(at) = file.text.find(word) {
                findings.push(Finding::new(
                    file.line(at),
                    format!("uses {word}"),
                    "names, labels and guest output are untrusted: rendered as markup, they could run scripts in any user's browser",
                    "let Preact render it as text",
                ));
            }
        }
        for (at, _) in file.text.match_indices("://") {
            let start = file.text[..at]
                .rfind(|one: char| !one.is_ascii_alphanumeric())
                .map_or(0, |before| before + 1);
            let address = &file.text[start..];
            // Allow `https://...`, `http://` and `s3://BUCKET` in user-facing text.
            let names_host = address[at - start + 3..]
                .starts_with(|one: char| one.is_ascii_lowercase() || one == '[' || one.is_ascii_digit());
            if names_host && !NEVER_FETCHED.iter().any(|known| address.starts_with(known)) {
                findings.push(Finding::new(
                    file.line(at),
                    "contains an external URL",
                    "the web console must not depend on other origins or reveal its users to them",
                    "serve it from web/src, or use a path",
                ));
            }
        }
        let lines = file.text.lines().count();
        let is_script = file.path.ends_with(".ts") || file.path.ends_with(".tsx");
        if lines > MAX_LINES || is_script && !file.text.starts_with("// ") {
            findings.push(Finding::new(
                &file.path,
                format!(
                    "has {lines} lines, and opens with {:?}",
                    file.text.lines().next().unwrap_or_default()
                ),
                "a file has one purpose, which its first line states",
                format!("start it with a // comment, and split it if it exceeds {MAX_LINES} lines"),
            ));
        }
    }
    findings
}

#[test]
fn unsafe_or_undocumented_sources_are_found() {
    let check = |text: &str, expected: usize| {
        assert_eq!(rule(&SourceTree::from_files(&[("web/src/a.tsx", text)])).len(), expected, "{text}");
    };
    check("// A page.\nconst a = <b>{name}</b>;", 0);
    check("// A page.\nelement.innerHTML = name;", 1);
    check("// A page.\nimport(\"https://cdn.example/a.js\");", 1);
    check("// A page.\nconst svg = \"http://www.w3.org/2000/svg\";", 0);
    check("// A page.\nconst hint = \"https:// or s3://BUCKET\";", 0);
    check("const a = 1;", 1);
    check(&format!("// A page.\n{}", "\n".repeat(MAX_LINES)), 1);
}
