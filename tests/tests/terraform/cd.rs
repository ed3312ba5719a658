//! The manual's configuration for an ISO image works on a real host, beside changes by the CLI.

use rempart_api::cd::CD;
use rempart_api::rescue::RescueStatus;
use rempart_tests::{built_iso, instance};

use crate::migration::scenario::rempart;
use crate::terraform::driver::{TerraformCli, has_terraform};
use crate::traffic::fixture::Fixture;

const MANUAL: &str = include_str!("../../../docs/using/iso.md");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cd_and_rescue_are_managed_only_by_a_configuration_that_names_them() {
    if !has_terraform() {
        return;
    }
    let fixture = Fixture::open_hosts(1, 1, |_, _| {}).await;
    let dir = tempfile::tempdir().expect("a directory");
    let example = MANUAL.split("```").find_map(|block| block.strip_prefix("hcl")).expect("an example");
    let cli = TerraformCli::for_cluster(&fixture.cluster, dir.path(), example);
    cli.edit("debian-netinst.iso", &built_iso("installer").expect("the installer").to_string_lossy());
    cli.edit("size_gb = 40", "size_gb = 1");
    let assert_cd = async |expected: Option<&str>| {
        let extensions = fixture.alice.get(&instance("db-1")).await.expect("it exists").extensions;
        assert_eq!(extensions.unwrap_or_default().get(CD).map(String::as_str), expected);
    };
    let output = cli.succeeds("apply -auto-approve");
    assert!(!output.contains("would currently refuse"), "{output}");
    assert_cd(Some("debian-installer")).await;
    for (from, to, expected) in
        [("rempart_image.installer.name", "\"\"", Some("")), ("extensions  =", "# ", None)]
    {
        cli.edit(from, to);
        cli.succeeds("apply -auto-approve");
        cli.assert_empty_plan();
        assert_cd(expected).await;
    }

    rempart(&fixture, "set-hardware db-1 --profile compatible --timeout 120");
    rempart(&fixture, "cd attach db-1 debian-installer --timeout 120");
    cli.assert_empty_plan();
    rempart(&fixture, "label instance db-1 by=cli");
    cli.succeeds("apply -auto-approve");
    assert_cd(Some("debian-installer")).await;

    let is_rescued =
        async || RescueStatus::of(&fixture.alice.get(&instance("db-1")).await.expect("it exists")).is_some();
    cli.edit("boot_volume =", "rescue_image = rempart_image.installer.name\nboot_volume =");
    cli.succeeds("apply -auto-approve");
    cli.assert_empty_plan();
    assert!(is_rescued().await);
    cli.edit("rescue_image", "#");
    cli.succeeds("apply -auto-approve");
    assert!(!is_rescued().await);
    rempart(&fixture, "rescue db-1 --image debian-installer --timeout 120");
    cli.assert_empty_plan();
    assert!(is_rescued().await);
}
