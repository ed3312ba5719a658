use rempart_api::Urn;
use rempart_api::fleet::HostReport;
use serde_json::json;

use super::*;
use crate::fixture::*;
use crate::{BackupEvent, Command, DesiredObject, DesiredVolume, ObjectReport, RefusalClass};

fn desired(world: &World, urn: &Urn) -> DesiredVolume {
    let Some(DesiredObject::Volume(volume)) = world.state.desired(world.get(urn)) else { panic!("{urn}") };
    volume
}

fn snapshot_and_back_up(world: &mut World, name: &str) {
    for kind in [Kind::Snapshot, Kind::Backup] {
        world.created(&in_workspace(kind, name), json!({"instanceRef": "vm"}));
        world.converge();
    }
    world.back_up(&in_workspace(Kind::Backup, name), BackupEvent::Stored(1));
}

#[test]
fn copies_inherit_the_tpm_that_existed_unless_they_decline_it() {
    let mut world = World::for_workflows();
    world.join("h1", "a", migrating_host());
    world.launched("vm", json!({"hardwareProfile": "windows"}));
    snapshot_and_back_up(&mut world, "before");
    let mut reports = world.converged_reports("h1");
    for report in &mut reports {
        if let ObjectReport::Volume(volume) = report {
            volume.has_tpm = true;
        }
    }
    world.send_report("h1", reports);
    snapshot_and_back_up(&mut world, "after");
    assert_eq!(world.status(&volume("vm-boot"))["tpm"], true, "a report without the TPM does not clear it");
    for (name, workflow, body, expected) in [
        ("vm", "rebuild", json!({}), "an empty TPM"),
        ("copy", "launch", json!({"snapshot": "after", "hardwareProfile": "virtio"}), "neither a TPM"),
        ("copy", "launch", json!({"snapshot": "after", "watchdog": true}), "no driver"),
    ] {
        let warnings = format!("{:?}", world.plan(&instance(name), workflow, body).unwrap().warnings);
        assert!(warnings.contains(expected), "{warnings}");
    }

    for source in ["snapshot", "backup"] {
        for (name, new_tpm, inherits) in
            [("before", false, false), ("after", false, true), ("after", true, false)]
        {
            let mut world = world.clone();
            world.workflow(&instance("copy"), "launch", json!({source: name, "newTpm": new_tpm})).unwrap();
            let boot = desired(&world, &volume("copy-boot"));
            assert_eq!((boot.has_tpm, boot.starts_with_new_tpm), (inherits, new_tpm), "{source} {name}");
        }
    }
    let from_image = world.plan(&instance("copy"), "launch", json!({"image": "debian-12", "newTpm": true}));
    assert!(from_image.unwrap_err().detail.contains("only to a snapshot or backup"));
}

#[test]
fn imported_state_is_sealed_hidden_and_dropped_once_the_host_has_it() {
    let (mut world, boot, sealed) = (World::for_workflows(), volume("boot"), format!("{SEALED_PREFIX}AAAA"));
    let import = |world: &mut World, extensions: &[(&str, &str)]| {
        let mut put = world.put_command(&boot, volume_spec(1));
        put.extensions.extend(extensions.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
        world.apply(Command::Put(Box::new(put)))
    };
    let whole = [(TPM_STATE, &*sealed), (UEFI_VARIABLES, "H4sIAAAA")];
    refused(import(&mut World::for_workflows_at(5), &whole), RefusalClass::Invalid, "is not known here");
    for (extensions, why) in [
        (&[(TPM_STATE, "AAAA")][..], "tpm2-00.permall"),
        (&whole[1..], "is not known here"),
        (&[whole[0], (UEFI_VARIABLES, "AAAA")], "gzip"),
        (&[whole[0], (snapshot::COPIED_FROM, "s")], "must be new"),
    ] {
        refused(import(&mut world, extensions), RefusalClass::Invalid, why);
    }
    import(&mut world, &whole).unwrap();
    assert!(world.get(&boot).extensions.is_empty());
    let mut outdated = world.clone();
    outdated.join("h1", "a", HostReport { agent_version: "0.4.0".into(), ..migrating_host() });
    outdated.launched("old", json!({}));
    let mut attach = outdated.get(&instance("old")).spec.to_json();
    attach["dataVolumes"] = data_volumes(&["boot"])["dataVolumes"].take();
    refused(outdated.put(&instance("old"), attach), RefusalClass::Conflict, "too old");

    world.join("h1", "a", migrating_host());
    let launch = json!({"bootVolume": "boot", "hardwareProfile": "windows"});
    world.workflow(&instance("vm"), "launch", launch).unwrap();
    assert_eq!(desired(&world, &boot).imported_tpm.unwrap().state, sealed);
    world.converge();
    import(&mut world, &whole).unwrap();
    assert!(desired(&world, &boot).has_tpm && !world.stored_objects().concat().contains(&sealed));
    refused(import(&mut world, &[(TPM_STATE, NEW)]), RefusalClass::Invalid, "cannot be changed");
}
