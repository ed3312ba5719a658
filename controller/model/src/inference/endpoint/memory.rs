//! Estimates the memory that an endpoint needs, and refuses a SKU that has less.
//!
//! `apply` uses the estimate, so another formula needs another cluster version.

use rempart_api::compute::InstanceSkuSpec;
use rempart_api::inference::ModelTask;
use rempart_api::inference::gateway::{
    BATCH_TOKENS, CONTEXT_CHECKPOINTS, DEFAULT_CONTEXT_TOKENS, DEFAULT_PARALLEL_REQUESTS,
};
use rempart_api::{Kind, Urn};

use crate::core::message::Message;
use crate::core::object::{Object, StoredModel};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::{SHARED_TENANT, State};

/// The memory that the guest's kernel, the gateway and the engine need besides the model and its context.
const SYSTEM_BYTES: u128 = 512 << 20;

/// The memory that the GPUs' drivers and their shader compiler need in the guest.
const DRIVER_BYTES: u128 = 1 << 30;

/// The video memory of each GPU that is not available for the model: its firmware and driver, error correction, and its own buffers for a batch.
const GPU_RESERVE_GB: u32 = 2;

/// The engine rounds the length of each cache up to a multiple of this.
const CACHE_STEP_TOKENS: u128 = 256;

/// The attention mask has a 32-bit and a 16-bit number for each token of the batch with each token of the context.
const MASK_BYTES: u128 = 6;

/// The memory that a model needs with certain settings.
pub(crate) struct MemoryDemand {
    context_tokens: u32,
    parallel_requests: u32,
    pub(super) ram_gb_without_gpus: u128,
    ram_gb_with_gpus: u128,
    /// The video memory of all GPUs together.
    video_gb: u128,
}

/// The memory of a guest and of its GPUs.
#[derive(Clone, Copy)]
pub(crate) struct GuestCapacity {
    gb: u128,
    pub(crate) gpus: u32,
    /// The video memory that is available for a model; `None` without GPUs, or if the SKU does not state it.
    video_gb: Option<u128>,
}

impl From<&InstanceSkuSpec> for GuestCapacity {
    fn from(sku: &InstanceSkuSpec) -> Self {
        let (gpus, each_gb) = sku.gpu.as_ref().map_or((0, None), |gpu| (gpu.count, gpu.ram));
        let video_gb = each_gb.map(|gb| u128::from(gb.saturating_sub(GPU_RESERVE_GB)) * u128::from(gpus));
        Self { gb: sku.ram.into(), gpus, video_gb }
    }
}

impl StoredModel {
    /// Returns the memory that serving this model needs. An omitted setting has its default.
    pub(crate) fn memory_demand(
        &self,
        context_tokens: Option<u32>,
        parallel_requests: Option<u32>,
    ) -> MemoryDemand {
        let trained = self.file.context_tokens.unwrap_or(u32::MAX);
        let context_tokens = context_tokens.unwrap_or(trained.min(DEFAULT_CONTEXT_TOKENS.get()));
        let parallel_requests = parallel_requests.unwrap_or(DEFAULT_PARALLEL_REQUESTS.get().into());
        let weights = u128::from(self.file.size_bytes);
        let [caches, checkpoints, buffers] =
            self.bytes_besides_weights(context_tokens.into(), parallel_requests.into());
        let gb = |parts: &[u128], fixed: u128| {
            let used = parts.iter().fold(0, |sum: u128, part| sum.saturating_add(*part));
            // The kernel takes about 2 % of the memory to manage it. The estimate without a footprint has its own margin.
            let margin = if self.footprint.is_some() { used / 32 } else { 0 };
            used.saturating_add(margin + fixed).div_ceil(1 << 30)
        };
        MemoryDemand {
            context_tokens,
            parallel_requests,
            ram_gb_without_gpus: gb(&[weights, caches, checkpoints, buffers], SYSTEM_BYTES),
            // Of the weights, only the table of token embeddings stays in the guest's memory.
            ram_gb_with_gpus: gb(&[weights / 8, checkpoints, buffers], SYSTEM_BYTES + DRIVER_BYTES),
            video_gb: gb(&[weights, caches, buffers], 0),
        }
    }

    /// Returns the sizes of all requests' caches, of their checkpoints, and of the buffers for a batch.
    fn bytes_besides_weights(&self, context: u128, parallel: u128) -> [u128; 3] {
        let wide = <u128 as From<u64>>::from;
        // Without the header's dimensions, a third of the weights covers the default context of common architectures.
        let Some(footprint) = self.footprint else { return [wide(self.file.size_bytes / 3), 0, 0] };
        let context = context.next_multiple_of(CACHE_STEP_TOKENS);
        // The input of an embedding has to fit into one batch.
        let is_chat = self.file.task == ModelTask::Chat;
        let (batch, copies) =
            if is_chat { (wide(BATCH_TOKENS), wide(CONTEXT_CHECKPOINTS)) } else { (context, 0) };
        let window = context.min((wide(footprint.window_tokens) + batch).next_multiple_of(CACHE_STEP_TOKENS));
        let state = window * wide(footprint.window_token_bytes) + wide(footprint.state_bytes);
        [
            (context * wide(footprint.token_bytes) + state).saturating_mul(parallel),
            (copies * state).saturating_mul(parallel),
            wide(footprint.scratch_bytes)
                + batch * (wide(footprint.batch_token_bytes) + context * MASK_BYTES),
        ]
    }
}

impl State {
    /// Returns the smallest of a tenant's SKUs, with or without GPUs, that meets a demand; or else the message that there is none.
    pub(crate) fn smallest_sku_for(
        &self,
        tenant: &str,
        demand: &MemoryDemand,
        has_gpus: bool,
    ) -> Result<Urn, Message> {
        let offered =
            [tenant, SHARED_TENANT].into_iter().flat_map(|tenant| self.of_tenant(Kind::InstanceSku, tenant));
        let (gb, video_gb) = demand.gb_and_video_gb(has_gpus);
        let fitting = offered.filter_map(|sku| {
            let Spec::InstanceSku(spec) = &sku.spec else { return None };
            let size = GuestCapacity::from(&**spec);
            let fits = (size.gpus > 0) == has_gpus && size.gb >= gb && size.video_gb >= video_gb;
            fits.then_some((size.video_gb, size.gb, spec.vcpu, &sku.urn))
        });
        let MemoryDemand { context_tokens, parallel_requests, .. } = demand;
        fitting.min().map(|(.., sku)| sku.clone()).ok_or_else(|| match video_gb {
            None => message!(
                "endpoint.no-sku",
                "the model needs {gb} GB of memory with {parallel_requests} × {context_tokens} tokens of context, which no SKU has; choose a smaller model, a shorter context or fewer parallel requests, or ask the operator for a larger SKU"
            ),
            Some(video_gb) => message!(
                "endpoint.no-gpu-sku",
                "the model needs {video_gb} GB of usable video memory and {gb} GB of memory with {parallel_requests} × {context_tokens} tokens of context, which no SKU has; choose a smaller model, a shorter context or fewer parallel requests, or ask the operator for such a SKU"
            ),
        })
    }

    /// Checks that a new or updated endpoint fits into the memory of its guest and its GPUs.
    pub(super) fn check_endpoint_memory(&self, endpoint: &Object, is_new_guest: bool) -> Result<(), Refusal> {
        let (Some(model), Some(demand), Some(capacity)) =
            (self.model_of(endpoint), self.endpoint_demand(endpoint), self.endpoint_capacity(endpoint))
        else {
            return Ok(());
        };
        let (available, has_gpus) = (capacity.gb, capacity.gpus > 0);
        let (gb, video_gb) = demand.gb_and_video_gb(has_gpus);
        // An endpoint that an earlier release has accepted must still be able to revoke a key, or to shorten its context.
        let before =
            self.get(&endpoint.urn).filter(|_| !is_new_guest).and_then(|old| self.endpoint_demand(old));
        let (gb_before, video_gb_before) =
            before.map_or((0, None), |before| before.gb_and_video_gb(has_gpus));
        let excess_video_gb = video_gb.filter(|_| video_gb > capacity.video_gb.max(video_gb_before));
        if gb <= available.max(gb_before) && excess_video_gb.is_none() {
            return Ok(());
        }
        let MemoryDemand { context_tokens, parallel_requests, .. } = demand;
        let larger = self.smallest_sku_for(endpoint.urn.tenant(), &demand, has_gpus);
        let why = match (excess_video_gb, capacity.video_gb, larger) {
            // Without a footprint, only a model whose weights do not fit is certain to fail.
            _ if model.footprint.is_none() && !has_gpus => {
                if u128::from(model.file.size_bytes) + SYSTEM_BYTES <= available << 30 {
                    return Ok(());
                }
                message!(
                    "endpoint.sku-too-small",
                    "the SKU has {available} GB of memory, which cannot hold the model; choose one with {gb} GB or more"
                )
            }
            (Some(_), None, _) => message!(
                "endpoint.video-memory-unknown",
                "the SKU does not state the memory of its GPUs; choose another one, or ask the operator for a SKU with gpu.ram"
            ),
            (.., Err(no_sku)) => no_sku,
            (Some(gb), Some(available), Ok(sku)) => message!(
                "endpoint.gpus-too-small",
                "the SKU has {available} GB of usable video memory, but the model needs {gb} GB with {parallel_requests} × {context_tokens} tokens of context; choose a larger SKU such as {}, a shorter context or fewer parallel requests",
                sku.name()
            ),
            (None, _, Ok(sku)) => message!(
                "endpoint.context-too-large",
                "the SKU has {available} GB of memory, but the model needs {gb} GB with {parallel_requests} × {context_tokens} tokens of context; choose a larger SKU such as {}, a shorter context or fewer parallel requests",
                sku.name()
            ),
        };
        Err(Refusal::invalid_at("/spec/skuRef", why))
    }

    fn endpoint_demand(&self, endpoint: &Object) -> Option<MemoryDemand> {
        let Spec::ModelEndpoint(spec) = &endpoint.spec else { return None };
        Some(self.model_of(endpoint)?.memory_demand(spec.context_tokens, spec.parallel_requests))
    }

    /// Returns the memory of an endpoint's SKU, or that of its guest if the SKU has been withdrawn.
    fn endpoint_capacity(&self, endpoint: &Object) -> Option<GuestCapacity> {
        match self.linked(endpoint, Kind::InstanceSku).next().map(|sku| &sku.spec) {
            Some(Spec::InstanceSku(sku)) => Some((&**sku).into()),
            _ => self.guest_capacity(endpoint),
        }
    }

    pub(super) fn guest_capacity(&self, endpoint: &Object) -> Option<GuestCapacity> {
        let hardware = self.guest_of(endpoint)?.1.hardware.as_ref()?;
        let gpus = hardware.gpus.as_ref().map_or(0, |gpus| gpus.count);
        Some(GuestCapacity { gb: (hardware.memory_mib / 1024).into(), gpus, video_gb: None })
    }
}

impl MemoryDemand {
    fn gb_and_video_gb(&self, has_gpus: bool) -> (u128, Option<u128>) {
        if has_gpus { (self.ram_gb_with_gpus, Some(self.video_gb)) } else { (self.ram_gb_without_gpus, None) }
    }
}
