//! Names the routes of an import that will be pending, and so drop their packets.

use std::collections::BTreeMap;

use rempart_api::{Kind, Urn};
use serde_json::Value;

use super::dangling::exists;
use super::steps::{Action, Step};
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::{Session, referred};

/// Returns a note for each route in `steps` whose target will not forward packets when the import ends.
pub(super) async fn pending(session: &Session<'_>, steps: &[Step]) -> Result<Vec<String>> {
    let created: BTreeMap<&Urn, &Step> = steps.iter().map(|step| (&step.urn, step)).collect();
    let gateways = steps.iter().filter(|step| step.urn.kind() == Kind::NatGateway);
    let gateway_addresses: Vec<&Value> = gateways
        .filter_map(|gateway| {
            created.get(&referred(&gateway.body["spec"]["nicRef"], Kind::Nic, &gateway.urn)?)
        })
        .flat_map(|nic| requested_addresses(nic))
        .collect();
    let mut notes = Vec::new();
    for table in steps.iter().filter(|step| step.urn.kind() == Kind::RouteTable) {
        for route in table.body["spec"]["routes"].as_array().into_iter().flatten() {
            let reference = &route["targetRef"];
            let text = reference.get("resource").unwrap_or(reference);
            let router = [Kind::Instance, Kind::NatGateway]
                .into_iter()
                .find_map(|kind| referred(reference, kind, &table.urn));
            let condition = match (text.as_str().filter(|text| !text.contains('/')), router) {
                (Some(_), _) if gateway_addresses.contains(&text) => continue,
                (Some(address), _) => {
                    format!("a running instance or a NAT gateway has the address {address}")
                }
                (None, Some(router)) => match created.contains_key(&router) {
                    true if router.kind() == Kind::Instance => format!("you start {}", full_name(&router)),
                    false if !exists(session, &router).await? => {
                        format!("you create {}, which is not in the export", full_name(&router))
                    }
                    _ => continue,
                },
                (None, None) => continue,
            };
            let (destination, table) =
                (route["destinationCidrBlock"].as_str().unwrap_or_default(), full_name(&table.urn));
            notes.push(format!("the route to {destination} in {table} will be pending, and drop its packets, until {condition}"));
        }
    }
    Ok(notes)
}

fn requested_addresses(nic: &Step) -> impl Iterator<Item = &Value> {
    let preferred = if let Action::CreateWithAddress(specs) = &nic.action { specs.first() } else { None };
    preferred.unwrap_or(&nic.body["spec"])["addresses"].as_array().into_iter().flatten()
}
