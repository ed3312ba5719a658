//! The failures of a BMC, as reasons for operators.

use std::error::Error;

use reqwest::StatusCode;
use rustls::{AlertDescription, CertificateError};
use uuid::Uuid;

/// Maximum length of a reason, which may quote the BMC and is stored in the log.
const MAX_TROUBLE_CHARACTERS: usize = 400;

/// A failed check or power-off.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BmcError {
    #[error("the BMC's password cannot be decrypted; set it again")]
    PasswordUnreadable,
    #[error("the BMC's settings are invalid: {0}")]
    InvalidSettings(String),
    #[error("the leading controller cannot reach the BMC: {0}")]
    Unreachable(String),
    #[error("the BMC's certificate is not trusted; verify its SHA-256 fingerprint, and pin it: {0}")]
    Untrusted(String),
    #[error("the BMC's TLS certificate is not an X.509 v3 certificate; generate a new one on the BMC")]
    OldCertificate,
    #[error(
        "the key of the BMC's TLS certificate is unusable; generate a certificate with an RSA key of at least 2048 bits"
    )]
    WeakKey,
    #[error(
        "the BMC offers no supported TLS version and cipher; enable TLS 1.2 or later with ECDHE and AES-GCM, or update its firmware"
    )]
    NoCommonCipher,
    #[error(
        "the TLS handshake with the BMC failed; check that bmcUrl names its HTTPS port, with TLS 1.2 or later and ECDHE: {0}"
    )]
    Handshake(String),
    #[error("the BMC rejects the user name or password")]
    LoginRefused,
    #[error("the BMC's user lacks the permission to control power")]
    PermissionDenied,
    #[error("the BMC responds with {0} at {1}")]
    Status(StatusCode, String),
    #[error("the BMC's response is larger than 1 MiB")]
    TooLarge,
    #[error("the BMC's response is not JSON; check that bmcUrl is a Redfish service")]
    NotJson,
    #[error("the BMC lists no server; check that bmcUrl is a Redfish service")]
    NoServer,
    #[error("the BMC manages several servers; add this host's path to bmcUrl: {0}")]
    SeveralServers(String),
    #[error("the BMC manages the server {reported}, but this host is {own}; correct bmcUrl")]
    OtherServer { own: Uuid, reported: Uuid },
    #[error("the BMC reports that its server is off, so it belongs to another one; correct bmcUrl")]
    ServerIsOff,
    #[error("the BMC reports the power state {0}, so it is checked again in a minute")]
    PowerChanging(String),
    #[error(
        "the BMC does not report the server's power state, so it could not confirm a power-off; update its firmware"
    )]
    NoPowerState,
    #[error("the BMC offers no forced power-off for this server; check its licence, or update its firmware")]
    NoPowerControl,
    #[error("the BMC accepted the power-off, but the server is still on")]
    StillOn,
}

impl BmcError {
    /// Classifies a request that got no complete response.
    pub(super) fn of_transport(error: &reqwest::Error) -> Self {
        // An I/O error's `source` skips the error that it wraps.
        let causes = std::iter::successors(Some::<&(dyn Error + 'static)>(error), |&error| {
            match error.downcast_ref::<std::io::Error>() {
                Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
                None => error.source(),
            }
        });
        if let Some(tls) = causes.clone().find_map(|cause| cause.downcast_ref()) {
            return Self::of_tls(tls);
        }
        let cause = causes.last().unwrap_or(error).to_string();
        // Some BMCs close the connection instead of sending an alert.
        if cause.contains("tls handshake") { Self::Handshake(cause) } else { Self::Unreachable(cause) }
    }

    fn of_tls(error: &rustls::Error) -> Self {
        use AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
        use rustls::Error::{AlertReceived, InvalidCertificate, PeerIncompatible};
        match error {
            InvalidCertificate(CertificateError::BadSignature) => Self::WeakKey,
            InvalidCertificate(cause) if format!("{cause:?}").contains("UnsupportedCertVersion") => {
                Self::OldCertificate
            }
            PeerIncompatible(_)
            | AlertReceived(HandshakeFailure | InsufficientSecurity | ProtocolVersion) => {
                Self::NoCommonCipher
            }
            other => Self::Handshake(other.to_string()),
        }
    }

    /// Returns whether the same request may succeed in a moment. BMCs drop requests while they are busy or restart.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable(_) | Self::Handshake(_) => true,
            Self::Status(status, _) => status.is_server_error() || matches!(status.as_u16(), 408 | 429),
            _ => false,
        }
    }

    /// Returns the text for the host's status.
    pub(super) fn trouble(&self) -> String {
        self.to_string()
            .chars()
            .filter(|character| !character.is_control())
            .take(MAX_TROUBLE_CHARACTERS)
            .collect()
    }

    /// Returns whether a host's status records that the BMC has refused the account. Further attempts could lock it.
    pub(super) fn is_refusal(trouble: &str) -> bool {
        [Self::LoginRefused, Self::PermissionDenied].iter().any(|error| error.trouble() == trouble)
    }
}
