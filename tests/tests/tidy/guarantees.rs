//! Checks that each guarantee in the tables of the pages on security and invariants cites an existing test.

use crate::Finding;
use crate::tree::SourceTree;

/// Each page with the header prefix of its tables of guarantees.
const PAGES: &[(&str, &str)] = &[
    ("docs/reference/security.md", "| input "),
    ("docs/internals/protections.md", "| input "),
    ("docs/internals/invariants.md", "| never "),
];
const WHY: &str = "every documented guarantee must be backed by an existing test";

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    PAGES.iter().flat_map(|(path, header)| check_page(tree, path, header)).collect()
}

fn check_page(tree: &SourceTree, path: &str, header: &str) -> Vec<Finding> {
    let Some(page) = tree.files.iter().find(|file| file.path == path) else {
        let next = "write it, or remove it from PAGES in tests/tests/tidy/guarantees.rs";
        return vec![Finding::new(path, "does not exist", WHY, next)];
    };
    let mut findings = Vec::new();
    let mut in_table = false;
    for (number, line) in (1..).zip(page.text.lines()) {
        let at = format!("{path}:{number}");
        if line.starts_with(header) {
            in_table = true;
            continue;
        }
        in_table &= line.starts_with('|');
        let cited: Vec<(&str, &str)> = line.split('`').filter_map(|part| part.split_once(".rs::")).collect();
        if in_table && cited.is_empty() && !line.starts_with("|---") {
            let next = "cite the test as `path/file.rs::name`; if none exists, write one, or document that the case is not \
                handled yet";
            findings.push(Finding::new(&at, "cites no test", WHY, next));
        }
        for (path, name) in cited {
            let path = format!("{path}.rs");
            let found = tree
                .files
                .iter()
                .any(|file| file.path == path && file.code().contains(&format!("fn {name}(")));
            if !found {
                let next =
                    "cite the test that covers it now; if none exists, document that the case is not handled";
                findings.push(Finding::new(
                    &at,
                    format!("cites {path}::{name}, which does not exist"),
                    WHY,
                    next,
                ));
            }
        }
    }
    findings
}

#[test]
fn guarantee_without_a_test_is_reported() {
    let check = |row: &str, expected: usize| {
        let code = "#[test]\nfn it_is_refused() {}\n// fn in_words() {}\n";
        for (path, header) in PAGES {
            let page = format!(
                "| who | x |\n|---|---|\n| a | b |\n\n{header}| gets | test |\n|---|---|---|\n{row}\n\nAnd so on.\n"
            );
            let tree = SourceTree::from_files(&[(path, &page), ("a/b.rs", code)]);
            assert_eq!(check_page(&tree, path, header).len(), expected, "{path}: {row}");
        }
    };
    check("| x | refused | `a/b.rs::it_is_refused` |", 0);
    check("| x | refused | `a/b.rs::it_is_refused`, `a/b.rs::gone` |", 1);
    check("| x | refused | `a/b.rs::it_is` |", 1);
    check("| x | refused | `a/b.rs::in_words` |", 1);
    check("| x | refused | `a/c.rs::it_is_refused` |", 1);
    check("| x | refused | surely |", 1);
    assert_eq!(rule(&SourceTree::from_files(&[])).len(), PAGES.len());
}
