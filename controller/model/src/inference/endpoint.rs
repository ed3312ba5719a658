//! Model endpoints, a composite kind: an instance with the engine and the gateway, and a volume with the model.
//!
//! ```text
//!   spec ── parts.rs ──────────> security group, public IP, NIC, certificate, two volumes, instance
//!     └──── gateway.rs ──────────> the instance's host ──> the gateway in the guest ──> a report, which makes it active
//! ```
//!
//! Invariants: an endpoint with a public address serves only HTTPS; a certificate has its key; the key is never shown.

pub(crate) mod gateway;
mod memory;
mod parts;
mod rollout;
mod rules;
pub(crate) mod status;
mod workflows;

use std::sync::Arc;

use rempart_api::inference::ModelEndpointSpec;
use rempart_api::{Kind, Phase, Urn};

use crate::core::object::{Detail, ModelDetail, Object, StoredModel};
use crate::core::refusal::Refusal;
use crate::core::spec::{Admitted, Spec};
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
pub(crate) use parts::{PartNames, revision};

impl Object {
    /// Returns the file of a model, once it is stored.
    pub(crate) fn stored_model(&self) -> Option<&StoredModel> {
        let Detail::Model(detail) = &self.detail else { return None };
        if let ModelDetail::Stored(stored) = &**detail { Some(stored) } else { None }
    }
}

impl State {
    /// Returns the file that an endpoint serves.
    pub(crate) fn model_of<'a>(&'a self, endpoint: &'a Object) -> Option<&'a StoredModel> {
        self.linked(endpoint, Kind::Model).next()?.stored_model()
    }

    /// Checks that the instance of an endpoint can be created. An update that fails this would delete a working instance for nothing.
    fn check_servable(&self, endpoint: &Object) -> Result<(), Refusal> {
        let sources = [
            ("/spec/modelRef", Kind::Model),
            ("/spec/imageRef", Kind::Image),
            ("/spec/skuRef", Kind::InstanceSku),
            ("/spec/storageSkuRef", Kind::StorageSku),
        ];
        for (pointer, kind) in sources {
            let is_ready = |source: &Object| source.status.state == Phase::Active || !kind.info().has_status;
            if !self.linked(endpoint, kind).any(is_ready) {
                let why = message!(
                    "endpoint.source-unavailable",
                    "this {} is not ready or no longer exists; choose an available one",
                    kind.noun()
                );
                return Err(Refusal::conflict_at(pointer, why));
            }
        }
        let sku = self.linked(endpoint, Kind::InstanceSku).next();
        if matches!(sku.map(|sku| &sku.spec), Some(Spec::InstanceSku(sku)) if sku.gpu.is_some())
            && self.core.version < ClusterVersion::WITH_GPU_ENDPOINTS
        {
            let why =
                message!("gpu.not-for-endpoints", "model endpoints run on CPUs; choose a SKU without a GPU");
            return Err(Refusal::invalid_at("/spec/skuRef", why));
        }
        Ok(())
    }

    /// Returns whether writing `spec` would leave an endpoint without any certificate until its automatic one is issued.
    pub fn starts_awaiting_certificate(&self, urn: &Urn, spec: &Spec) -> bool {
        let has_only_domains = |spec: &Spec| matches!(spec, Spec::ModelEndpoint(spec) if spec.domains.is_some() && spec.certificate.is_none());
        let is_issued = |old| self.managed_certificate(old).and_then(Object::issued_certificate).is_some();
        has_only_domains(spec)
            && !self.get(urn).is_some_and(|old| has_only_domains(&old.spec) || is_issued(old))
    }

    fn has_shared_image(&self, endpoint: &Object) -> bool {
        self.targets(endpoint, Kind::Image).all(|image| image.tenant() == SHARED_TENANT)
    }

    /// Completes the private key of an update that omits it. Views never show the key, so clients cannot send it back.
    fn keep_private_key(
        &self,
        endpoint: &mut Object,
        old: Option<&ModelEndpointSpec>,
        is_new_guest: bool,
    ) -> Result<(), Refusal> {
        let is_shared_image = self.has_shared_image(endpoint);
        let Spec::ModelEndpoint(new) = &mut endpoint.spec else { return Ok(()) };
        if new.certificate.is_none() || new.private_key.is_some() {
            return Ok(());
        }
        // The guest receives the key, so anyone who could have a guest start from an image of their own could read it.
        let kept = old.filter(|_| is_shared_image || !is_new_guest);
        let why = message!(
            "endpoint.private-key-required",
            "is required with the first certificate, and whenever an image of your own gets a new instance"
        );
        let key = kept.and_then(|old| old.private_key.clone());
        Arc::make_mut(new).private_key =
            Some(key.ok_or_else(|| Refusal::invalid_at("/spec/privateKey", why))?);
        Ok(())
    }
}

impl Tx {
    /// Completes the PUT of an endpoint. It becomes active when its service reports that it is ready.
    fn admit_endpoint(&mut self, mut object: Object, old: Option<&ModelEndpointSpec>) -> Admitted {
        self.check_not_bridged(&object)?;
        let old_revision = self.state.get(&object.urn).map(|old| revision(&self.state, old));
        let is_new_guest = old_revision != Some(revision(&self.state, &object));
        self.state.keep_private_key(&mut object, old, is_new_guest)?;
        if is_new_guest {
            self.state.check_servable(&object)?;
        }
        if !object.returns_to_working_settings() {
            self.state.check_endpoint_memory(&object, is_new_guest)?;
        }
        if let Some(old) = old {
            object.detail = self.state.rollout_after_update(&object, old).map_or(Detail::None, Detail::from);
        }
        let phase = if old.is_none() { Phase::Creating } else { Phase::Updating };
        if old.is_none() || object.status.state != phase {
            object.status.enter(phase, self.now);
        }
        if matches!(&object.spec, Spec::ModelEndpoint(new) if old == Some(new)) {
            self.retry_managed_order(&object);
        }
        Ok(self.write_endpoint(object))
    }

    /// Writes an endpoint. If it returns from domains to plain HTTP, the same entry closes the port of the ACME challenges to the
    /// internet, because the leader's next batch may be late or refused.
    fn write_endpoint(&mut self, endpoint: Object) -> Arc<Object> {
        if let Spec::ModelEndpoint(spec) = &endpoint.spec
            && spec.domains.is_none()
            && spec.certificate.is_none()
            && self.state.managed_by(&endpoint.urn).any(|part| part.urn.kind() == Kind::Certificate)
        {
            let desired = parts::parts(&self.state, &endpoint, spec);
            for part in desired.into_iter().filter(|part| part.urn.kind() == Kind::SecurityGroup) {
                let Some(stored) = self.state.get(&part.urn) else { continue };
                let mut group = Object { spec: part.spec, ..Object::clone(stored) };
                group.count_request(self.now);
                self.write(group);
            }
        }
        self.write_service(endpoint)
    }
}

#[cfg(test)]
mod tests;
