//! Faults that the emulator of the end-to-end tests cannot produce, from a server with scripted responses.

use std::sync::{Arc, Mutex};

use super::*;

/// The bodies of the requests that a server has received; empty for a GET.
type Requests = Arc<Mutex<Vec<String>>>;

async fn scripted(responses: &[(u16, Value)]) -> (Bmc, Requests) {
    let (requests, responses) = (Requests::default(), responses.to_vec());
    let received = requests.clone();
    let respond = move |body: String| {
        let mut received = received.lock().unwrap();
        let (status, response) = &responses[received.len()];
        received.push(body);
        std::future::ready((StatusCode::from_u16(*status).unwrap(), response.to_string()))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}{SYSTEMS_PATH}/1", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
    (Bmc::new(&HostSpec { bmc_url: Some(url), ..HostSpec::default() }, None).unwrap(), requests)
}

fn system(power: &str) -> (u16, Value) {
    (200, json!({ "PowerState": power, "Actions": { "#ComputerSystem.Reset": { "target": "/reset" } } }))
}

fn status(code: u16) -> (u16, Value) {
    (code, Value::Null)
}

#[tokio::test]
async fn check_finds_a_user_who_may_not_control_power() {
    let denied = || Err(BmcError::PermissionDenied);
    for (response, expected) in [
        (status(204), Ok(())),
        (status(409), Ok(())),
        (status(401), denied()),
        (status(403), denied()),
        ((400, json!({ "error": { "code": "Base.1.4.InsufficientPrivilege" } })), denied()),
        (status(405), Err(BmcError::NoPowerControl)),
    ] {
        let (bmc, requests) = scripted(&[system("On"), response]).await;
        assert_eq!(bmc.check().await, expected);
        assert_eq!(*requests.lock().unwrap(), ["", r#"{"ResetType":"On"}"#]);
    }
}

#[tokio::test]
async fn check_ends_at_the_first_lasting_obstacle() {
    let mut graceful = system("On");
    graceful.1["Actions"]["#ComputerSystem.Reset"]["ResetType@Redfish.AllowableValues"] =
        json!(["On", "GracefulShutdown"]);
    let mut silent = system("On");
    silent.1["PowerState"].take();
    for (response, expected) in [
        (status(401), BmcError::LoginRefused),
        (system("Off"), BmcError::ServerIsOff),
        (graceful, BmcError::NoPowerControl),
        (silent, BmcError::NoPowerState),
    ] {
        let (bmc, requests) = scripted(&[response]).await;
        assert_eq!(bmc.check().await, Err(expected));
        assert_eq!(requests.lock().unwrap().len(), 1);
    }
}

#[tokio::test]
async fn power_off_outlasts_a_transient_error_at_each_request() {
    let responses = [
        status(503),
        system("On"),
        status(500),
        status(204),
        status(503),
        system("PoweringOff"),
        system("Off"),
    ];
    let (bmc, requests) = scripted(&responses).await;
    assert_eq!(bmc.power_off().await, Ok(()));
    assert_eq!(requests.lock().unwrap().len(), responses.len());
}

#[tokio::test]
async fn power_off_sends_no_order_once_the_host_is_back() {
    let (bmc, requests) = scripted(&[system("On")]).await;
    let is_back = || !requests.lock().unwrap().is_empty();
    assert_eq!(super::super::unless(is_back, bmc.power_off()).await, None);
    assert_eq!(*requests.lock().unwrap(), [""]);
}

#[test]
fn uuids_match_in_each_byte_order_or_if_unset() {
    let own = Uuid::from_u128(0x0011_2233_4455_6677_8899_aabb_ccdd_eeff);
    let same = [
        0x0011_2233_4455_6677_8899_aabb_ccdd_eeff,
        0x3322_1100_5544_7766_8899_aabb_ccdd_eeff,
        0xffee_ddcc_bbaa_9988_7766_5544_3322_1100,
        0,
        u128::MAX,
    ];
    assert!(same.iter().all(|reported| may_be_same_server(own, Uuid::from_u128(*reported))));
    assert!(!may_be_same_server(own, Uuid::from_u128(0x0011_2233_4455_6677_8899_aabb_ccdd_ffee)));
}

#[tokio::test]
async fn repeated_check_does_not_turn_a_server_on() {
    let (bmc, requests) = scripted(&[system("On"), status(500), system("Off")]).await;
    assert_eq!(bmc.check().await, Err(BmcError::ServerIsOff));
    assert_eq!(requests.lock().unwrap().len(), 3);
}
