//! Updates that keep the [settings](crate::settings) which they omit, on servers of any release.

use std::sync::atomic::Ordering;

use reqwest::header::HeaderMap;
use serde_json::{Value, json};

use super::Client;
use crate::settings::{self, CLUSTER_VERSION_HEADER, KEEP_OMITTED};
use crate::{Kind, ResourceView};

impl Client {
    /// Returns the body of a PUT that keeps the settings which `update` omits, and clears those that are null.
    ///
    /// Read the resource first, and pass it as `existing`. That response tells the client whether the server can keep the settings.
    /// If it cannot, they are copied from `existing`.
    pub fn keeping_omitted(&self, kind: Kind, existing: Option<&ResourceView>, update: &Value) -> Value {
        if self.cluster_version() < Some(settings::SINCE) || !update.is_object() {
            return settings::merge(kind, &json!(existing), update);
        }
        let mut body = update.clone();
        body[KEEP_OMITTED] = true.into();
        body
    }

    /// Returns the cluster version in the latest response about a resource. Controllers up to 0.3.0 send none.
    pub fn cluster_version(&self) -> Option<u32> {
        Some(self.cluster_version.load(Ordering::Relaxed)).filter(|version| *version > 0)
    }

    pub(super) fn note_cluster_version(&self, headers: &HeaderMap) {
        if let Some(version) =
            headers.get(CLUSTER_VERSION_HEADER).and_then(|value| value.to_str().ok()?.parse().ok())
        {
            self.cluster_version.store(version, Ordering::Relaxed);
        }
    }
}
