//! Dry runs: a sequence of writes on a throw-away copy of the State, validated like real writes but never visible.

use rempart_api::Urn;
use rempart_api::billing::CostChange;
use rempart_model::{Message, Spending, State};

use super::call::{Call, Request};
use super::{Caller, Service, ServiceError, authorise};
use crate::replica::mint;

/// A copy of the State with the dry run's writes applied.
pub struct DryRun {
    service: Service,
    state: State,
    before: State,
    written: Vec<Urn>,
}

impl Service {
    /// Starts a dry run on a State that includes all acknowledged writes.
    ///
    /// # Errors
    /// A fault that indicates whether a retry helps.
    pub async fn dry_run(&self) -> Result<DryRun, ServiceError> {
        self.catch_up_or_refuse().await?;
        let before = State::clone(&self.inner.replica.state());
        Ok(DryRun { service: self.clone(), state: before.clone(), before, written: Vec::new() })
    }
}

impl DryRun {
    /// Checks that `caller` is authorised for `call`.
    ///
    /// # Errors
    /// [`ServiceError::Forbidden`], or [`ServiceError::Revoked`].
    pub fn check_right(&self, caller: &Caller, call: &Call) -> Result<(), ServiceError> {
        authorise::authorise(&self.state, caller, call).map(drop)
    }

    /// Returns a resource of `collection` that `caller` may write, if they may write any.
    pub fn writable_in(&self, caller: &Caller, collection: &Urn) -> Urn {
        self.state.writable_in(&caller.subject, collection)
    }

    /// Returns the copy.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Applies a write to the copy.
    ///
    /// # Errors
    /// The error that the real write would return.
    pub fn write(&mut self, caller: &Caller, call: Call) -> Result<(), ServiceError> {
        let request = Request::new(mint(), caller.clone(), call);
        let (envelope, _) = self.service.admit(&self.state, &request)?;
        self.state.apply(self.state.applied_index() + 1, &envelope).outcome?;
        self.written.push(request.call.urn().clone());
        Ok(())
    }

    /// Returns the warnings about the accepted writes as a whole.
    pub fn warnings(&self, caller: &Caller) -> Vec<Message> {
        let mut warnings = self.state.service_warnings(&self.before, self.written.iter(), &caller.subject);
        let specs = self.written.iter().filter_map(|urn| Some(&self.state.get(urn)?.spec));
        warnings.extend(self.service.warn_of_missing_authority(specs));
        warnings.extend(self.spending().warnings());
        warnings
    }

    /// Returns the effect of the accepted writes on the monthly cost.
    pub fn monthly_cost(&self) -> Vec<CostChange> {
        self.spending().cost()
    }

    fn spending(&self) -> Spending<'_> {
        Spending::new(&self.before, &self.state, &self.written, self.state.core().clock)
    }
}
