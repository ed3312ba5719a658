//! Reads a join token from a file, a pipe, or a terminal prompt without echo.

use std::io::{self, IsTerminal as _, Read as _, Write as _};
use std::path::Path;

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

const END_OF_INPUT: u8 = 4;
const INTERRUPT: u8 = 3;
const BACKSPACE: [u8; 2] = [8, 127];

/// Reads the token from `file`, where `-` means standard input. Without a file, reads piped input or prompts on the terminal.
///
/// # Errors
/// When it cannot be read.
pub fn read_token(file: Option<&Path>) -> io::Result<String> {
    match file {
        Some(path) if path.as_os_str() != "-" => read_token_file(path),
        None if io::stdin().is_terminal() => prompt_hidden("Join token (input is hidden): "),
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

/// Prompts for a line without echo. Reads byte by byte, because canonical mode limits a line to 4095 bytes, and a SIGINT from Ctrl-C
/// would leave echo disabled.
fn prompt_hidden(question: &str) -> io::Result<String> {
    let mut err = io::stderr();
    write!(err, "{question}").and_then(|()| err.flush())?;
    let before = tcgetattr(io::stdin())?;
    let mut mode = before.clone();
    mode.local_modes.remove(LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG);
    mode.special_codes[SpecialCodeIndex::VMIN] = 1;
    mode.special_codes[SpecialCodeIndex::VTIME] = 0;
    tcsetattr(io::stdin(), OptionalActions::Drain, &mode)?;
    let line = read_typed_line(io::stdin().lock().bytes());
    tcsetattr(io::stdin(), OptionalActions::Drain, &before)?;
    writeln!(err)?;
    line
}

fn read_typed_line(bytes: impl Iterator<Item = io::Result<u8>>) -> io::Result<String> {
    let mut line = Vec::new();
    for byte in bytes {
        match byte? {
            b'\r' | b'\n' | END_OF_INPUT => break,
            INTERRUPT => {
                return Err(io::Error::new(io::ErrorKind::Interrupted, "interrupted; nothing was changed"));
            }
            byte if BACKSPACE.contains(&byte) => drop(line.pop()),
            byte => line.push(byte),
        }
    }
    String::from_utf8(line)
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "the input is not valid UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line_from(keys: &[u8]) -> io::Result<String> {
        read_typed_line(keys.iter().copied().map(Ok))
    }

    #[test]
    fn prompt_handles_line_ends_and_backspace() {
        assert_eq!(line_from(b"tokem\x7fn\rrest").expect("a line"), "token");
        assert_eq!(line_from(b"end\x04").expect("a line"), "end");
        assert!(line_from(b"to\x03").is_err());
        assert_eq!(line_from(&[b'x'; 9000]).expect("a line").len(), 9000);
    }
}
