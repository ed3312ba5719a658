use rempart_api::Kind;

use super::*;

#[test]
fn pointers_in_the_refusal_of_an_endpoint_become_options() {
    assert_eq!(
        with_endpoint_options(
            "x: /model: is required; /spec/privateKey: is wrong; /spec/apiKeys/1/name: is taken; /other: y"
        ),
        "x: --model: is required; --private-key: is wrong; the key's name is taken; /other: y"
    );
}

#[test]
fn a_fault_of_several_ports_is_shown_once() {
    let [first, second] = [0, 1].map(|port| format!("/spec/frontends/{port}/http/routes/0: is bad; fix it"));
    assert_eq!(
        with_network_options(&format!("x: {first}; {second}\n  Next")),
        "x: route: is bad; fix it\n  Next"
    );
}

#[test]
fn urns_in_messages_become_full_names() {
    let [web, nic] = [Kind::Instance, Kind::Nic].map(|kind| Urn::in_workspace(kind, "t", "w", "web"));
    assert_eq!(
        with_full_names(&format!("{nic} is used by {web}, {web}-2; see /spec/zone ({nic}).")),
        "NIC \"web\" in t/w is used by instance \"web\" in t/w, instance \"web-2\" in t/w; see /spec/zone (NIC \"web\" in t/w)."
    );
}

#[test]
fn only_the_notation_of_the_api_is_replaced() {
    let command =
        clap::Command::new("create").args(["target", "size-gb"].map(|name| clap::Arg::new(name).long(name)));
    let image = "seca.storage/v1/tenants/t/images/i";
    let message = format!(
        "/spec/target: {image} at 2027-01-01T00:00:00.123Z (/sizeGB, /spec/skuRef) /tmp/target:\n  See: rempart get image {image}"
    );
    let expected = format!(
        "--target: image \"i\" in t at 2027-01-01T00:00:00Z (--size-gb, sku) /tmp/target:\n  See: rempart get image {image}"
    );
    assert_eq!(for_command(&message, &command), expected);
    assert_eq!(for_command("/extensions/a~1b-target: no", &command), "--target: no");
    assert_eq!(for_command("/extensions/a~1retarget: no", &command), "/extensions/a~1retarget: no");
    assert_eq!(for_command("/spec/zone: no", &clap::Command::new("apply")), "/spec/zone: no");
}
