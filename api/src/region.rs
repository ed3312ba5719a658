//! Provider `seca.region`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A region: its zones and the providers it offers.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RegionSpec {
    /// The valid values of `zone`; 1..32, each 1..32 characters.
    #[schemars(length(min = 1, max = 32), inner(length(min = 1, max = 32)))]
    pub available_zones: Vec<String>,
    /// Available providers with their base URLs (without the version segment); up to 64.
    #[schemars(length(max = 64))]
    pub providers: Vec<RegionProvider>,
}

/// A provider offered in a region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RegionProvider {
    /// Name, such as `seca.compute`.
    pub name: String,
    /// Version, such as `v1`.
    pub version: String,
    /// Base URL, such as `https://HOST/providers/seca.compute`.
    pub url: String,
}

/// The discovery document, which lists the global providers. It requires no token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Discovery {
    /// Version of this document: `v1`.
    pub version: String,
    /// One endpoint per global provider.
    pub endpoints: Vec<Endpoint>,
}

/// The endpoint of a global provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Endpoint {
    /// Provider and version, such as `seca.region/v1`.
    pub provider: String,
    /// Base URL, without version segment.
    pub url: String,
}
