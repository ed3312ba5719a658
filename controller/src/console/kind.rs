//! The types of consoles. The API's enum has only the first three, because released clients match it exhaustively.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The type of a console.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ConsoleKind {
    /// The first serial port.
    Serial,
    /// The graphical console.
    Vnc,
    /// A connection to the guest's SSH server.
    Ssh,
    /// A connection to the gateway of a model endpoint.
    Http,
}

impl fmt::Display for ConsoleKind {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(match self {
            ConsoleKind::Serial => "serial",
            ConsoleKind::Vnc => "vnc",
            ConsoleKind::Ssh => "ssh",
            ConsoleKind::Http => rempart_api::console::HTTP,
        })
    }
}

impl FromStr for ConsoleKind {
    type Err = String;

    fn from_str(text: &str) -> Result<ConsoleKind, String> {
        [ConsoleKind::Serial, ConsoleKind::Vnc, ConsoleKind::Ssh, ConsoleKind::Http]
            .into_iter()
            .find(|kind| kind.to_string() == text)
            .ok_or_else(|| format!("unknown console {text:?}; expected serial, vnc, ssh or http"))
    }
}
