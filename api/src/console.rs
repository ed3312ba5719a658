//! Provider `rempart.console`: access to instance consoles, and their close codes.
//!
//! `POST .../instances/NAME/serial` (or `/vnc`, `/ssh`) returns a [`ConsoleAccess`]: a WebSocket URL and a single-use token that is
//! valid for one minute. Pass the token in the `Sec-WebSocket-Protocol` header, which browsers can set. Clients that only accept a
//! URL can use `?token=`, but proxies may then log it.
//! The byte stream is not interpreted here: it is terminal data for serial, RFB for VNC, and SSH for SSH.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Timestamp, Urn};

#[cfg(feature = "client")]
mod connection;

#[cfg(feature = "client")]
pub use connection::{ConsoleEnd, ConsoleReader, ConsoleWriter};

/// Name of the provider.
pub const PROVIDER: &str = "rempart.console";

/// The WebSocket subprotocol of a console. Binary messages carry the raw byte stream.
pub const SUBPROTOCOL: &str = "rempart.console.v1";

/// noVNC's name for the same subprotocol.
pub const SUBPROTOCOL_BINARY: &str = "binary";

/// Prefix of the token in `Sec-WebSocket-Protocol`, where it is listed next to the subprotocol.
pub const TOKEN_PREFIX: &str = "token.";

/// Maximum size of the serial log in one response, in bytes.
pub const MAX_LOG_BYTES: u32 = 1 << 20;

/// The type of a console.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ConsoleKind {
    /// The first serial port. All connected clients see the same output and can type.
    Serial,
    /// The graphical console: screen, keyboard and mouse over RFB.
    Vnc,
    /// A connection to port 22 of the guest's primary network interface. It bypasses security groups.
    Ssh,
    /// A connection to the gateway of a model endpoint, which only its instance has. It carries plain HTTP/1.1 and bypasses the
    /// security group, but requests still need an API key.
    Http,
}

impl ConsoleKind {
    /// Returns the last segment of the console's path.
    pub const fn name(self) -> &'static str {
        match self {
            ConsoleKind::Serial => "serial",
            ConsoleKind::Vnc => "vnc",
            ConsoleKind::Ssh => "ssh",
            ConsoleKind::Http => "http",
        }
    }
}

impl fmt::Display for ConsoleKind {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(self.name())
    }
}

impl FromStr for ConsoleKind {
    type Err = String;

    fn from_str(text: &str) -> Result<ConsoleKind, String> {
        [ConsoleKind::Serial, ConsoleKind::Vnc, ConsoleKind::Ssh, ConsoleKind::Http]
            .into_iter()
            .find(|kind| kind.name() == text)
            .ok_or_else(|| format!("unknown console {text:?}; expected serial, vnc, ssh or http"))
    }
}

/// Returns the path of an instance's console, relative to the installation's base URL.
pub fn path(instance: &Urn, kind: ConsoleKind) -> String {
    format!("/providers/{PROVIDER}/v1/{}/{kind}", instance.path())
}

/// Single-use access to a console.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConsoleAccess {
    /// WebSocket URL: `ws://` or `wss://`.
    pub url: String,
    /// Single-use token.
    pub token: String,
    /// Expiry time of the token.
    pub expires_at: Timestamp,
}

impl fmt::Debug for ConsoleAccess {
    /// Omits the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConsoleAccess").field("url", &self.url).finish_non_exhaustive()
    }
}

/// The status code in the WebSocket close frame of a console. The frame also carries a human-readable reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub enum CloseCode {
    /// Normal closure.
    Normal = 1000,
    /// The client violated the protocol.
    Protocol = 1002,
    /// Internal server error.
    Internal = 1011,
    /// The controller is shutting down; request a new console.
    Restart = 1012,
    /// The instance was stopped, restarted or deleted.
    GuestOff = 4001,
    /// The connection to the instance's host was lost; request a new console.
    HostLost = 4002,
    /// The leader changed; request a new console.
    LeaderChanged = 4003,
    /// Idle timeout: no input or output for a long time.
    Idle = 4004,
    /// The caller is no longer an owner of the tenant.
    Revoked = 4005,
    /// The client stopped reading or responding.
    ClientLost = 4006,
}

impl CloseCode {
    /// Returns the numeric status code.
    pub const fn number(self) -> u16 {
        self as u16
    }

    /// Returns whether an immediate reconnect is likely to succeed.
    pub const fn is_retryable(code: u16) -> bool {
        matches!(code, 1012 | 4002 | 4003)
    }
}
