//! Tests the Terraform provider through its protocol, and with `terraform` itself where that is installed.

mod attachments;
mod balancers;
mod cd;
pub(crate) mod client;
mod crashes;
pub(crate) mod driver;
mod figures;
mod firewall;
mod installed;
mod instances;
pub(crate) mod kinds;
mod ownership;
mod protocol;
mod released;
mod replacement;
mod restored;
pub(crate) mod samples;
mod secrets;
mod settings;

/// `WRITE_DOCS=1 cargo test --workspace --test e2e terraform::the_reference` regenerates the page.
#[test]
fn the_reference_matches_the_provider_schema() {
    let file = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/terraform.md");
    let page = rempart_terraform::reference::page();
    if std::env::var_os("WRITE_DOCS").is_some() {
        std::fs::write(&file, &page).expect("written");
    }
    let actual = std::fs::read_to_string(&file).unwrap_or_default();
    assert!(actual == page, "docs/reference/terraform.md is out of date; regenerate it (see this test)");
}
