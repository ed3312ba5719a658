//! Tests certificates and the HTTPS ports of load balancers in the web console. No guest boots, and no certificate is ordered.

use rcgen::{CertificateParams, DnType, Issuer, KeyPair};
use rempart_api::Kind;
use rempart_api::workflow::{Launch, Mode, Workflow};
use rempart_tests::{Lab, instance};
use serde_json::json;

use super::Fixture;
use super::accessibility::check_open_page;
use super::chromium::{Browser, run_web_script};
use super::enforced::{in_workspace, spec};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn web_console_configures_https_with_uploaded_and_automatic_certificates() {
    run_web_script(&[]);
    let axe = format!("{}/axe.min.js", run_web_script(&["library", "axe-core"]));
    let axe = std::fs::read_to_string(axe).expect("axe-core");
    let fixture = Fixture { lab: Lab::open(1).await, browser: Browser::open("en").await, replica: 1 };
    let launch = json!({ "image": "tiny", "sizeGB": 1, "stopped": true });
    let launch: Launch = serde_json::from_value(launch).expect("a request");
    let launch = Workflow::Launch(launch.into());
    fixture.lab.alice.workflow(&instance("a"), &launch, &Mode::Run).await.expect("an instance");
    fixture.browser.go(&fixture.sign_in_link("alice").await).await;

    certificate_is_uploaded_and_replaced(&fixture).await;
    https_balancer_is_created(&fixture).await;
    renewal_from_one_file_awaits_confirmation(&fixture).await;
    closing_a_member_awaits_confirmation(&fixture).await;
    options_are_changed(&fixture).await;
    certificate_is_requested_and_deleted_in_french(&fixture, &axe).await;
}

async fn certificate_is_uploaded_and_replaced(fixture: &Fixture) {
    let browser = &fixture.browser;
    let [old, new] = ["old.example", "new.example"]
        .map(|domain| rcgen::generate_simple_self_signed([domain.to_owned()]).expect("a certificate"));
    browser.click("Certificates").await;
    browser.click("Upload certificate").await;
    browser.fill("Name", "mine").await;
    browser.select_pem(0, "CERTIFICATE", old.cert.der()).await;
    browser.select_pem(1, "PRIVATE KEY", &old.signing_key.serialize_der()).await;
    browser.click("CLI, API and Terraform").await;
    browser.click("curl").await;
    browser.sees(r#"{"certificate":"CERTIFICATE","privateKey":"PRIVATE-KEY"}"#).await;
    fixture.confirm("Create").await;
    browser.click("Replace certificate").await;
    browser.select_pem(0, "CERTIFICATE", new.cert.der()).await;
    browser.click("Save").await;
    browser.sees("Private key: does not belong to the certificate").await;
    browser.select_pem(1, "PRIVATE KEY", &new.signing_key.serialize_der()).await;
    browser.click("CLI, API and Terraform").await;
    browser.sees("certificate upload mine --certificate=0.pem --private-key=1.pem").await;
    fixture.confirm("Save").await;
    browser.sees("new.example").await;
}

async fn https_balancer_is_created(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Load balancers").await;
    browser.click("Create load balancer").await;
    browser.fill("Name", "web").await;
    browser.fill("Protocol", "HTTPS").await;
    browser.fill("Domains", "shop.example").await;
    browser.fill("mine", "").await;
    browser.fill("a", "").await;
    browser.sees("Members see the load balancer’s address").await;
    browser.click("Health check").await;
    browser.fill("HTTP path", "/health").await;
    browser.click("CLI, API and Terraform").await;
    browser
        .sees("--port=443/https --member=a --domain=shop.example --certificate=mine --redirect-http --check-path=/health --admit")
        .await;
    fixture.confirm("Create").await;
    for text in ["HTTP 80 /health every 2 s", "Redirects to HTTPS", "No second host can take over the proxy"]
    {
        browser.sees(text).await;
    }
    let rule = spec(fixture, &in_workspace(Kind::SecurityGroupRule, "web-lb")).await;
    assert_eq!(rule["ports"]["list"], json!([80]));
}

/// The file has the key first, and lacks the issuer's certificate.
async fn renewal_from_one_file_awaits_confirmation(fixture: &Fixture) {
    let browser = &fixture.browser;
    let [key, issuer_key] = [(); 2].map(|()| KeyPair::generate().expect("a key"));
    let mut issuer = CertificateParams::default();
    issuer.distinguished_name.push(DnType::CommonName, "Example CA");
    let own = CertificateParams::new(["new.example".to_owned()]).expect("a name");
    let own = own.signed_by(&key, &Issuer::new(issuer, issuer_key)).expect("a certificate");
    let urn = in_workspace(Kind::Certificate, "mine");
    let before = spec(fixture, &urn).await;
    browser.click("Certificate mine").await;
    browser.click("Replace certificate").await;
    browser.sees("It may also contain the private key.").await;
    let select = "const field = document.querySelector('dialog[open] [type=file]');
        const transfer = new DataTransfer();
        transfer.items.add(new File([...arguments], 'site.pem'));
        field.files = transfer.files;
        field.dispatchEvent(new Event('change', { bubbles: true }))";
    browser.run(select, json!([key.serialize_pem(), own.pem()])).await.expect("the file is selected");
    browser.click("Save").await;
    browser.sees("Certificate mine has no intermediate certificate").await;
    assert_eq!(spec(fixture, &urn).await, before);
    fixture.confirm("Continue anyway").await;
    browser.sees("incomplete chain").await;
}

async fn closing_a_member_awaits_confirmation(fixture: &Fixture) {
    let browser = &fixture.browser;
    let urn = in_workspace(Kind::SecurityGroup, "default");
    let before = spec(fixture, &urn).await;
    fixture.go("/t/acme/w/w/groups").await;
    browser.click("default").await;
    let edit = "const field = document.querySelector('textarea');
        field.value = field.value.replace(/^spec:[^]*/m, 'spec: { rules: [] }');
        return field.dispatchEvent(new Event('input', { bubbles: true }))";
    browser.wait_until("the YAML", edit).await;
    browser.click("Save").await;
    browser.sees("the security groups of a do not admit load balancer web").await;
    assert_eq!(spec(fixture, &urn).await, before);
    browser.click("Continue anyway").await;
    browser.sees("Saved security group default").await;
    fixture.go("/t/acme/w/w/load-balancers/web").await;
}

async fn options_are_changed(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Add port").await;
    browser.fill("Port", "25").await;
    fixture.confirm("Add port").await;
    browser.click("Edit options").await;
    let has_domain = "return document.querySelector('dialog[open] textarea')?.value === 'shop.example'";
    browser.wait_until("the domain of the balancer's own certificate", has_domain).await;
    for checkbox in ["PROXY protocol v2", "mine", "Sticky sessions"] {
        browser.fill(checkbox, "").await;
    }
    browser.fill("Idle timeout", "300").await;
    browser.click("CLI, API and Terraform").await;
    browser.sees("update web --certificate=web --sticky-sessions --idle-timeout=300 --proxy-protocol").await;
    // These status fields need a host that can run the proxy, which this lab lacks.
    let add_fields = "const parse = JSON.parse;
        const fields = { retainedCertificates: ['mine'], hosts: ['h1', 'h2'] };
        JSON.parse = (text) => parse(text, (_, value) => (value?.healthyMembers ? { ...value, ...fields } : value))";
    browser.run(add_fields, json!([])).await.expect("the script runs");
    fixture.confirm("Save").await;
    browser.sees("Idle timeout 300 s").await;
    browser.sees("Served until their successors are issued").await;
    browser.sees("h1, h2 (standby)").await;
    let stored = spec(fixture, &in_workspace(Kind::LoadBalancer, "web")).await;
    assert_eq!(stored["frontends"][0]["http"]["stickySessions"], true, "{stored}");
    assert_eq!(stored["frontends"][2]["target"]["proxyProtocol"], "v2", "{stored}");
    browser.click("Certificate web").await;
    browser.click("Edit domains").await;
    browser.fill("Domains", "shop.example, www.shop.example").await;
    browser.click("Save").await;
    fixture.confirm("Continue anyway").await;
    browser.sees("www.shop.example").await;
}

async fn certificate_is_requested_and_deleted_in_french(fixture: &Fixture, axe: &str) {
    let browser = &fixture.browser;
    browser.click("alice · Account and settings").await;
    browser.click("Français").await;
    browser.is_dark_phone(true).await;
    fixture.go("/t/acme/w/w/certificates").await;
    browser.sees("son répartiteur de charge n’a pas d’IP publique").await;
    // A certificate authority's refusal can end in such a link.
    let has_wrapped = "const text = document.querySelector('.notice p');
        text.append(' https://ca.example/unpause?jwt=' + 'x'.repeat(3000));
        return text.scrollWidth < innerWidth";
    assert_eq!(browser.run(has_wrapped, json!([])).await, Ok(json!(true)));
    check_open_page(browser, axe, "the certificates", true).await;
    browser.click("Demander un certificat").await;
    browser.fill("Nom", "blog").await;
    browser.fill("Domaines", "*.blog.example").await;
    browser.click("Créer").await;
    browser.sees("ne peut pas être validé par HTTP").await;
    browser.fill("Domaines", "blog.example").await;
    browser.click("Créer").await;
    browser.sees("Ce cloud n’a pas d’autorité de certification").await;
    fixture.confirm("Continuer quand même").await;
    browser.sees("Le certificat blog n’est commandé").await;
    browser.click("Supprimer").await;
    fixture.confirm("Supprimer").await;
    fixture.wait_until_deleted(&in_workspace(Kind::Certificate, "blog")).await;
}
