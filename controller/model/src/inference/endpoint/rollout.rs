//! Rolls back a change after which an endpoint's model does not run.
//!
//! ```text
//!   serving ── update ──> pending ── the model answers ──> serving
//!                            └── the leader sees a failure ──> rolling back ── the model answers ──> rolled back
//! ```
//!
//! The rollback rewrites the spec, so the parts follow as after any update, and repeating the request tries the change again.
//!
//! Invariants: keys, uploads and rate limits are never rolled back; nor are domains, unless the working settings had plain HTTP;
//! a rollback is never rolled back itself.

use std::sync::Arc;

use rempart_api::inference::ModelEndpointSpec;
use rempart_api::{Phase, Urn};

use crate::core::object::{EndpointRollout, EngineSettings, Object, ServiceState};
use crate::core::ownership::desired_parts;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

impl EngineSettings {
    fn of(spec: &ModelEndpointSpec) -> Self {
        Self {
            model_ref: spec.model_ref.clone(),
            sku_ref: spec.sku_ref.clone(),
            image_ref: spec.image_ref.clone(),
            storage_sku_ref: spec.storage_sku_ref.clone(),
            context_tokens: spec.context_tokens,
            parallel_requests: spec.parallel_requests,
            plain_http: spec.domains.is_none() && spec.certificate.is_none(),
        }
    }

    fn write_into(self, spec: &mut ModelEndpointSpec) {
        (spec.model_ref, spec.image_ref) = (self.model_ref, self.image_ref);
        (spec.sku_ref, spec.storage_sku_ref) = (self.sku_ref, self.storage_sku_ref);
        (spec.context_tokens, spec.parallel_requests) = (self.context_tokens, self.parallel_requests);
        if self.plain_http && spec.certificate.is_none() && spec.domains.take().is_some() {
            spec.public_ip = None;
        }
    }

    /// Returns whether a rollback to these settings would leave `spec` as it is.
    fn are_in(&self, spec: &ModelEndpointSpec) -> bool {
        let mut restored = spec.clone();
        self.clone().write_into(&mut restored);
        restored == *spec
    }
}

impl Object {
    /// Returns whether an update has undone the pending change of this endpoint.
    pub(super) fn returns_to_working_settings(&self) -> bool {
        matches!(
            (self.rollout(), &self.spec),
            (Some(EndpointRollout::Pending(working)), Spec::ModelEndpoint(spec)) if working.are_in(spec)
        )
    }
}

impl State {
    /// Returns the rollout of an endpoint whose spec has just replaced `old`.
    pub(super) fn rollout_after_update(
        &self,
        endpoint: &Object,
        old: &ModelEndpointSpec,
    ) -> Option<EndpointRollout> {
        let Spec::ModelEndpoint(new) = &endpoint.spec else { return None };
        let old = EngineSettings::of(old);
        let was_working = match endpoint.rollout() {
            _ if self.core.version < ClusterVersion::WITH_ENDPOINT_ROLLOUTS => return None,
            // This also holds for a return to the working settings, because their guest may be gone by now.
            Some(rollout @ EndpointRollout::Pending(_)) => return Some(rollout.clone()),
            Some(rollout @ EndpointRollout::RollingBack(_)) if old.are_in(new) => {
                return Some(rollout.clone());
            }
            Some(EndpointRollout::RollingBack(_)) => true,
            _ => self.has_working_guest(endpoint),
        };
        (was_working && !old.are_in(new)).then(|| EndpointRollout::Pending(Box::new(old)))
    }

    /// Returns whether the endpoint's guest has served its model, and is not known to fail now.
    fn has_working_guest(&self, endpoint: &Object) -> bool {
        let Some((_, guest)) = self.guest_of(endpoint) else { return false };
        guest.service.as_ref().is_some_and(|service| {
            let state = service.report.as_ref().map(|report| report.state);
            service.was_ready && !matches!(state, Some(ServiceState::Failed | ServiceState::Unresponsive))
        })
    }
}

impl Tx {
    pub(crate) fn revert_endpoint(&mut self, urn: &Urn, reason: &str) -> Result<(), Refusal> {
        let stored =
            self.state.get(urn).filter(|stored| !stored.is_deleting()).ok_or_else(Refusal::plan_changed)?;
        let mut endpoint = (**stored).clone();
        // The model may have answered since the leader saw the failure.
        let (Some(EndpointRollout::Pending(working)), Spec::ModelEndpoint(spec)) =
            (stored.rollout(), &mut endpoint.spec)
        else {
            return Err(Refusal::plan_changed());
        };
        if stored.returns_to_working_settings() {
            return Err(Refusal::plan_changed());
        }
        working.clone().write_into(Arc::make_mut(spec));
        let has_private_key = spec.private_key.is_some();
        let parts = desired_parts(&self.state, &endpoint).unwrap_or_default();
        let is_new_guest = self
            .state
            .guest_of(&endpoint)
            .is_none_or(|(guest, _)| !parts.iter().any(|part| part.is_met_by(guest)));
        if is_new_guest || self.state.model_of(&endpoint).is_none() {
            self.state.check_servable(&endpoint)?;
        }
        // As in an update, a new guest from a tenant's own image gets a private key only from someone who has it.
        if is_new_guest && has_private_key && !self.state.has_shared_image(&endpoint) {
            return Err(Refusal::plan_changed());
        }
        endpoint.detail = EndpointRollout::RollingBack(reason.to_owned()).into();
        endpoint.count_request(self.now);
        if endpoint.status.state != Phase::Error {
            endpoint.status.enter(Phase::Error, self.now);
        }
        self.write_endpoint(endpoint);
        Ok(())
    }
}
