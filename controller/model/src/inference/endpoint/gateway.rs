//! The desired state of an endpoint's gateway.

use std::num::{NonZeroU16, NonZeroU32};

use rempart_api::inference::PrivateKey;
use rempart_api::inference::gateway::{
    DEFAULT_CONTEXT_TOKENS, GatewayConfiguration, RequiredSettings, ServingSettings,
};
use uuid::Uuid;

use crate::core::object::{Object, OrderChallenges, ServedCertificate};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::network::certificates::facts::normalise_pem;

/// All that a gateway is sent, except for what only the leader's keys can derive.
pub struct DesiredModelGateway {
    /// The settings that every gateway knows, with the uploaded certificate.
    pub configuration: GatewayConfiguration,
    /// The settings that no gateway may ignore.
    pub required: RequiredSettings,
    /// The automatic certificate, which takes precedence once it is issued.
    pub issued: Option<ServedCertificate>,
    /// The ACME account of the workspace, if the endpoint has domains.
    pub acme_account: Option<Uuid>,
    /// The challenges of the current order by the shared account.
    pub acme_challenges: Option<OrderChallenges>,
}

impl State {
    /// Returns the configuration for the gateway of an endpoint, whose private key must be unsealed.
    pub(crate) fn gateway_configuration(&self, endpoint: &Object) -> Option<GatewayConfiguration> {
        let Spec::ModelEndpoint(spec) = &endpoint.spec else { return None };
        let file = &self.model_of(endpoint)?.file;
        let default_context = file.context_tokens.filter(|tokens| *tokens < DEFAULT_CONTEXT_TOKENS.get());
        let serving = ServingSettings {
            name: endpoint.urn.name().to_owned(),
            task: file.task,
            context_tokens: spec.context_tokens.or(default_context).and_then(NonZeroU32::new),
            parallel_requests: spec
                .parallel_requests
                .and_then(|count| NonZeroU16::new(count.try_into().ok()?)),
            requests_per_minute: spec.requests_per_minute.and_then(NonZeroU32::new),
            tokens_per_minute: spec.tokens_per_minute.and_then(NonZeroU32::new),
        };
        let tls = spec
            .certificate
            .as_deref()
            .zip(spec.private_key.as_ref())
            .map(|(chain, key)| (normalise_pem(chain), PrivateKey(normalise_pem(&key.0).into())));
        Some(GatewayConfiguration { serving, api_keys: spec.api_keys.clone().unwrap_or_default(), tls })
    }

    /// Returns the desired state of an endpoint's gateway. The private key must be unsealed.
    pub fn desired_model_gateway(&self, endpoint: &Object) -> Option<DesiredModelGateway> {
        let Spec::ModelEndpoint(spec) = &endpoint.spec else { return None };
        let automatic = self.managed_certificate(endpoint);
        let issued = automatic.and_then(Object::served_certificate);
        let required = RequiredSettings {
            // A guest that awaits its replacement does not have the GPUs of the new SKU.
            gpus: self.guest_capacity(endpoint).and_then(|capacity| NonZeroU32::new(capacity.gpus)),
            reranker: self.model_of(endpoint)?.file.reranker,
            acme: spec.domains.is_some() && (issued.is_some() || spec.certificate.is_none()),
        };
        Some(DesiredModelGateway {
            configuration: self.gateway_configuration(endpoint)?,
            required,
            issued,
            acme_account: spec.domains.as_ref().and_then(|_| self.workspace_account(&endpoint.urn)),
            acme_challenges: automatic.and_then(Object::challenges).cloned(),
        })
    }
}
