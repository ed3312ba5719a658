//! Reads a join token from a file, a pipe, or a terminal prompt without echo.

use std::io::{self, IsTerminal as _};
use std::path::Path;

/// Reads the token from `file`, where `-` means standard input. Without a file, reads piped input or prompts on the terminal.
///
/// # Errors
/// When it cannot be read.
pub fn read_token(file: Option<&Path>) -> io::Result<String> {
    match file {
        Some(path) if path.as_os_str() != "-" => read_token_file(path),
        None if io::stdin().is_terminal() => rpassword::prompt_password("Join token (input is hidden): "),
        _ => io::read_to_string(io::stdin()),
    }
}

/// Reads the token from a file.
///
/// # Errors
/// When it cannot be read.
pub fn read_token_file(path: &Path) -> io::Result<String> {
    std::fs::read_to_string(path).map_err(|error| {
        io::Error::new(error.kind(), format!("reading the token in {}: {error}", path.display()))
    })
}
