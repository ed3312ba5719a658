//! Writes that follow one another on a throw-away copy of the State: they are judged as real ones are, and nobody sees them.

use rempart_api::Urn;
use rempart_model::State;

use super::authorise;
use super::call::{Call, Request};
use super::{Caller, Service, ServiceError};
use crate::replica::mint;

/// A copy of the State, and what was written to it.
pub struct DryRun {
    service: Service,
    state: State,
}

impl Service {
    /// Begins a dry run on all that was acknowledged until now.
    ///
    /// # Errors
    /// A fault that says whether a retry helps.
    pub async fn dry_run(&self) -> Result<DryRun, ServiceError> {
        self.catch_up_or_refuse().await?;
        Ok(DryRun { service: self.clone(), state: State::clone(&self.inner.replica.state()) })
    }
}

impl DryRun {
    /// Whether `caller` might make `call`.
    ///
    /// # Errors
    /// [`ServiceError::Forbidden`], or [`ServiceError::Revoked`].
    pub fn check_right(&self, caller: &Caller, call: &Call) -> Result<(), ServiceError> {
        authorise::authorise(&self.state, caller, call).map(drop)
    }

    /// A resource of `collection` that `caller` may write, if they may write any.
    pub fn writable_in(&self, caller: &Caller, collection: &Urn) -> Urn {
        self.state.writable_in(&caller.subject, collection)
    }

    /// Writes to the copy.
    ///
    /// # Errors
    /// What the real write would be refused with.
    pub fn write(&mut self, caller: &Caller, call: Call) -> Result<(), ServiceError> {
        let request = Request::new(mint(), caller.clone(), call);
        let (envelope, _) = self.service.admit(&self.state, &request)?;
        self.state.apply(self.state.applied_index() + 1, &envelope).outcome?;
        Ok(())
    }
}
