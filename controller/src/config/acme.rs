//! The settings of the certificate authority that issues tenants' automatic certificates.

use std::path::PathBuf;

use reqwest::Url;

/// Settings for automatic certificates. Only the leader uses them, so all controllers need the same.
#[derive(Debug, Clone, clap::Args)]
pub struct AcmeOptions {
    /// URL of the ACME directory from which tenants get automatic certificates. Setting it accepts that authority's terms of service.
    #[arg(long, env = "REMPART_ACME_DIRECTORY", value_parser = https_url)]
    pub acme_directory: Option<Url>,
    /// PEM file with the CA certificates that the directory's server is verified with, instead of the system's.
    #[arg(long, env = "REMPART_ACME_CA_FILE")]
    pub acme_ca_file: Option<PathBuf>,
}

fn https_url(text: &str) -> Result<Url, &'static str> {
    Url::parse(text)
        .ok()
        .filter(|url| url.scheme() == "https")
        .ok_or("must be a URL that begins with https://")
}
