//! The settings for the stream of the audit trail.

use std::path::PathBuf;

use crate::leader::audit_stream::{LogServer, LogServerUrl};

/// Settings for the log server. Only the leader uses them, so all controllers need the same.
#[derive(Debug, Clone, clap::Args)]
pub struct LogServerOptions {
    /// Syslog server that gets a copy of the audit trail: `tls://HOST:PORT`, or `tcp://HOST:PORT` without encryption.
    #[arg(long, env = "REMPART_AUDIT_SYSLOG")]
    pub audit_syslog: Option<LogServerUrl>,
    /// PEM file with the CA certificates that this server is verified with, instead of the system's.
    #[arg(long, env = "REMPART_AUDIT_SYSLOG_CA_FILE")]
    pub audit_syslog_ca_file: Option<PathBuf>,
    /// PEM file with a client certificate and its private key, if this server requires one.
    #[arg(long, env = "REMPART_AUDIT_SYSLOG_IDENTITY_FILE")]
    pub audit_syslog_identity_file: Option<PathBuf>,
}

impl LogServerOptions {
    /// Returns the client of the log server, if there is one.
    ///
    /// # Errors
    /// If one of the files cannot be used.
    pub fn client(&self) -> anyhow::Result<Option<LogServer>> {
        let (ca_file, identity_file) =
            (self.audit_syslog_ca_file.as_deref(), self.audit_syslog_identity_file.as_deref());
        self.audit_syslog.clone().map(|url| LogServer::new(url, ca_file, identity_file)).transpose()
    }
}
