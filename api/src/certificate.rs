//! TLS certificates for the HTTPS ports of load balancers: uploaded by the tenant, or ordered and renewed through ACME.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::inference::PrivateKey;
use crate::{Status, Timestamp};

/// Desired state of a TLS certificate. It has either `domains`, or `certificate` and `privateKey`. With neither, it awaits an upload.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificateSpec {
    /// Up to 100 DNS names, without wildcards, for which the cloud orders and renews the certificate. They must resolve to a public
    /// load balancer that uses the certificate and serves HTTP on port 80.
    #[schemars(length(min = 1, max = 100))]
    pub domains: Option<Vec<String>>,
    /// An uploaded certificate and its intermediate certificates in PEM format, in any order. Only that chain is stored here; a private
    /// key in the same text stands for `privateKey`.
    #[schemars(length(min = 1, max = 32768))]
    pub certificate: Option<String>,
    /// The uploaded certificate's private key in PEM format; stored encrypted and never returned. An update that omits it keeps the current one.
    #[schemars(with = "Option<String>")]
    #[secret(WriteOnly)]
    pub private_key: Option<PrivateKey>,
}

/// Status of a certificate. The resource is `active` before it is issued, because only a load balancer that uses it can prove its domains.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificateStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The DNS names for which the current certificate is valid. Empty until it is issued or uploaded.
    #[serde(default)]
    pub valid_for: Vec<String>,
    /// The name of the certificate authority that signed it.
    pub issuer: Option<String>,
    /// The end of its validity. Absent until it is issued or uploaded.
    pub expires_at: Option<Timestamp>,
    /// The time of the next automatic order: a renewal, or another attempt after a failure.
    pub next_order_at: Option<Timestamp>,
    /// The names of the load balancers that use it.
    #[serde(default)]
    pub used_by: Vec<String>,
}
