//! Language models: the operator's catalogue, and the tenants' endpoints.

pub(crate) mod catalogue;
pub(crate) mod endpoint;
