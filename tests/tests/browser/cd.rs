//! A user uploads an ISO image, starts its installer, ejects and attaches the CD, enters and leaves rescue mode,
//! changes the hardware profile, and creates a Windows instance.

use rempart_api::{Kind, Urn};
use rempart_tests::{Lab, built_iso, instance};

use super::chromium::{Browser, run_web_script};
use super::{Fixture, SCREEN_IS_LIT};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_uploaded_iso_boots_on_the_screen_and_can_be_ejected() {
    run_web_script(&[]);
    let iso = built_iso("installer").expect("the installer");
    let fixture = Fixture { lab: Lab::open(1).await, browser: Browser::open("en").await, replica: 1 };
    let browser = &fixture.browser;
    browser.go(&fixture.sign_in_link("alice").await).await;
    browser.sees("Workspaces").await;
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.fill("Boot from", "Install from an ISO").await;
    browser.sees("No ISO image is available").await;
    browser.click("Upload an ISO file, or add one from a URL").await;
    browser.click("Upload image").await;
    browser.fill("Name", "installer").await;
    browser.select_file("Image file", &iso).await;
    browser.sees("Instances use it as a CD").await;
    fixture.confirm("Upload image").await;
    let image = Urn::in_tenant(Kind::Image, "acme", "installer");
    fixture.status(&image, "to be active", |status| status["state"] == "active").await;
    browser.sees("ISO\tamd64").await;

    fixture.go("/t/acme/w/w/new-instance").await;
    browser.fill("Name", "db").await;
    let is_absent = "return !document.querySelector('.launch').textContent.includes('installer')";
    browser.wait_until("only disk images", is_absent).await;
    browser.fill("Boot from", "Install from an ISO").await;
    browser.fill("Hardware", "Compatible").await;
    browser.fill("Network", "No network").await;
    browser.sees("Set during the installation").await;
    browser.click("Create").await;
    browser.sees("Ctrl Alt Del").await;
    fixture.status(&instance("db"), "to run", |status| status["powerState"] == "on").await;
    browser.wait_until("the guest's screen", SCREEN_IS_LIT).await;
    browser.sees("Change CD").await;

    browser.click("db").await;
    browser.sees("Use the graphical console to install").await;
    browser.click("Eject CD").await;
    browser.sees("The CD installer will be ejected").await;
    fixture.confirm("Eject CD").await;
    browser.sees("alice ejected the CD of instance db").await;
    browser.click("Attach CD").await;
    browser.sees("ISO image").await;
    fixture.confirm("Attach").await;
    browser.sees("alice attached a CD to instance db").await;
    browser.sees("Eject CD").await;

    browser.click("Rescue").await;
    browser.sees("Ask your operator to share one").await;
    browser.fill("ISO image", "installer").await;
    fixture.confirm("Enter rescue mode").await;
    // The installer ignores the power button.
    browser.sees("Waiting for the guest to shut down").await;
    browser.sees("The rescue system has not started yet").await;
    fixture.does_not_show("is in rescue mode").await;
    browser.sees_within("This instance is in rescue mode", rempart_tests::WAIT_TIMEOUT).await;
    browser.sees("alice turned on rescue mode for instance db").await;
    browser.wait_until("no CD buttons", "return !document.body.innerText.includes('Eject CD')").await;
    browser.click("Leave rescue mode").await;
    browser.sees("The rescue system is shut down").await;
    fixture.confirm("Leave rescue mode").await;
    browser.sees("alice turned off rescue mode for instance db").await;
    browser.sees("Eject CD").await;

    browser.sees("Compatible (SATA, e1000e)").await;
    browser.sees("/dev/disk/by-id/ata-").await;
    browser.click("Change hardware").await;
    browser.fill("Hardware", "Virtio").await;
    browser.fill("Watchdog", "").await;
    fixture.confirm("Save").await;
    browser.sees("/dev/disk/by-id/virtio-").await;
    browser.sees("Virtio (fastest), with a watchdog").await;

    windows_instance_has_a_password_and_a_driver_cd(&fixture).await;
}

/// Leaves the instance running: its guest does not boot, so a shutdown would take the full five minutes.
async fn windows_instance_has_a_password_and_a_driver_cd(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.fill("Name", "win").await;
    browser.fill("Boot from", "Install from an ISO").await;
    browser.fill("Hardware", "Windows (SATA").await;
    browser.fill("Network", "No network").await;
    browser.sees("You choose your password in the Windows installer").await;
    browser.click("Create").await;
    browser.sees("Attach driver CD").await;

    fixture.go("/t/acme/w/w/instances/win").await;
    browser.click("Show initial password").await;
    browser.wait_until("the password", "return !!document.querySelector('.connect code')?.textContent").await;
    browser.click("Hide initial password").await;
    browser.wait_until("no password", "return !document.querySelector('.connect code')").await;

    browser.click("Attach driver CD").await;
    browser.sees("ISO image").await;
    fixture.confirm("Attach").await;
    browser.click("Eject driver CD").await;
    browser.sees("The CD installer will be ejected").await;
    fixture.confirm("Eject driver CD").await;
    browser.sees("Attach driver CD").await;
    browser.sees("Eject CD").await;

    browser.click("Change hardware").await;
    let offers_pair = "const options = [...document.querySelectorAll('dialog[open] option')];
        return options.map((option) => option.value).join() === 'windows,windows-virtio'";
    browser.wait_until("only the Windows profiles", offers_pair).await;
}
