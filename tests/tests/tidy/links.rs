//! Checks that Markdown links, heading anchors and paths in code spans resolve, and that the manual's indexes are complete.

use crate::Finding;
use crate::tree::{SourceFile, SourceTree};

const WHY: &str = "broken links mislead readers";
const INDEXES: [&str; 2] = ["docs/README.md", "docs/SUMMARY.md"];

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    let pages = || tree.files.iter().filter(|file| file.path.ends_with(".md"));
    let mut findings = Vec::new();
    for page in pages() {
        let mut find = |at, message| {
            let next = "link to the current file, directory or heading";
            findings.push(Finding::new(page.line(at), message, WHY, next));
        };
        for (at, link) in links(&page.text) {
            if link.contains("://") || link.starts_with("mailto:") {
                continue;
            }
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.path.clone() } else { resolve(&page.path, file) };
            if !path_exists(tree, &target) {
                find(at, format!("links to {target}, which does not exist"));
            } else if !heading.is_empty()
                && !pages().any(|file| file.path == target && has_heading(file, heading))
            {
                find(at, format!("links to #{heading} of {target}, which has no such heading"));
            }
        }
        for (at, path) in paths(&page.text) {
            let top = path.split('/').next().unwrap_or(path);
            if path.contains('/') && path_exists(tree, &format!("{top}/")) && !path_exists(tree, path) {
                find(at, format!("mentions {path}, which does not exist"));
            }
        }
    }
    findings.extend(INDEXES.into_iter().flat_map(|index| unlisted_pages(tree, index)));
    findings
}

/// Returns a finding for each page of the manual that `index` does not link to.
fn unlisted_pages(tree: &SourceTree, index: &str) -> Vec<Finding> {
    let Some(page) = tree.files.iter().find(|file| file.path == index) else { return Vec::new() };
    let listed: Vec<String> = links(&page.text).into_iter().map(|(_, link)| resolve(index, link)).collect();
    let pages = tree
        .below("docs/")
        .filter(|file| file.path.ends_with(".md") && !INDEXES.contains(&file.path.as_str()));
    let unlisted = pages.filter(|file| !listed.contains(&file.path));
    unlisted
        .map(|file| {
            Finding::new(
                index,
                format!("lacks {}", file.path),
                "readers find pages by the index",
                "add a link",
            )
        })
        .collect()
}

/// Returns whether `path` is a file or a non-empty directory.
fn path_exists(tree: &SourceTree, path: &str) -> bool {
    let directory = format!("{}/", path.trim_end_matches('/'));
    tree.files.iter().any(|file| file.path == path || file.path.starts_with(&directory))
}

/// Returns the lines outside fenced code blocks, with their byte offsets.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let (mut start, mut fenced) = (0, false);
    text.split_inclusive('\n').filter_map(move |line| {
        let at = start;
        start += line.len();
        let fence = line.trim_start().starts_with("```");
        fenced ^= fence;
        (!fenced && !fence).then_some((at, line))
    })
}

/// Returns the code spans that look like paths, with their offsets. For `file.rs::name`, returns the file.
fn paths(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let is_plain =
        |path: &str| path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte));
    let spans = prose(text).flat_map(|(start, line)| {
        let mut at = start;
        line.split('`').enumerate().filter_map(move |(number, part)| {
            let offset = at;
            at += part.len() + 1;
            (number % 2 == 1).then_some((offset, part.split("::").next().unwrap_or(part)))
        })
    });
    spans.filter(move |(_, path)| is_plain(path))
}

/// Returns the offset and target of each link.
fn links(text: &str) -> Vec<(usize, &str)> {
    let mut found = Vec::new();
    for (start, line) in prose(text) {
        let mut from = 0;
        while let Some(at) = line[from..].find("](").map(|at| from + at + 2) {
            let end = line[at..].find(')').map_or(line.len(), |end| at + end);
            if line[..at].matches('`').count() % 2 == 0 {
                found.push((start + at, &line[at..end]));
            }
            from = end;
        }
    }
    found
}

/// Resolves a link relative to `page` into a path from the repository root.
fn resolve(page: &str, link: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in link.split('/') {
        match part {
            "." | "" => {}
            ".." => drop(parts.pop()),
            name => parts.push(name),
        }
    }
    parts.join("/")
}

fn has_heading(page: &SourceFile, anchor: &str) -> bool {
    page.text.lines().filter(|line| line.starts_with('#')).any(|line| {
        let heading = line.trim_start_matches('#').trim().to_lowercase();
        let slug =
            heading.chars().filter(|letter| letter.is_alphanumeric() || matches!(letter, ' ' | '-' | '_'));
        slug.map(|letter| if letter == ' ' { '-' } else { letter }).eq(anchor.chars())
    })
}

#[test]
fn broken_link_is_reported() {
    let check = |text: &str, expected: usize| {
        let other = "# Other\n\n## What `it` is, and why\n";
        let tree = SourceTree::from_files(&[
            ("docs/a/page.md", text),
            ("docs/other.md", other),
            ("docs/a/x.svg", ""),
        ]);
        assert_eq!(rule(&tree).len(), expected, "{text}");
    };
    check("[x](../other.md), ![y](x.svg), [z](../a), [w](https://example.org/x)", 0);
    check("[x](../other.md#what-it-is-and-why)", 0);
    check("## Here\n[x](#here)", 0);
    check("[x](other.md) and [y](../none.md)", 2);
    check("[x](../other.md#what-it-was)", 1);
    check("[x](#here)", 1);
    check("`[x](none.md)`\n```\n[x](none.md)\n```\n", 0);
    check("`docs/other.md`, `docs/a/`, `docs/a/x.svg::name`, `doc/none.md`, `docs/*.md`, `none`", 0);
    check("`docs/none.md`\n```\n`docs/none.md`\n```\n", 1);
}

#[test]
fn a_page_that_the_index_lacks_is_found() {
    let files = [("docs/README.md", "[a](using/a.md)"), ("docs/using/a.md", ""), ("docs/using/b.md", "")];
    assert_eq!(rule(&SourceTree::from_files(&files)).len(), 1);
}
