use super::*;

#[test]
fn every_write_is_checked_in_a_batch_that_fits_and_has_its_dependencies() {
    let urn = |kind, name: &str| Urn::in_workspace(kind, "acme", "w", name);
    let mut writes = vec![(Urn::in_tenant(Kind::Workspace, "acme", "w"), json!({ "spec": {} }))];
    let count = 1500;
    writes.extend(
        (0..count).map(|number| (urn(Kind::BlockStorage, &format!("boot-{number}")), json!({ "spec": {} }))),
    );
    writes.extend((0..count).map(|number| {
        let user_data = "x".repeat(if number % 50 == 0 { 65_000 } else { 10 });
        let boot = json!({ "deviceRef": { "resource": format!("block-storages/boot-{number}") } });
        (
            urn(Kind::Instance, &format!("vm-{number}")),
            json!({ "spec": { "bootVolume": boot, "userData": user_data } }),
        )
    }));
    let batches = batches(&writes);
    assert_eq!(batches.iter().flatten().collect::<BTreeSet<_>>().len(), writes.len());
    assert!(batches.iter().map(BTreeSet::len).sum::<usize>() < 2 * writes.len());
    for batch in batches {
        let bytes: usize = batch.iter().map(|position| writes[*position].1.to_string().len() + 200).sum();
        assert!(batch.len() <= MAX_WRITES && bytes < 1 << 20 && batch.contains(&0));
        assert!(batch.range(count + 1..).all(|instance| batch.contains(&(instance - count))));
    }
}
