//! Rules for certificates. The service checks an upload's content, because that needs the clear key and the clock.

use rempart_api::Urn;
use rempart_api::certificate::CertificateSpec;
use rempart_api::inference::PrivateKey;

use super::name_set;
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::{Detail, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::secret::check_stored;
use crate::core::spec::{Admission, Admitted, SpecRules, StatusFields, check_count, check_text, without};
use crate::core::state::State;
use crate::core::tx::{ObjectChange, Tx};

const MAX_DOMAINS: usize = 100;

const NOT_A_NAME: Message = message!(
    "certificate.domain-invalid",
    "must be a DNS name such as www.example.eu, without a scheme, port or path"
);
const CONTAINS_KEY: Message = message!(
    "endpoint.key-in-certificate",
    "must not contain the private key, because every reader of the workspace sees it; give the key separately"
);

impl SpecRules for CertificateSpec {
    without!(zone, usage, meters);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_upload(faults, self.certificate.as_deref(), self.private_key.as_ref());
        let Some(domains) = &self.domains else { return };
        if self.certificate.is_some() {
            let why = message!(
                "certificate.domains-with-upload",
                "cannot be combined with an upload; use separate certificates"
            );
            faults.add("/spec/domains", why);
        }
        check_domains(faults, domains);
    }

    fn check_change(&self, old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        // Either removal would discard a key that load balancers still serve.
        if old.domains.is_some() && self.domains.is_none() {
            let why = message!(
                "certificate.stays-automatic",
                "is required, because this certificate is automatic; upload yours under another name"
            );
            faults.add("/spec/domains", why);
        }
        if old.certificate.is_some() && self.certificate.is_none() {
            let why = message!(
                "certificate.stays-uploaded",
                "is required, because this certificate was uploaded; request an automatic one under another name"
            );
            faults.add("/spec/certificate", why);
        }
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        // Views never show the key, so an update may omit it.
        if self.certificate.is_some() && self.private_key.is_none() {
            let missing = FieldError::new(
                "/spec/privateKey",
                message!("certificate.key-required", "is required with the first certificate"),
            );
            let mut spec = self.clone();
            spec.private_key = Some(
                put.old
                    .and_then(|old| old.private_key.clone())
                    .ok_or_else(|| Refusal::invalid(vec![missing]))?,
            );
            object.spec = spec.into();
        }
        // An update ends the back-off of a failed order.
        if let (Detail::Certificate(detail), Some(old)) = (&mut object.detail, put.old)
            && let Some(failure) = &mut detail.failure
        {
            failure.count = 0;
            failure
                .not_before
                .take_if(|_| old.domains.as_deref().map(name_set) != self.domains.as_deref().map(name_set));
        }
        let certificate = put.activate(tx, object);
        tx.release_predecessors(&certificate);
        Ok(certificate)
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        super::status::add_fields(state, object, fields);
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        super::status::explain(state, object)
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        state.certificates_affected_by(change).collect()
    }
}

/// Checks the field `domains` of a spec.
pub(crate) fn check_domains(faults: &mut Vec<FieldError>, domains: &[String]) {
    check_count(faults, "/spec/domains", domains.len(), 1, MAX_DOMAINS);
    for (position, domain) in domains.iter().enumerate().take(MAX_DOMAINS) {
        faults.extend(
            check_domain(domain).err().map(|why| FieldError::new(format!("/spec/domains/{position}"), why)),
        );
    }
}

/// Checks the bounds of the fields `certificate` and `privateKey` of a spec.
pub(crate) fn check_upload(faults: &mut Vec<FieldError>, chain: Option<&str>, key: Option<&PrivateKey>) {
    if let Some(key) = key {
        check_stored(faults, "/spec/privateKey", &key.0);
    }
    let why = match chain {
        Some(chain) if chain.contains("PRIVATE KEY") => CONTAINS_KEY,
        Some(chain) => return check_text(faults, "/spec/certificate", chain, 32_768),
        None if key.is_some() => message!("endpoint.key-needs-certificate", "is required with a private key"),
        None => return,
    };
    faults.add("/spec/certificate", why);
}

/// Accepts a fully qualified host name in any case, with or without a final dot.
fn check_domain(domain: &str) -> Result<(), Message> {
    if domain.strip_suffix('.').unwrap_or(domain).starts_with("*.") {
        return Err(message!(
            "certificate.domain-wildcard",
            "must not be a wildcard, which HTTP cannot validate; list each name, or upload a certificate"
        ));
    }
    check_host_name(domain)?;
    if domain.trim_end_matches('.').contains('.') { Ok(()) } else { Err(NOT_A_NAME) }
}

/// Like [`check_domain`], but also accepts a single label.
pub(crate) fn check_host_name(domain: &str) -> Result<(), Message> {
    let name = domain.strip_suffix('.').unwrap_or(domain);
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
            && label.trim_matches('-') == label
    };
    if !name.is_ascii() {
        Err(message!(
            "certificate.domain-not-ascii",
            "must be in ASCII; write an international name in Punycode, which begins with xn--"
        ))
    } else if name.len() > 253 || !name.split('.').all(is_label) || name.parse::<std::net::IpAddr>().is_ok() {
        Err(NOT_A_NAME)
    } else {
        Ok(())
    }
}
