//! `rempart certificate`: uploads TLS certificates, and requests automatic ones.

use std::path::PathBuf;

use rempart_api::Kind;
use serde_json::json;

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::session::Session;
use crate::plumbing::wording::with_network_options;
use crate::plumbing::{argument, input, output, preflight};

/// Subcommands of `certificate`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Request a certificate that is issued and renewed automatically, or replace its domains
    #[command(after_help = "\
Examples: rempart certificate request shop --domain example.eu --domain www.example.eu
          rempart load-balancer update web --port 443:8080/https --certificate shop --redirect-http

It is ordered once a public load balancer with HTTP on port 80 uses it. The domains must resolve to that load balancer.
The certificate that it replaces is served until then. Repeat the command to retry a failed order.")]
    Request {
        /// Name of the certificate
        #[arg(value_parser = argument::target)]
        name: String,
        /// DNS name without a wildcard; may be repeated
        #[arg(long = "domain", value_name = "DOMAIN", required = true, value_delimiter = ',')]
        domains: Vec<String>,
    },
    /// Upload a certificate, or replace it with a renewed one
    #[command(after_help = "\
Example: rempart certificate upload shop --certificate fullchain.pem --private-key privkey.pem

Load balancers switch to a renewed certificate without dropping a connection.")]
    Upload {
        /// Name of the certificate
        #[arg(value_parser = argument::target)]
        name: String,
        /// PEM file with the certificate and its intermediate certificates, in any order
        #[arg(long, value_name = "FILE")]
        certificate: PathBuf,
        /// PEM file with the private key, without a passphrase (default: the key in the certificate's file, or else the current key)
        #[arg(long, value_name = "FILE")]
        private_key: Option<PathBuf>,
    },
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let (name, spec) = match command {
        Command::Request { name, domains } => (name, json!({ "domains": domains })),
        Command::Upload { name, certificate, private_key } => {
            let mut spec = json!({ "certificate": input::pem(certificate).await? });
            if let Some(file) = private_key {
                spec["privateKey"] = input::pem(file).await?.into();
            }
            (name, spec)
        }
    };
    let urn = session.urn(Kind::Certificate, name)?;
    preflight::warn_of_write(session, &urn, &json!({ "spec": spec })).await;
    let written = match session.find(&urn).await? {
        None => session.create(&urn, &json!({ "spec": spec })).await,
        Some(old) => {
            let mut body = old.to_body();
            body["spec"] = spec;
            session.put(&urn, &body, old.metadata.resource_version).await.map(|(_, view)| view)
        }
    };
    let view = written.map_err(|failure| Failure { text: with_network_options(&failure.text), ..failure })?;
    output::one(session.screen, Kind::Certificate, &view)
}
