//! Prepares the TLS certificates in a request for a model endpoint or a load balancer. This needs clear keys and the clock, so `apply` cannot.

mod upload;

use std::borrow::Cow;
use std::sync::Arc;

use rempart_api::inference::PrivateKey;
use rempart_api::workflow::Workflow;
use rempart_model::{FieldError, Message, NO_AUTHORITY, Object, PutCommand, Refusal, Spec, State};

use super::Service;
use crate::replica::now;

impl Service {
    /// Checks the certificates in the spec of a PUT, and reduces an upload to its chain and its key.
    pub(super) fn prepare_certificates(
        &self,
        existing: Option<&Object>,
        spec: &mut Spec,
    ) -> Result<(), Refusal> {
        if let Spec::LoadBalancer(spec) = spec {
            for (position, frontend) in spec.frontends.iter().enumerate() {
                let at = format!("/spec/frontends/{position}");
                check_authorities(&format!("{at}/target"), frontend.target.tls_ca_certificate.as_deref())?;
                for (position, route) in frontend.routes().iter().enumerate() {
                    check_authorities(
                        &format!("{at}/http/routes/{position}/target"),
                        route.target.tls_ca_certificate.as_deref(),
                    )?;
                }
            }
        }
        uploaded_pair(spec).map_or(Ok(()), |(chain, key)| self.prepare_upload(existing, "/spec", chain, key))
    }

    /// Like [`Service::prepare_certificates`], for the request of a workflow.
    pub(super) fn with_prepared_certificates<'a>(
        &self,
        existing: Option<&Object>,
        workflow: &'a Workflow,
    ) -> Result<Cow<'a, Workflow>, Refusal> {
        match workflow {
            Workflow::Serve(serve) => {
                let mut serve = serve.clone();
                self.prepare_upload(existing, "", &mut serve.certificate, &mut serve.private_key)?;
                return Ok(Cow::Owned(Workflow::Serve(serve)));
            }
            Workflow::Configure(request) => {
                check_authorities("", request.tls_ca_certificate.as_deref().filter(|text| !text.is_empty()))?
            }
            _ => {}
        }
        Ok(Cow::Borrowed(workflow))
    }

    /// Refuses a write after which an endpoint would wait for a certificate that this cloud cannot order.
    pub(super) fn require_authority(&self, state: &State, put: &PutCommand) -> Result<(), Refusal> {
        if !self.inner.settings.has_certificate_authority
            && state.starts_awaiting_certificate(&put.urn, &put.spec)
        {
            return Err(Refusal::conflict(NO_AUTHORITY));
        }
        Ok(())
    }

    /// Returns a warning if one of the written specs asks for an automatic certificate which this cloud cannot order.
    pub(super) fn warn_of_missing_authority<'a>(
        &self,
        mut specs: impl Iterator<Item = &'a Spec>,
    ) -> Option<Message> {
        let is_automatic = |spec: &Spec| match spec {
            Spec::Certificate(spec) => spec.domains.is_some(),
            Spec::ModelEndpoint(spec) => spec.domains.is_some(),
            _ => false,
        };
        (!self.inner.settings.has_certificate_authority && specs.any(is_automatic)).then_some(NO_AUTHORITY)
    }

    /// Refuses a certificate and key that could not be served. The request may give either of them alone.
    ///
    /// `prefix` is the JSON Pointer of the object that holds them.
    fn prepare_upload(
        &self,
        existing: Option<&Object>,
        prefix: &str,
        chain: &mut Option<String>,
        key: &mut Option<PrivateKey>,
    ) -> Result<(), Refusal> {
        let mut stored = existing.and_then(|object| Some(self.inner.sealer.open(object).ok()?.spec.clone()));
        let (old_chain, old_key) = stored
            .as_mut()
            .and_then(uploaded_pair)
            .map(|(chain, key)| (chain.take(), key.take()))
            .unwrap_or_default();
        if key.is_none() {
            // Readers of a key skip the other blocks of its file.
            *key = chain
                .as_deref()
                .filter(|text| text.contains("PRIVATE KEY"))
                .map(|text| PrivateKey(text.into()));
        }
        match (chain.as_ref().or(old_chain.as_ref()), key.as_ref().or(old_key.as_ref())) {
            // An expired certificate must not prevent other changes, such as the revocation of an API key.
            wanted if wanted == (old_chain.as_ref(), old_key.as_ref()) => {}
            (Some(file), Some(key)) if !file.is_empty() => {
                let ordered =
                    upload::chain_for(file, &key.0, old_chain.as_deref(), &upload::PUBLIC_ROOTS, now())
                        .map_err(|(field, why)| refusal(prefix, field, why))?;
                *chain = chain.is_some().then_some(ordered);
            }
            // The model's rules decide whether the missing part is allowed.
            _ => {}
        }
        Ok(())
    }
}

/// Returns the chain and the key in a spec; `None` for a kind that takes no upload.
fn uploaded_pair(spec: &mut Spec) -> Option<(&mut Option<String>, &mut Option<PrivateKey>)> {
    match spec {
        Spec::ModelEndpoint(spec) => {
            let spec = Arc::make_mut(spec);
            Some((&mut spec.certificate, &mut spec.private_key))
        }
        Spec::Certificate(spec) => {
            let spec = Arc::make_mut(spec);
            Some((&mut spec.certificate, &mut spec.private_key))
        }
        _ => None,
    }
}

fn check_authorities(prefix: &str, file: Option<&str>) -> Result<(), Refusal> {
    file.map_or(Ok(()), upload::check_authorities).map_err(|why| refusal(prefix, "tlsCaCertificate", why))
}

fn refusal(prefix: &str, field: &str, why: Message) -> Refusal {
    Refusal::invalid(vec![FieldError::new(format!("{prefix}/{field}"), why)])
}
