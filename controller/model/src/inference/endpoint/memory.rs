//! Estimates the memory that an endpoint needs, and refuses a SKU that has less.
//!
//! `apply` uses the estimate, so another formula needs another cluster version.

use rempart_api::inference::ModelTask;
use rempart_api::inference::gateway::{BATCH_TOKENS, CONTEXT_CHECKPOINTS};
use rempart_api::{Kind, Urn};

use super::{DEFAULT_CONTEXT_TOKENS, PartNames};
use crate::core::object::{Detail, Object, StoredModel};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::Spec;
use crate::core::state::{SHARED_TENANT, State};

const DEFAULT_PARALLEL_REQUESTS: u32 = 2;

/// The memory that the guest's kernel, the gateway and the engine need besides the model and its context.
const SYSTEM_BYTES: u128 = 512 << 20;

/// The engine rounds the length of each cache up to a multiple of this.
const CACHE_STEP_TOKENS: u128 = 256;

/// The attention mask has a 32-bit and a 16-bit number for each token of the batch with each token of the context.
const MASK_BYTES: u128 = 6;

/// The memory that a model needs with certain settings.
pub(crate) struct MemoryDemand {
    pub(crate) context_tokens: u32,
    pub(crate) parallel_requests: u32,
    pub(crate) gb: u128,
}

impl StoredModel {
    /// Returns the memory that serving this model needs. An omitted setting has its default.
    pub(crate) fn memory_demand(
        &self,
        context_tokens: Option<u32>,
        parallel_requests: Option<u32>,
    ) -> MemoryDemand {
        let trained = self.file.context_tokens.unwrap_or(u32::MAX);
        let context_tokens = context_tokens.unwrap_or(trained.min(DEFAULT_CONTEXT_TOKENS));
        let parallel_requests = parallel_requests.unwrap_or(DEFAULT_PARALLEL_REQUESTS);
        let bytes = self.engine_bytes(context_tokens.into(), parallel_requests.into());
        MemoryDemand {
            context_tokens,
            parallel_requests,
            gb: bytes.saturating_add(SYSTEM_BYTES).div_ceil(1 << 30),
        }
    }

    fn engine_bytes(&self, context: u128, parallel: u128) -> u128 {
        let wide = <u128 as From<u64>>::from;
        let weights = wide(self.file.size_bytes);
        // Without the header's dimensions, a third of the weights covers the default context of common architectures.
        let Some(footprint) = self.footprint else { return weights + weights / 3 };
        let context = context.next_multiple_of(CACHE_STEP_TOKENS);
        // The input of an embedding has to fit into one batch.
        let is_chat = self.file.task == ModelTask::Chat;
        let (batch, copies) =
            if is_chat { (wide(BATCH_TOKENS), 1 + wide(CONTEXT_CHECKPOINTS)) } else { (context, 1) };
        let window = context.min((wide(footprint.window_tokens) + batch).next_multiple_of(CACHE_STEP_TOKENS));
        let request = context * wide(footprint.token_bytes)
            + copies * (window * wide(footprint.window_token_bytes) + wide(footprint.state_bytes));
        let shared = weights
            + wide(footprint.scratch_bytes)
            + batch * (wide(footprint.batch_token_bytes) + context * MASK_BYTES);
        let used = request.saturating_mul(parallel).saturating_add(shared);
        // The kernel takes about 2 % of the memory to manage it.
        used.saturating_add(used / 32)
    }
}

impl State {
    /// Returns the smallest of a tenant's SKUs without a GPU that has this much memory.
    pub(crate) fn smallest_sku_with(&self, tenant: &str, memory_gb: u128) -> Option<Urn> {
        let offered =
            [tenant, SHARED_TENANT].into_iter().flat_map(|tenant| self.of_tenant(Kind::InstanceSku, tenant));
        let fitting = offered.filter_map(|sku| match &sku.spec {
            Spec::InstanceSku(size) if u128::from(size.ram) >= memory_gb && size.gpu.is_none() => {
                Some((size.ram, size.vcpu, &sku.urn))
            }
            _ => None,
        });
        fitting.min().map(|(.., sku)| sku.clone())
    }

    /// Checks that a new or updated endpoint fits into the memory of its guest.
    pub(super) fn check_endpoint_memory(&self, endpoint: &Object, is_new_guest: bool) -> Result<(), Refusal> {
        let (Some(model), Some(demand), Some(available)) =
            (self.model_of(endpoint), self.endpoint_demand(endpoint), self.endpoint_memory_gb(endpoint))
        else {
            return Ok(());
        };
        // An endpoint that an earlier release has accepted must still be able to revoke a key, or to shorten its context.
        let before =
            self.get(&endpoint.urn).filter(|_| !is_new_guest).and_then(|old| self.endpoint_demand(old));
        let MemoryDemand { context_tokens, parallel_requests, gb } = demand;
        if gb <= available.max(before.map_or(0, |before| before.gb)) {
            return Ok(());
        }
        let why = match (model.footprint, self.smallest_sku_with(endpoint.urn.tenant(), gb)) {
            (None, _) if u128::from(model.file.size_bytes) + SYSTEM_BYTES <= available << 30 => return Ok(()),
            (None, _) => format!(
                "the SKU has {available} GB of memory, which cannot hold the model; choose one with {gb} GB or more"
            ),
            (Some(_), Some(sku)) => format!(
                "the SKU has {available} GB of memory, but the model needs {gb} GB with {parallel_requests} × {context_tokens} tokens of context; choose a larger SKU such as {}, a shorter context or fewer parallel requests",
                sku.name()
            ),
            (Some(_), None) => demand.exceeds_every_sku(),
        };
        Err(Refusal::invalid(vec![FieldError::new("/spec/skuRef", why)]))
    }

    fn endpoint_demand(&self, endpoint: &Object) -> Option<MemoryDemand> {
        let Spec::ModelEndpoint(spec) = &endpoint.spec else { return None };
        Some(self.model_of(endpoint)?.memory_demand(spec.context_tokens, spec.parallel_requests))
    }

    /// Returns the memory of an endpoint's SKU, or that of its guest if the SKU has been withdrawn.
    fn endpoint_memory_gb(&self, endpoint: &Object) -> Option<u128> {
        if let Some(Spec::InstanceSku(sku)) =
            self.linked(endpoint, Kind::InstanceSku).next().map(|sku| &sku.spec)
        {
            return Some(sku.ram.into());
        }
        let Detail::Instance(guest) = &self.get(&PartNames::of(&endpoint.urn).instance)?.detail else {
            return None;
        };
        Some((guest.hardware.as_ref()?.memory_mib / 1024).into())
    }
}

impl MemoryDemand {
    /// Returns the message for a demand that no SKU meets.
    pub(crate) fn exceeds_every_sku(&self) -> String {
        let Self { context_tokens, parallel_requests, gb } = self;
        format!(
            "the model needs {gb} GB of memory with {parallel_requests} × {context_tokens} tokens of context, which no SKU has; choose a smaller model, a shorter context or fewer parallel requests, or ask the operator for a larger SKU"
        )
    }
}
