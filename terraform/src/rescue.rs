//! The attribute `rescue_image`, which keeps an instance in rescue mode.
//!
//! Invariant: a configuration without it never ends a rescue that began outside Terraform.

use rempart_api::Urn;
use rempart_api::client::Client;
use rempart_api::rescue::{Rescue, Unrescue};
use rempart_api::workflow::{Mode, Workflow};

use crate::diagnostics::{at, from_failure};
use crate::kinds::Resource;
use crate::protocol::Diagnostic;
use crate::schema::{Attribute, Presence, Type};
use crate::value::{Object, Value};

/// The name of the attribute.
pub const IMAGE: &str = "rescue_image";

/// Returns the attribute.
pub fn attribute() -> Attribute {
    let description = "Name of an ISO image, usually `rescue`, that the instance boots instead of its boot volume. Setting or removing it \
        restarts the guest.";
    Attribute::provider_only(IMAGE, Type::Text, Presence::Optional, description)
}

/// Enters or leaves rescue mode if the plan changes the attribute.
///
/// # Errors
/// When the server refuses that.
pub async fn apply(
    resource: &Resource,
    client: &Client,
    instance: &Urn,
    prior: &Object,
    planned: &Object,
) -> Result<(), Vec<Diagnostic>> {
    let (workflow, verb) = match [prior, planned].map(|state| state.get(IMAGE).and_then(Value::text)) {
        [before, after] if before == after => return Ok(()),
        [_, None] => (Workflow::Unrescue(Unrescue::default()), "end the rescue of"),
        [_, image] => {
            let rescue = Rescue { image: image.map(str::to_owned), ..Rescue::default() };
            (Workflow::Rescue(rescue), "rescue")
        }
    };
    client.workflow(instance, &workflow, &Mode::Run).await.map(drop).map_err(|failure| {
        from_failure(resource, verb, instance, &failure).into_iter().map(|fault| at(IMAGE, fault)).collect()
    })
}
