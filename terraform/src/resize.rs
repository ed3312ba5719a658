//! Changing an instance's SKU. A PUT cannot do that, so the provider calls the `resize` workflow.
//!
//! The plan makes a dry run of it.

use rempart_api::client::{Client, ClientError};
use rempart_api::workflow::{ChangeAction, Mode, Resize, Workflow};
use rempart_api::{Kind, Reference, Urn};

use crate::convert::is_same;
use crate::diagnostics::{at, error, from_failure, full_name, warning};
use crate::kinds::Resource;
use crate::plan::{Plan, urn_of};
use crate::protocol::Diagnostic;
use crate::schema::{Attribute, Mutability, Type};
use crate::value::{Object, Value};

/// The attribute with an instance's SKU.
pub const SKU: &str = "sku_ref";

/// Lets the SKU in an instance's spec change without a replacement.
pub fn make_sku_mutable(spec: &mut [Attribute]) {
    for sku in spec.iter_mut().filter(|one| one.name == SKU) {
        sku.mutability = Mutability::Mutable;
        sku.description =
            "Instance SKU. Changing it resizes the instance in place, and restarts a running guest. To change its GPUs, set `power_state` to `off`."
                .to_owned();
    }
}

/// Returns whether `urn` is an instance whose planned SKU may differ from the one in `prior`.
pub fn is_planned(urn: &Urn, prior: &Object, planned: &Object) -> bool {
    let [before, after] = [prior, planned].map(|instance| instance.get(SKU).unwrap_or(&Value::Null));
    urn.kind() == Kind::Instance && !is_same(&Type::Reference, before, after, urn)
}

/// Returns the workflow that gives an instance the SKU in `attributes`.
///
/// # Errors
/// When the SKU is not a valid reference.
pub fn workflow(instance: &Urn, attributes: &Object) -> Result<Workflow, Vec<Diagnostic>> {
    let reference = Reference::new(attributes.get(SKU).and_then(Value::text).unwrap_or_default());
    let sku = reference.resolve(Kind::InstanceSku, instance, "");
    let sku = sku.map_err(|why| vec![at(SKU, error("Invalid instance SKU", why.to_string()))])?;
    let mut resize = Resize::default();
    sku.name().clone_into(&mut resize.sku);
    Ok(Workflow::Resize(resize))
}

/// Converts a failed resize to diagnostics at the SKU.
pub fn refusal(resource: &Resource, instance: &Urn, failure: &ClientError) -> Vec<Diagnostic> {
    from_failure(resource, "resize", instance, failure).into_iter().map(|fault| at(SKU, fault)).collect()
}

/// Checks a planned resize with the server, and returns warnings of a restart or a refusal.
///
/// A refusal is only a warning: the same apply may create the SKU or free capacity, and a refused resize leaves the guest running.
///
/// # Errors
/// When the SKU is not a valid reference, or the server does not answer.
pub async fn check(
    resource: &Resource,
    client: &Client,
    prior: &Object,
    plan: &Plan,
) -> Result<Vec<Diagnostic>, Vec<Diagnostic>> {
    let is_resized = |urn: &Urn| plan.replacing.is_empty() && is_planned(urn, prior, &plan.state);
    let Some(urn) = urn_of(resource, prior).filter(is_resized) else { return Ok(Vec::new()) };
    let power =
        |instance: &Object, state: &str| instance.get("power_state").and_then(Value::text) == Some(state);
    let mut warnings = Vec::new();
    let dry_run = match plan.state.get(SKU) {
        Some(sku) if sku.is_known() => {
            Some(client.workflow(&urn, &workflow(&urn, &plan.state)?, &Mode::DryRun).await)
        }
        _ => None,
    };
    let restarts = match dry_run {
        None => power(prior, "on"),
        Some(Err(failure)) if failure.problem().is_none() || failure.is_transient() => {
            return Err(refusal(resource, &urn, &failure));
        }
        Some(Ok(changes)) => changes.resources(ChangeAction::Restart).next().is_some(),
        Some(Err(failure)) => {
            let summary = format!("The server would currently refuse to resize {}", full_name(&urn));
            let refusal = refusal(resource, &urn, &failure).into_iter().next();
            warnings.extend(refusal.map(|fault| at(SKU, warning(summary, fault.detail))));
            power(prior, "on")
        }
    };
    if restarts && !power(&plan.state, "off") {
        let detail = "The guest is shut down and started again with the new SKU. The instance keeps its volumes and addresses.";
        warnings.push(at(SKU, warning(format!("Resizing {} restarts its guest", full_name(&urn)), detail)));
    }
    Ok(warnings)
}
