//! Describes a backup target to the hosts that write to it.

use rempart_api::Kind;
use rempart_model::{Object, Spec, State};
use rempart_proto::backup::v1 as wire;
use tonic::Status;

use crate::pki::Sealer;

/// Describes a target or bucket, with its secret in clear.
pub(crate) fn place_of(state: &State, sealer: &Sealer, target: &Object) -> Result<wire::Place, Status> {
    let clear = sealer.open(target).map_err(|error| Status::internal(error.to_string()))?;
    let spec = match &clear.spec {
        Spec::BackupTarget(spec) => (**spec).clone(),
        Spec::BackupBucket(spec) => spec.target(),
        _ => return Err(Status::internal("not a backup target")),
    };
    // The operator vouches for exactly this URL, with its port.
    let is_same =
        |own: &str, other: &str| own.trim_end_matches('/').eq_ignore_ascii_case(other.trim_end_matches('/'));
    let gateway = state
        .object_gateway()
        .filter(|(_, own)| spec.endpoint.as_ref().is_some_and(|url| is_same(&own.endpoint, url)));
    let open = gateway
        .iter()
        .filter_map(|(gateway, _)| gateway.gateway_report())
        .flat_map(|report| &report.open_endpoints);
    Ok(wire::Place {
        ca_certificate: gateway
            .and_then(|(_, own)| own.ca_certificate.as_deref())
            .map(rempart_model::normalise_pem)
            .unwrap_or_default(),
        gateway_addresses: open.map(|address| address.ip().to_string()).collect(),
        place: spec.place,
        endpoint: spec.endpoint.unwrap_or_default(),
        region: spec.region.unwrap_or_default(),
        access_key_id: spec.access_key_id.unwrap_or_default(),
        secret_access_key: spec.secret_access_key.as_deref().unwrap_or_default().to_owned(),
        same_disk: spec.same_disk,
        of_tenant: target.urn.kind() == Kind::BackupBucket,
    })
}
