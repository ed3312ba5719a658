//! Automatic certificates that are parts of a managed service. Its guest answers their challenges, as a load balancer's proxy does.
//!
//! New challenges and a new certificate each give the service a new resource version, so its host reports when the guest has them.

use rempart_api::Kind;
use uuid::Uuid;

use crate::core::object::{Object, ServiceState};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::Tx;

impl State {
    /// Returns the automatic certificate of a service that still wants one.
    pub(crate) fn managed_certificate<'a>(&'a self, owner: &'a Object) -> Option<&'a Object> {
        let is_wanted = matches!(&owner.spec, Spec::ModelEndpoint(spec) if spec.domains.is_some());
        self.managed_by(&owner.urn)
            .map(|part| &**part)
            .find(|part| is_wanted && part.urn.kind() == Kind::Certificate)
    }

    /// Returns whether the service that manages a certificate answers its current challenges; `None` if no service manages it.
    pub fn service_answers_challenges(&self, certificate: Uuid) -> Option<bool> {
        let owner = self.get(self.by_uid(certificate)?.manager()?)?;
        let is_ready =
            self.current_service_report(owner).is_some_and(|report| report.state == ServiceState::Ready);
        Some(is_ready && !owner.is_deleting() && self.managed_certificate(owner).is_some())
    }
}

impl Tx {
    /// Sends the challenges or the result of an order to the service that manages `certificate`, if there is one.
    pub(super) fn reconfigure_service(&mut self, certificate: &Object) {
        let owner = certificate.manager().and_then(|owner| self.state.get(owner));
        if let Some(mut owner) = owner.filter(|owner| !owner.is_deleting()).map(|owner| Object::clone(owner))
        {
            owner.count_request(self.now);
            self.write_service(owner);
        }
    }

    /// Ends the back-off of a failed order when the request for its service is repeated. Tenants cannot update the certificate itself.
    pub(crate) fn retry_managed_order(&mut self, owner: &Object) {
        let failed = |certificate: &Object| {
            certificate.certificate_detail()?.failure.as_ref().map(|_| certificate.uid)
        };
        if let Some(uid) = self.state.managed_certificate(owner).and_then(failed) {
            self.update_certificate(uid, |detail| {
                detail.failure.iter_mut().for_each(|failure| failure.count = 0)
            });
        }
    }
}
