//! The parameters with which a call lists a collection.

use serde::{Deserialize, Serialize};

use crate::service::list::selector::Selector;

/// Paging and filter parameters of a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// Maximum number of items, 1..10000.
    pub limit: usize,
    /// The previous page's token, verbatim.
    pub skip_token: Option<String>,
    /// Label selector.
    pub selector: Option<Selector>,
    /// Substring that names must contain.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub name: Option<String>,
    /// Filter for deleted resources.
    pub deleted: DeletedFilter,
}

impl Default for Page {
    fn default() -> Page {
        Page { limit: 1000, skip_token: None, selector: None, name: None, deleted: DeletedFilter::default() }
    }
}

/// Filter for deleted resources, meaning those with `deletedAt`. They are listed by default too, in state `deleting`, until they are
/// gone; nothing is kept afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum DeletedFilter {
    /// `application/json`
    #[default]
    Exclude,
    /// `application/json; deleted=true`
    Include,
    /// `application/json; deleted=only`
    Only,
}

impl DeletedFilter {
    /// Returns the value as clients write it.
    pub fn as_str(self) -> &'static str {
        match self {
            DeletedFilter::Exclude => "false",
            DeletedFilter::Include => "true",
            DeletedFilter::Only => "only",
        }
    }
}
