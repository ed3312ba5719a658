//! A new volume, NIC or instance takes over the identity of an exported one; an upload to an encrypted volume stays encrypted.

use rempart_api::action::InstanceAction;
use rempart_api::portability::{FIRMWARE, INSTANCE_ID, MAC_ADDRESS, SERIAL, UEFI_VARIABLES};
use rempart_api::storage::{BlobFormat, BlobSpec, BootMode, ENCRYPTION};
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::EncryptedUpload;
use crate::core::answer::Outcome;
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::desired::DesiredObject;
use crate::fixture::*;

const OLD_SERIAL: &str = "7abc8def0123456789ab";

fn put_with(world: &mut World, urn: &Urn, spec: Value, extensions: &[(&str, &str)]) -> Outcome {
    let mut put = world.put_command(urn, spec);
    put.extensions.extend(extensions.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())));
    put.host = Some("h1".to_owned());
    world.apply(Command::Put(Box::new(put)))
}

fn desired(world: &World, urn: &Urn) -> DesiredObject {
    world.state.desired(world.get(urn)).unwrap()
}

#[test]
fn instance_keeps_its_imported_identity() {
    let mut world = World::at(3).with_host();
    let disk = [(SERIAL, OLD_SERIAL), (FIRMWARE, "BIOS")];
    refused(
        put_with(&mut world, &volume("boot"), volume_spec(1), &disk),
        RefusalClass::Invalid,
        "is not known here",
    );
    world.upgrade(4);
    put_with(&mut world, &volume("boot"), volume_spec(1), &disk).unwrap();
    let (vm, identity) = (instance("vm"), [(INSTANCE_ID, "i-old"), (UEFI_VARIABLES, "H4sIAAAA")]);
    put_with(&mut world, &vm, instance_spec("boot"), &identity).unwrap();
    assert!(!world.get(&vm).extensions.contains_key(UEFI_VARIABLES));

    world.updated(&vm, instance_spec("boot"));
    world.updated(&volume("boot"), volume_spec(2));
    put_with(&mut world, &vm, instance_spec("boot"), &identity).unwrap();
    refused(
        put_with(&mut world, &vm, instance_spec("boot"), &[(INSTANCE_ID, "i-new")]),
        RefusalClass::Invalid,
        "instance-id",
    );
    let DesiredObject::Instance(guest) = desired(&world, &vm) else { panic!("an instance") };
    assert_eq!((&*guest.instance_id, &*guest.uefi_variables), ("i-old", "H4sIAAAA"));
    assert_eq!((guest.hardware.firmware, &*guest.hardware.disks[0].serial()), (BootMode::Bios, OLD_SERIAL));
    world.instance_action(&vm, InstanceAction::Reinitialize).unwrap();
    assert_ne!(world.detail(&vm).instance_id(world.get(&vm).uid), "i-old");

    // The same export may be imported twice, but not into one guest.
    put_with(&mut world, &volume("twin"), volume_spec(1), &disk).unwrap();
    refused(
        world.put(&vm, instance_with("boot", data_volumes(&["twin"]))),
        RefusalClass::Conflict,
        "same disk serial",
    );
}

#[test]
fn a_malformed_identity_is_refused() {
    let mut world = World::with_subnet();
    world.created(&volume("boot"), volume_spec(1));
    let large = format!("H4sI{}", "A".repeat(128 << 10));
    for (name, texts) in [
        (SERIAL, &["", "data", "7ABC8DEF0123456789AB", "+abc8def0123456789ab"][..]),
        (FIRMWARE, &["uefi"]),
        (
            MAC_ADDRESS,
            &["52:54:00:12:34", "01:00:5e:00:00:01", "fe:54:00:12:34:56", "02:00:5e:00:00:01", "ééééééééé"],
        ),
        (INSTANCE_ID, &["", "../x", "a b"]),
        (UEFI_VARIABLES, &["AAAA", "H4sI!", &large]),
    ] {
        let (urn, spec) = match name {
            SERIAL | FIRMWARE => (volume("new"), volume_spec(1)),
            MAC_ADDRESS => (in_workspace(Kind::Nic, "new"), nic_spec(&["0.0.0.0"])),
            _ => (instance("new"), instance_spec("boot")),
        };
        for text in texts {
            refused(
                put_with(&mut world, &urn, spec.clone(), &[(name, text)]),
                RefusalClass::Invalid,
                "must be",
            );
        }
    }
}

#[test]
fn a_requested_mac_address_is_unique_in_its_network_only() {
    let mut world = World::with_subnet();
    let nic = |name| in_workspace(Kind::Nic, name);
    world.created(&nic("original"), nic_spec(&["0.0.0.0"]));
    let mac = world.status(&nic("original"))["macAddress"].as_str().unwrap().to_owned();
    let same = [(MAC_ADDRESS, mac.as_str())];
    refused(
        put_with(&mut world, &nic("copy"), nic_spec(&["0.0.0.0"]), &same),
        RefusalClass::Conflict,
        "is in use by",
    );

    let in_other = |kind, name| Urn::in_network(kind, "t1", "w1", "other", name);
    world.created(&network("other"), network_spec("10.0.0.0/16"));
    world.created(&in_other(Kind::RouteTable, "rt"), routes_to("instances/later"));
    world.created(&in_other(Kind::Subnet, "s"), subnet_spec(json!({ "ipv4": "10.0.1.0/24" })));
    let spec = json!({ "subnetRef": "networks/other/subnets/s", "addresses": ["0.0.0.0"] });
    put_with(&mut world, &nic("copy"), spec.clone(), &same).unwrap();
    world.updated(&nic("copy"), spec.clone());
    world.deleted(&nic("original"));
    assert_eq!(world.status(&nic("copy"))["macAddress"], mac);
    refused(put_with(&mut world, &nic("third"), spec, &same), RefusalClass::Conflict, "is in use by");
}

#[test]
fn an_encrypted_upload_becomes_no_image_and_is_dropped_once_its_volume_exists() {
    let mut world = World::at(3).with_active_instance();
    let sku = json!({ "iops": 500, "minVolumeSize": 1, "type": "local-durable" });
    put_with(&mut world, &Urn::in_tenant(Kind::StorageSku, "public", "safe"), sku, &[(ENCRYPTION, "luks")])
        .unwrap();
    let data = volume("data");
    world.created(&data, json!({ "sizeGB": 1, "skuRef": "skus/safe" }));
    let blob = |digit: &str, format, size_bytes| BlobSpec {
        sha256: digit.repeat(64),
        format,
        size_bytes,
        virtual_size_bytes: size_bytes,
    };
    let fill = |world: &mut World, volume| {
        let encrypted = Some(Box::new(EncryptedUpload {
            workspace_key: None,
            key_id: volume,
            plaintext: blob("a", BlobFormat::Qcow2, 1 << 30),
        }));
        world.apply(Command::Fill(FillCommand {
            urn: data.clone(),
            content: blob("b", BlobFormat::Raw, 2 << 30),
            encrypted,
        }))
    };
    let uid = world.get(&data).uid;
    refused(fill(&mut world, uid), RefusalClass::Conflict, "cluster version 4");
    world.upgrade(4);
    refused(fill(&mut world, Uuid::nil()), RefusalClass::Conflict, "only a new");
    fill(&mut world, uid).unwrap();
    let image = json!({ "blockStorageRef": "workspaces/w1/block-storages/data", "cpuArchitecture": "amd64" });
    refused(
        world.put(&Urn::in_tenant(Kind::Image, "t1", "leak"), image),
        RefusalClass::Conflict,
        "is encrypted",
    );

    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    let source = |world: &World| match desired(world, &data) {
        DesiredObject::Volume(volume) => {
            (volume.content.is_some(), volume.encrypted_content.map(|upload| upload.plaintext.format))
        }
        DesiredObject::Instance(_) => panic!("a volume"),
    };
    assert_eq!(source(&world), (true, Some(BlobFormat::Qcow2)));
    world.report("h1");
    assert_eq!(source(&world), (false, None));
}
