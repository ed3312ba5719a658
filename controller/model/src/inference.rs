//! Language models.

pub(crate) mod catalogue;
