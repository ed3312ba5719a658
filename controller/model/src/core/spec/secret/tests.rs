use serde_json::json;

use super::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

fn spec(user_data: &str) -> Spec {
    Spec::parse(rempart_api::Kind::Instance, &instance_with("boot", json!({"userData": user_data}))).unwrap()
}

fn check(user_data: &str, refused: Option<&str>) {
    match (spec(user_data).check_clear_secrets(), refused) {
        (Ok(()), None) => {}
        (Err(refusal), Some(message)) => {
            assert_eq!(refusal.sources[0].pointer, "/spec/userData");
            assert!(refusal.detail.contains(message), "{}", refusal.detail);
        }
        (result, _) => panic!("{result:?}"),
    }
}

#[test]
fn size_limit_applies_to_plaintext() {
    check(&"\u{1f600}".repeat(65_536), None);
    check(&"x".repeat(65_537), Some("at most 65536"));
}

#[test]
fn sealed_prefix_is_refused_in_input() {
    check("sealed:v1:AAAA", Some("sealed:v1:"));
}

#[test]
fn a_spec_without_secrets_has_none() {
    let mut spec = Spec::parse(rempart_api::Kind::BlockStorage, &volume_spec(1)).unwrap();
    assert!(spec.secrets_mut().is_empty());
    let mut spec = Spec::parse(rempart_api::Kind::Instance, &instance_spec("boot")).unwrap();
    assert!(spec.secrets_mut().is_empty());
}

#[test]
fn sealed_size_limit_fits_the_longest_plaintext() {
    let mut world = World::new();
    world.created(&volume("boot"), volume_spec(1));
    let sealed = |bytes: usize| format!("{SEALED_PREFIX}{}", "A".repeat(bytes.div_ceil(3) * 4));
    let longest = sealed(65_536 * 4 + 12 + 16);
    let put = |world: &mut World, text: &str| {
        world.put(&instance("vm"), instance_with("boot", json!({"userData": text})))
    };
    let pointer =
        refused(put(&mut world, &sealed(65_536 * 4 + 2048)), RefusalClass::Invalid, "bytes when sealed");
    assert_eq!(pointer, "/spec/userData");
    put(&mut world, &longest).unwrap();
}
