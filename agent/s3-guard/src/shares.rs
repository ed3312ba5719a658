//! Limits the requests in progress of each caller, because the gateway refuses everyone once it has 1,024.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use http::StatusCode;
use parking_lot::Mutex;

use crate::error::{Result, S3Error};

/// The requests that share a limit.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Group {
    /// Those of the account with this tenant.
    Account(String),
    /// Those of an account that hold a large document in memory.
    Documents(String),
    Anonymous,
    AnonymousFrom(IpAddr),
}

impl Group {
    fn limit(&self) -> usize {
        match self {
            Group::Account(_) => 256,
            Group::Documents(_) => 32,
            Group::Anonymous => 384,
            Group::AnonymousFrom(_) => 96,
        }
    }
}

/// The number of requests in progress, for each group that has any.
#[derive(Clone, Default)]
pub(crate) struct Shares(Arc<Mutex<HashMap<Group, usize>>>);

/// A request's place in its group, until it is dropped.
pub(crate) struct Share(Shares, Group);

impl Shares {
    /// Takes the shares of a request whose caller is not known.
    pub(crate) fn take_anonymous(&self, client: IpAddr) -> Result<[Share; 2]> {
        Ok([self.take(Group::AnonymousFrom(client))?, self.take(Group::Anonymous)?])
    }

    pub(crate) fn take(&self, group: Group) -> Result<Share> {
        let mut counts = self.0.lock();
        let count = counts.entry(group.clone()).or_default();
        if *count >= group.limit() {
            let message =
                format!("Only {} such requests can be in progress at once. Try again.", group.limit());
            return Err(S3Error::new(StatusCode::SERVICE_UNAVAILABLE, "SlowDown", message));
        }
        *count += 1;
        Ok(Share(self.clone(), group))
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let Share(Shares(counts), group) = self;
        let mut counts = counts.lock();
        match counts.get_mut(group) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(counts.remove(group)),
        }
    }
}
