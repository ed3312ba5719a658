use super::*;

#[test]
fn resource_argument_names_an_instance_unless_it_says_otherwise() {
    let [instance, volume] = [Kind::Instance, Kind::BlockStorage];
    let full = |kind, workspace| Urn::in_workspace(kind, "acme", workspace, "web").to_string();
    for (argument, is_volume, kind, path) in [
        ("web", false, instance, "web".to_owned()),
        ("web", true, volume, "web".to_owned()),
        ("block-storages/web", false, volume, "block-storages/web".to_owned()),
        ("acme/shop/web", false, instance, full(instance, "shop")),
        ("acme/shop/web", true, volume, full(volume, "shop")),
        // A workspace may be named like a collection.
        ("acme/block-storages/web", false, instance, full(instance, "block-storages")),
        (&full(instance, "shop"), false, instance, full(instance, "shop")),
        (&full(volume, "shop"), false, volume, full(volume, "shop")),
    ] {
        assert_eq!(expand(argument, is_volume), (kind, path), "{argument}");
    }
}

#[test]
fn progress_shows_bytes_during_the_transfer_and_the_explanation_otherwise() {
    let line = |phase, total_bytes| {
        let progress =
            MigrationProgress { phase, sent_bytes: 300 << 20, total_bytes, ..MigrationProgress::default() };
        describe(&progress, Some("Waiting for a slot.".to_owned()))
    };
    assert_eq!(line(MigrationPhase::Queued, 0), "queued. Waiting for a slot.");
    assert_eq!(line(MigrationPhase::Transferring, 0), "transferring");
    assert_eq!(line(MigrationPhase::Transferring, 2 << 30), "transferring, 300 MiB of 2 GiB");
}
