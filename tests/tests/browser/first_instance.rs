//! A new user adds a distribution and creates a first instance from it.

use std::collections::BTreeSet;

use rempart_api::Kind;
use rempart_tests::{Lab, instance, tiny_image, volume};
use serde_json::json;

use super::Fixture;
use super::chromium::{Browser, run_web_script};
use super::enforced::{in_workspace, spec};
use super::workflows::PUBLIC_KEY;
use crate::upload::mirror::{Mirror, NETWORK};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pulled_distribution_boots_and_always_has_a_login() {
    run_web_script(&[]);
    let (mirror, dir) = (Mirror::start().await, tempfile::tempdir().expect("a directory"));
    let catalogue = mirror.catalogue(dir.path());
    let lab = Lab::open_with(
        1,
        &[("REMPART_TENANT_DOWNLOAD_NETWORKS", NETWORK), ("REMPART_IMAGE_CATALOGUE", &catalogue)],
    )
    .await;
    let fixture = Fixture { lab, browser: Browser::open("en-GB").await, replica: 1 };
    let (browser, lab) = (&fixture.browser, &fixture.lab);
    browser.go(&fixture.sign_in_link("alice").await).await;
    browser.click("Images").await;
    browser.click("Add a distribution").await;
    browser.sees("Ubuntu 24.04").await;
    fixture.confirm("Add").await;
    browser.sees("does not offer SHA512SUMS").await;
    mirror.publish_debian(&std::fs::read(tiny_image().expect("it is built").file).expect("read"));
    browser.click("Try again").await;
    fixture.confirm("Try again").await;
    browser
        .wait_until(
            "the download",
            "return /debian-13.*Update.*Delete/.test(document.querySelector('tbody').textContent)",
        )
        .await;

    // Without a key, the form provides a password, and the instance's page shows it once more.
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.fill("Name", "first").await;
    browser.fill("Network", "No network").await;
    browser.sees("As debian, with a console password").await;
    let password = browser
        .run("return document.querySelector('.check code').textContent", json!([]))
        .await
        .expect("a password");
    browser.click("Create").await;
    browser.sees("Serial console").await;
    browser.sees(password.as_str().expect("text")).await;
    assert_eq!(spec(&fixture, &volume("first-boot")).await["sizeGB"], 20);
    lab.wait_for_console(&lab.new_domain(&BTreeSet::new()).await, "user-data sha256").await;

    // A pasted key replaces the password, and is stored and preselected for the next instance.
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.fill("Name", "second").await;
    browser.fill("SSH keys", PUBLIC_KEY).await;
    browser.fill("Public IP", "").await;
    browser.fill("Allow web traffic", "").await;
    browser.sees("HTTP, HTTPS").await;
    let record =
        "new MutationObserver(() => (window.shown += document.querySelector('.connect')?.textContent))
        .observe(document.body, { subtree: true, childList: true, characterData: true })";
    browser.run(record, json!([])).await.expect("it runs");
    fixture.launch_stopped("second", "").await;
    browser.sees("tcp 443").await;
    browser
        .wait_until(
            "only true advice",
            "return shown.includes('rempart ssh') && !shown.includes('no network')",
        )
        .await;
    browser
        .wait_until(
            "a British date",
            r"return /^\d+ \w+ \d{4}/.test(document.querySelector('dd[title]').title)",
        )
        .await;
    assert!(spec(&fixture, &instance("second")).await["userData"].is_null());
    assert!(spec(&fixture, &in_workspace(Kind::Nic, "second")).await.to_string().contains("allow-web"));
    browser.click("Create volume").await;
    browser.fill("Name", "photos").await;
    fixture.confirm("Create and attach").await;
    browser.sees("photos\t10 GiB").await;
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.sees("alice-laptop").await;
    browser.sees("As debian, with an SSH key").await;

    // The form pulls a distribution itself, and pulls it again after a failure.
    browser.fill("Name", "third").await;
    browser.fill("Debian 12", "").await;
    browser.fill("Network", "No network").await;
    browser.click("Create").await;
    browser.sees("could not be downloaded").await;
    let (file, name) = (tiny_image().expect("it is built").file, "debian-12-generic-amd64.qcow2");
    let sum = rempart_tests::stdout_of(std::process::Command::new("sha512sum").arg(&file));
    mirror.put(name, &std::fs::read(file).expect("read"));
    mirror.put("SHA512SUMS", format!("{}  {name}\n", &sum[..128]).as_bytes());
    browser.click("Create").await;
    browser.sees("Keep this page open").await;
    browser.sees("third-boot").await;
    assert!(spec(&fixture, &volume("third-boot")).await["sourceImageRef"].to_string().contains("debian-12"));
}
