use super::*;
use crate::args::Args;

#[test]
fn exactly_one_source_is_required() {
    let parses =
        |options: &str| Args::try_parse_from(format!("rempart run web {options}").split_whitespace()).is_ok();
    for valid in ["--image a", "--boot-volume a", "--snapshot a --size-gb 2", "--backup a"] {
        assert!(parses(valid), "{valid}");
    }
    for invalid in ["", "--image a --snapshot b", "--backup a --boot-volume b", "--boot-volume a --size-gb 2"]
    {
        assert!(!parses(invalid), "{invalid}");
    }
}

#[test]
fn data_volume_is_new_or_existing() {
    let parse = |text: &str| data_volume(text).map(|volume| (volume.name, volume.size_gb));
    assert_eq!(parse("data:20"), Ok(("data".to_owned(), Some(20))));
    assert_eq!(parse("data"), Ok(("data".to_owned(), None)));
    for bad in ["", ":5", "data:", "data:0", "data:x", "../x:1", "data:-1"] {
        assert!(parse(bad).is_err(), "{bad}");
    }
    let large = parse("a:9999999999").unwrap_err();
    assert!(large.contains("from 1 to 1000000"), "{large}");
}

#[test]
fn login_hint_warns_about_a_missing_key() {
    let hint = |spec: Value| login_hint("web", &spec, true);
    assert!(hint(json!({ "primaryNicRef": "n", "sshKeys": ["k"] })).ends_with("rempart ssh web"));
    assert!(hint(json!({ "primaryNicRef": "n", "userData": "#!" })).ends_with("rempart ssh web"));
    assert!(hint(json!({ "primaryNicRef": "n" })).contains("rempart rebuild web --ssh-key"));
    assert!(hint(json!({ "sshKeys": ["k"] })).ends_with("rempart console web"));
    assert!(!login_hint("web", &json!({ "primaryNicRef": "n" }), false).contains("rebuild"));
}
