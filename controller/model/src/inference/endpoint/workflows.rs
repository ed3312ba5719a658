//! The workflows of model endpoints: `serve`, `add-key` and `revoke-key`.

use std::sync::Arc;

use rempart_api::inference::gateway::ServingSettings;
use rempart_api::inference::{ApiKey, DEFAULT_GPU_IMAGE, DEFAULT_IMAGE, ModelEndpointSpec};
use rempart_api::workflow::{ChangeAction, RevokeKey, Serve};
use rempart_api::{ErrorCode, Kind, Phase, Reference, Urn};
use serde_json::{Value, json};

use crate::core::object::Object;
use crate::core::planner::lookup::{absolute, named, relative, workspace_of};
use crate::core::planner::{Plan, Planner, Rehearsal as _};
use crate::core::refusal::{Refusal, RefusalClass, list_names};
use crate::core::spec::Spec;
use crate::core::state::permissions::VerbSet;
use crate::core::state::{SHARED_TENANT, State};
use crate::inference::endpoint::{PartNames, revision};

fn serving(state: &State, endpoint: &Object) -> Option<ServingSettings> {
    Some(state.gateway_configuration(endpoint)?.serving)
}

fn is_default_image(image: &Urn, has_gpus: bool) -> bool {
    image.tenant() == SHARED_TENANT
        && image.name().starts_with(DEFAULT_IMAGE)
        && image.name().starts_with(DEFAULT_GPU_IMAGE) == has_gpus
}

impl Plan<Box<Serve>, ModelEndpointSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &Box<Serve>) -> Result<(), Refusal> {
        let workspace = workspace_of(urn);
        if request.create_workspace && self.live(&workspace).is_none() {
            self.create(self.put(&workspace, &json!({}))?, None)?;
        }
        self.authorise(urn, VerbSet::PUT, "create")?;
        self.existing(&workspace)?;
        if request.gpu && request.sku.is_some() {
            return Err(Refusal::invalid_at(
                "/gpu",
                message!("endpoint.gpu-or-sku", "chooses the SKU itself; omit one of the two"),
            ));
        }
        match self.live(urn).filter(|_| request.api_key.is_none()) {
            Some(old) => self.change_endpoint(&old, request)?,
            None => self.create_endpoint(urn, request)?,
        }
        let endpoint = self.existing(urn)?;
        // The plan shows the defaults that were chosen.
        for kind in [Kind::Model, Kind::InstanceSku, Kind::Image] {
            let source = self.state().linked(&endpoint, kind).next().map(|source| source.urn.clone());
            source.iter().for_each(|source| self.note(ChangeAction::Reuse, source));
        }
        let trained = self.state().model_of(&endpoint).and_then(|model| model.file.context_tokens);
        let context = serving(self.state(), &endpoint).and_then(|serving| serving.context_tokens);
        if let Some(trained) =
            trained.filter(|trained| context.is_some_and(|context| context.get() > *trained))
        {
            self.warn(message!(
                "endpoint.context-unused",
                "the model supports only {trained} tokens of context; a longer context takes memory, but is not used"
            ));
        }
        // The leader creates the parts later, so a quota or a name that is taken would otherwise show only in the status.
        self.check_parts(&endpoint)
    }
}

impl Plan<ApiKey, ModelEndpointSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, key: &ApiKey) -> Result<(), Refusal> {
        self.update_keys(urn, |keys| keys.push(key.clone()))
    }
}

impl Plan<RevokeKey, ModelEndpointSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &RevokeKey) -> Result<(), Refusal> {
        let mut names = Vec::new();
        self.update_keys(urn, |keys| {
            names.extend(keys.iter().map(|key| key.name.clone()));
            keys.retain(|key| key.name != request.name);
        })?;
        if names.contains(&request.name) {
            return Ok(());
        }
        let names = if names.is_empty() { "none".into() } else { list_names(names.into_iter()) };
        let why = message!(
            "endpoint.unknown-key",
            "endpoint {} has no key of that name; its keys: {names}",
            urn.name()
        );
        Err(Refusal::new(RefusalClass::NotFound, why))
    }
}

impl Planner<'_> {
    fn create_endpoint(&mut self, urn: &Urn, request: &Serve) -> Result<(), Refusal> {
        self.check_free(urn)?;
        let model = request.model.as_deref().ok_or_else(|| {
            Refusal::invalid_at(
                "/model",
                message!("endpoint.model-required", "is required for a new endpoint"),
            )
        })?;
        let model = self.model(urn, model)?;
        let zone = request.zone.clone().unwrap_or_else(|| self.default_zone(&[]));
        let mut spec = self.stated_settings(urn, request, &zone)?;
        if request.sku.is_none() {
            spec["skuRef"] = relative(&self.smallest_sku_for(urn, &model, &spec, request.gpu)?);
        }
        if request.image.is_none() {
            spec["imageRef"] = self.default_endpoint_image(self.asks_for_gpus(urn, request)?)?;
        }
        if request.volume_sku.is_none() {
            spec["storageSkuRef"] = relative(&self.sku(urn, Kind::StorageSku, "/volumeSku", None)?);
        }
        spec["subnetRef"] = absolute(&self.subnet_for(urn, request.network.as_deref(), &zone)?);
        (spec["zone"], spec["apiKeys"]) = (json!(zone), json!(request.api_key.as_ref().map(|key| [key])));
        self.create(self.put(urn, &spec)?, None)
    }

    fn change_endpoint(&mut self, old: &Object, request: &Serve) -> Result<(), Refusal> {
        let urn = &old.urn;
        let mut merged = old.spec.to_json();
        let zone = merged["zone"].as_str().unwrap_or_default().to_owned();
        // `apply` keeps the stored key if that is allowed.
        merged["privateKey"].take();
        if let Value::Object(stated) = self.stated_settings(urn, request, &zone)? {
            stated.into_iter().for_each(|(field, value)| merged[field] = value);
        }
        let current = |kind| self.state().targets(old, kind).next();
        if let Some(model) = current(Kind::Model).filter(|_| request.gpu) {
            let model = self.model(urn, request.model.as_deref().unwrap_or(model.name()))?;
            merged["skuRef"] = relative(&self.smallest_sku_for(urn, &model, &merged, true)?);
        }
        // The default image for CPUs has no drivers. The one for GPUs also runs without them, so it stays.
        if request.image.is_none()
            && self.asks_for_gpus(urn, request)?
            && current(Kind::Image).is_some_and(|image| is_default_image(&image, false))
        {
            merged["imageRef"] = self.default_endpoint_image(true)?;
        }
        let mut spec = self.put(urn, &merged)?.spec;
        self.seal(urn, &mut spec)?;
        let stops_serving = self.state().starts_awaiting_certificate(urn, &spec);
        self.update(urn, |put| put.spec = spec)?;
        if revision(self.state(), old) != revision(self.state(), &*self.existing(urn)?) {
            self.note(ChangeAction::Restart, &PartNames::of(urn).instance);
            self.warn(message!(
                "endpoint.new-instance",
                "endpoint {} gets a new instance: it does not answer until that has started, and its token counts start from zero",
                urn.name()
            ));
        } else if serving(self.state(), old) != serving(self.state(), &*self.existing(urn)?) {
            self.warn(message!(
                "endpoint.reloads",
                "endpoint {} reloads its model, and does not answer meanwhile",
                urn.name()
            ));
        }
        if stops_serving {
            self.warn(message!(
                "endpoint.stops-http",
                "endpoint {} stops serving, and answers again once its domains resolve to its public address and its certificate is \
                 issued; its image must be of release 0.5.0 or later",
                urn.name()
            ));
        } else if request.domains.is_some() && old.spec.to_json()["domains"].is_null() {
            self.warn(message!(
                "endpoint.keeps-upload",
                "endpoint {} serves its uploaded certificate until the automatic one is issued; that needs an image of release 0.5.0 \
                 or later",
                urn.name()
            ));
        }
        Ok(())
    }

    /// Returns the fields of the spec that the request gives a value.
    fn stated_settings(&mut self, urn: &Urn, request: &Serve, zone: &str) -> Result<Value, Refusal> {
        let mut spec = json!({
            "zone": request.zone,
            "publicIp": request.public_ip.or(request.domains.is_some().then_some(true)),
            "domains": request.domains,
            "privateKey": request.private_key,
            "contextTokens": request.context_tokens,
            "parallelRequests": request.parallel_requests,
            "requestsPerMinute": request.requests_per_minute,
            "tokensPerMinute": request.tokens_per_minute,
        });
        spec.as_object_mut().into_iter().for_each(|fields| fields.retain(|_, value| !value.is_null()));
        if let Some(chain) = &request.certificate {
            spec["certificate"] = json!(Some(chain).filter(|chain| !chain.is_empty()));
            // An automatic certificate would take precedence over the upload, and cannot be renewed without a public address.
            if !chain.is_empty() || request.public_ip == Some(false) {
                spec["domains"] = json!(request.domains);
            }
        }
        if let Some(name) = &request.model {
            spec["modelRef"] = relative(&self.model(urn, name)?.urn);
        }
        if let Some(name) = &request.sku {
            spec["skuRef"] = relative(&self.sku(urn, Kind::InstanceSku, "/sku", Some(name))?);
        }
        if let Some(name) = &request.image {
            let image = self.image(urn, name)?;
            if rempart_api::cd::is_iso(&image.annotations) {
                return Err(Refusal::invalid_at(
                    "/image",
                    message!("cd.not-a-disk", "is an ISO image; choose a disk image"),
                ));
            }
            spec["imageRef"] = json!(Reference::new(image.urn.path()));
        }
        if let Some(name) = &request.volume_sku {
            spec["storageSkuRef"] = relative(&self.sku(urn, Kind::StorageSku, "/volumeSku", Some(name))?);
        }
        if let Some(name) = &request.network {
            spec["subnetRef"] = absolute(&self.subnet_for(urn, Some(name), zone)?);
        }
        Ok(spec)
    }

    /// Finds a model in the catalogue, or names those that can be served.
    fn model(&self, from: &Urn, name: &str) -> Result<Arc<Object>, Refusal> {
        let urn = Urn::global(Kind::Model, named(from, Kind::Instance, "/model", name)?.name());
        self.live(&urn).ok_or_else(|| {
            let offered = self.state().of_kind(Kind::Model).filter(|model| model.stored_model().is_some());
            let why = match list_names(offered.map(|model| model.urn.name().to_owned())) {
                names if names.is_empty() => {
                    message!(
                        "endpoint.empty-catalogue",
                        "the catalogue has no models; ask the operator to add one"
                    )
                }
                names => message!(
                    "endpoint.unknown-model",
                    "model {name} is not in the catalogue; available: {names}"
                ),
            };
            Refusal::new(RefusalClass::NotFound, why).with_code(ErrorCode::NotFound, [urn.clone()])
        })
    }

    fn smallest_sku_for(
        &self,
        endpoint: &Urn,
        model: &Object,
        spec: &Value,
        has_gpus: bool,
    ) -> Result<Urn, Refusal> {
        // A model that is not stored yet is refused later, whatever the SKU.
        let Some(stored) = model.stored_model() else {
            return self.sku(endpoint, Kind::InstanceSku, "/sku", None);
        };
        let setting = |field: &str| spec[field].as_u64()?.try_into().ok();
        let demand = stored.memory_demand(setting("contextTokens"), setting("parallelRequests"));
        self.state().smallest_sku_for(endpoint.tenant(), &demand, has_gpus).map_err(Refusal::conflict)
    }

    fn asks_for_gpus(&self, endpoint: &Urn, request: &Serve) -> Result<bool, Refusal> {
        let Some(name) = &request.sku else { return Ok(request.gpu) };
        let sku = self.live(&self.sku(endpoint, Kind::InstanceSku, "/sku", Some(name))?);
        Ok(sku.is_some_and(|sku| matches!(&sku.spec, Spec::InstanceSku(size) if size.gpu.is_some())))
    }

    /// Returns the reference to the newest shared image for endpoints. Without GPUs, an image with their drivers is the second choice.
    fn default_endpoint_image(&self, has_gpus: bool) -> Result<Value, Refusal> {
        let newest = |has_gpus| {
            let shared = self.state().of_tenant(Kind::Image, SHARED_TENANT);
            let usable = shared.filter(|image| {
                is_default_image(&image.urn, has_gpus) && image.status.state == Phase::Active
            });
            usable.max_by_key(|image| image.created_at)
        };
        let name = if has_gpus { DEFAULT_GPU_IMAGE } else { DEFAULT_IMAGE };
        let image = newest(has_gpus).or_else(|| newest(true)).ok_or_else(|| {
            Refusal::conflict(message!(
                "endpoint.no-image",
                "this installation has no image for model endpoints; ask the operator to share one named {name}"
            ))
        })?;
        Ok(json!(Reference::new(image.urn.path())))
    }

    fn update_keys(&mut self, urn: &Urn, edit: impl FnOnce(&mut Vec<ApiKey>)) -> Result<(), Refusal> {
        self.update(urn, |put| {
            let Spec::ModelEndpoint(spec) = &mut put.spec else { return };
            let spec: &mut ModelEndpointSpec = Arc::make_mut(spec);
            let mut keys = spec.api_keys.take().unwrap_or_default();
            edit(&mut keys);
            spec.api_keys = (!keys.is_empty()).then_some(keys);
        })
    }
}
