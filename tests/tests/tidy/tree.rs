//! The source tree that the rules check: every file that is tracked, or that `git add --all` would add.

use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use crate::rust;

/// One file.
pub(crate) struct SourceFile {
    /// The path from the repository root, separated by `/`.
    pub(crate) path: String,
    /// Empty for a binary file.
    pub(crate) text: String,
    code: OnceLock<String>,
}

impl SourceFile {
    pub(crate) fn new(path: &str, text: &str) -> SourceFile {
        SourceFile { path: path.to_owned(), text: text.to_owned(), code: OnceLock::new() }
    }

    /// Returns the text of Rust with comments and literals blanked and offsets preserved, and any other text as it is.
    pub(crate) fn code(&self) -> &str {
        if self.is_rust() {
            self.code.get_or_init(|| rust::blank_comments_and_literals(&self.text))
        } else {
            &self.text
        }
    }

    /// Returns `path:line` for a byte offset in `text` or `code`.
    pub(crate) fn line(&self, byte: usize) -> String {
        let line = 1 + self.text.as_bytes()[..byte].iter().filter(|byte| **byte == b'\n').count();
        format!("{}:{line}", self.path)
    }

    pub(crate) fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }

    /// Returns whether the whole file is test code: it is named `tests.rs` or `testing.rs`, or is below such a directory.
    pub(crate) fn is_test(&self) -> bool {
        self.path.split('/').any(|part| matches!(part, "tests" | "testing" | "tests.rs" | "testing.rs"))
    }
}

/// All files.
pub(crate) struct SourceTree {
    pub(crate) files: Vec<SourceFile>,
}

impl SourceTree {
    /// Builds an in-memory tree for a rule's own tests.
    pub(crate) fn from_files(files: &[(&str, &str)]) -> SourceTree {
        SourceTree { files: files.iter().map(|(path, text)| SourceFile::new(path, text)).collect() }
    }

    /// Loads the current checkout.
    pub(crate) fn checkout() -> SourceTree {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        // safe.directory: a build machine may run as a user other than the checkout's owner.
        let list = Command::new("git")
            .args(["-c", "safe.directory=*", "ls-files", "-z", "--cached", "--others", "--exclude-standard"])
            .current_dir(&root)
            .output();
        let list = match list {
            Ok(list) if list.status.success() => list.stdout,
            Ok(list) => panic!("git cannot list this tree: {}", String::from_utf8_lossy(&list.stderr)),
            Err(error) => panic!("git is needed to list this tree; install it: {error}"),
        };
        let mut files = Vec::new();
        for path in String::from_utf8_lossy(&list).split_terminator('\0') {
            // Tracked, and deleted in the working tree.
            let Ok(bytes) = std::fs::read(root.join(path)) else { continue };
            let text =
                if bytes.contains(&0) { String::new() } else { String::from_utf8_lossy(&bytes).into_owned() };
            files.push(SourceFile::new(path, &text));
        }
        files.sort_by(|one, other| one.path.cmp(&other.path));
        files.dedup_by(|one, other| one.path == other.path);
        let has_file = |path: &str| files.iter().any(|file| file.path == path);
        assert!(
            has_file("Cargo.toml") && has_file("controller/model/src/lib.rs"),
            "git lists {} files: not this tree",
            files.len()
        );
        SourceTree { files }
    }

    /// Returns the text of a file, which is empty if the file is missing.
    pub(crate) fn text(&self, path: &str) -> &str {
        self.files.iter().find(|file| file.path == path).map_or("", |file| &file.text)
    }

    pub(crate) fn rust(&self) -> impl Iterator<Item = &SourceFile> {
        self.files.iter().filter(|file| file.is_rust())
    }

    pub(crate) fn below<'a>(&'a self, directory: &'a str) -> impl Iterator<Item = &'a SourceFile> {
        self.files.iter().filter(move |file| file.path.starts_with(directory))
    }
}
