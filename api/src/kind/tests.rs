use super::*;

#[test]
fn table_follows_the_enum_order() {
    for (position, row) in Kind::stored().map(Kind::info).enumerate() {
        assert_eq!(row.kind as usize, position, "{}", row.name);
        let serialized = serde_json::to_value(row.kind).unwrap();
        assert_eq!(serialized, row.name, "metadata.kind and the stored kind are one spelling");
    }
}

#[test]
fn released_kinds_keep_their_cluster_version() {
    for row in Kind::table() {
        let expected = match row.kind as usize {
            0..24 => 1..=1,
            24..29 => 3..=3,
            _ => 4..=u32::MAX,
        };
        assert!(expected.contains(&row.kind.since()), "{}: older controllers cannot read it", row.name);
    }
}

#[test]
fn exported_kinds_belong_to_a_tenant_and_have_distinct_positions() {
    let exported = Kind::exported();
    assert!(exported.iter().all(|kind| kind.info().scope != Scope::Global));
    assert!(exported.is_sorted_by(|one, next| one.export().order() < next.export().order()));
}

#[test]
fn table_has_all_seca_kinds_and_unique_collections() {
    let seca = Kind::table().iter().filter(|row| row.provider.name().starts_with("seca.")).count();
    assert_eq!(
        seca, 21,
        "the foundation has 18; load balancers, NAT gateways and S3 accounts are extensions"
    );
    for row in Kind::table() {
        assert_eq!(Kind::of_provider(row.provider, row.collection), Some(row.kind));
        assert_eq!(Kind::of_collection(row.provider, row.collection, row.scope), Some(row.kind));
    }
}

#[test]
fn operator_managed_kinds_do_not_shadow_collections() {
    let mut kept = Vec::new();
    for row in Kind::table() {
        let Some(under) = row.kept_under else { continue };
        assert!(row.verbs == Verbs::ReadOnly && row.scope == Scope::Global, "{}", row.name);
        assert_eq!(Kind::of_provider(under, row.collection), None, "{}", row.name);
        assert_eq!(Kind::kept_under(under, row.collection), Some(row.kind));
        kept.push(row.kind);
    }
    assert_eq!(kept, [Kind::Region]);
    assert_eq!(Kind::kept_under(Provider::Region, "regions"), None);
    assert_eq!(Kind::kept_under(Provider::Catalogue, "address-pools"), None);
}

#[test]
fn every_column_points_to_a_field_of_its_kind() {
    let settings = schemars::generate::SchemaSettings::default().with(|own| own.inline_subschemas = true);
    let generator = &mut settings.into_generator();
    for kind in Kind::table().iter().map(|row| row.kind) {
        let status = match kind {
            Kind::Host => Some(generator.subschema_for::<crate::fleet::HostStatus>()),
            _ => kind.status_schema(generator),
        };
        let resource =
            serde_json::json!({"properties": {"spec": kind.spec_schema(generator), "status": status}});
        // Clients fill in the addresses of an instance from its NICs.
        for column in
            kind.columns().iter().filter(|column| (kind, **column) != (Kind::Instance, Column::ADDRESSES))
        {
            let field = column.pointer.split('/').skip(1).try_fold(&resource, |schema, name| {
                crate::fields::alternatives(schema)
                    .into_iter()
                    .find_map(|own| own["properties"].get(name).or(own.get("items")))
            });
            assert!(field.is_some(), "{kind} has no {}", column.pointer);
        }
    }
}
