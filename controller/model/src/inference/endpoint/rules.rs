//! Rules for model endpoints. They have no `zone` hook, because their instances hold the zone.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::inference::{ApiKey, ModelEndpointSpec};

use crate::core::object::{Detail, Meters, Object};
use crate::core::ownership::Part;
use crate::core::refusal::{Faults as _, FieldError};
use crate::core::spec::{
    Admission, Admitted, SpecRules, StatusFields, check_count, check_digest, check_range, check_text,
    check_zone, without,
};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::network::certificates::rules::{check_domains, check_upload};

const MAX_KEYS: usize = 100;

impl SpecRules for ModelEndpointSpec {
    without!(zone, usage, explain, dependents);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_zone(state, faults, "/spec/zone", &self.zone);
        // A bare name would become ambiguous when another network gets a subnet of that name.
        if !self.subnet_ref.resource.contains("networks/") {
            faults.add(
                "/spec/subnetRef",
                message!("endpoint.subnet-form", "must have the form networks/NETWORK/subnets/NAME"),
            );
        }
        for (pointer, value, low, high) in [
            ("/spec/contextTokens", self.context_tokens, 256, 1 << 20),
            ("/spec/parallelRequests", self.parallel_requests, 1, 64),
            ("/spec/requestsPerMinute", self.requests_per_minute, 1, 1_000_000),
            ("/spec/tokensPerMinute", self.tokens_per_minute, 1, 1_000_000_000),
        ] {
            value.into_iter().for_each(|value| check_range(faults, pointer, value.into(), low, high));
        }
        check_keys(faults, self.api_keys.as_deref().unwrap_or_default());
        check_tls(faults, self);
    }

    fn meters(&self, _state: &State, _object: &Object) -> Option<Meters> {
        Some(Meters::default())
    }

    fn parts(&self, state: &State, owner: &Object) -> Option<Vec<Part>> {
        Some(super::parts::parts(state, owner, self))
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        tx.admit_endpoint(object, put.old)
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        super::status::add_fields(state, object, self, fields);
    }

    fn fill_volume(&self, state: &State, owner: &Object, volume: &mut Object) {
        if let (Some(model), Detail::Volume(detail)) = (state.model_of(owner), &mut volume.detail)
            && super::PartNames::of(&owner.urn).model_volume == volume.urn
        {
            detail.content = Some(Arc::new(model.content.clone()));
        }
    }
}

fn check_keys(faults: &mut Vec<FieldError>, keys: &[ApiKey]) {
    check_count(faults, "/spec/apiKeys", keys.len(), 0, MAX_KEYS);
    let (mut names, mut digests) = (BTreeSet::new(), BTreeSet::new());
    for (position, key) in keys.iter().take(MAX_KEYS).enumerate() {
        let (name, digest) =
            (format!("/spec/apiKeys/{position}/name"), format!("/spec/apiKeys/{position}/sha256"));
        check_text(faults, &*name, &key.name, 64);
        if key.name.chars().any(char::is_control) {
            faults.add(name, message!("endpoint.control-characters", "must not contain control characters"));
        } else if !names.insert(&key.name) {
            faults.add(
                name,
                message!(
                    "endpoint.key-name-taken",
                    "is the name of another key; choose a new name, or revoke that key"
                ),
            );
        }
        check_digest(faults, &digest, &key.sha256);
        // Otherwise a key would still work after the revocation of one of its names.
        if !digests.insert(&key.sha256) {
            faults.add(
                digest,
                message!("endpoint.key-duplicated", "is listed under another name; generate a new key"),
            );
        }
    }
}

fn check_tls(faults: &mut Vec<FieldError>, spec: &ModelEndpointSpec) {
    if let Some(domains) = &spec.domains {
        check_domains(faults, domains);
        if spec.public_ip != Some(true) {
            let why = message!(
                "endpoint.domains-need-public",
                "is required with domains, which the certificate authority must reach; remove the automatic certificate too (--no-certificate)"
            );
            faults.add("/spec/publicIp", why);
        }
    } else if spec.certificate.is_none() && spec.public_ip == Some(true) {
        let why = message!(
            "endpoint.public-needs-certificate",
            "is required with a public address, on which the endpoint serves only HTTPS; upload one, or give a domain for an automatic one"
        );
        return faults.add("/spec/certificate", why);
    }
    check_upload(faults, spec.certificate.as_deref(), spec.private_key.as_ref());
}
