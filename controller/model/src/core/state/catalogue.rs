//! Index of SKUs by any of their spellings. Every change of an instance or volume looks up its SKU several times; this index
//! searches a few names instead of all objects once per spelling.

use std::borrow::Cow;

use imbl::OrdMap;
use rempart_api::{Kind, Urn};

use super::{Name, SHARED_TENANT};

/// By kind, tenant and name.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Catalogue(OrdMap<Kind, OrdMap<Name, OrdMap<Name, Urn>>>);

impl Catalogue {
    pub(super) fn put(&mut self, urn: &Urn) {
        let tenants = self.0.entry(urn.kind()).or_default();
        tenants.entry(urn.tenant().into()).or_default().insert(urn.name().into(), urn.clone());
    }

    pub(super) fn remove(&mut self, urn: &Urn) {
        let tenants = self.0.entry(urn.kind()).or_default();
        let names = tenants.entry(urn.tenant().into()).or_default();
        names.remove(urn.name());
        if names.is_empty() {
            tenants.remove(urn.tenant());
        }
        if tenants.is_empty() {
            self.0.remove(&urn.kind());
        }
    }

    /// Finds a SKU, ignoring case and the prefix `seca.`. The tenant's own catalogue takes precedence over the shared one. Official
    /// clients ask for `DXS`, although names are lower case.
    pub(super) fn find(&self, urn: &Urn) -> Option<&Urn> {
        let tenants = self.0.get(&urn.kind())?;
        let name = urn.name();
        let is_lower = name.bytes().all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase());
        let lower = if is_lower { Cow::Borrowed(name) } else { name.to_lowercase().into() };
        let bare = lower.strip_prefix("seca.").unwrap_or(&lower);
        let in_tenant = |tenant: &str| {
            let names = tenants.get(tenant)?;
            let exact = names.get(&*lower).or_else(|| names.get(bare));
            exact.or_else(|| names.get(&*format!("seca.{bare}")))
        };
        in_tenant(urn.tenant()).or_else(|| in_tenant(SHARED_TENANT))
    }
}
