use super::*;

fn serving(number: u128, revision: u64) -> Instance {
    let mut instance = crate::plan::tests::instance();
    (instance.uid, instance.power.on) = (Uuid::from_u128(number), true);
    Instance { service: Some(Service { revision, configuration: "{}".into() }), ..instance }
}

fn answer(state: &str) -> Result<Option<String>, HypervisorError> {
    Ok(Some(json!({"return": {"state": state, "message": "é".repeat(9000)}}).to_string()))
}

fn silence() -> Result<Option<String>, HypervisorError> {
    Err(HypervisorError::Refused { action: "call", uuid: Uuid::nil(), cause: "no answer".into() })
}

/// Makes the call that is due, and returns what is then reported.
fn call(
    monitor: &mut ServiceMonitor,
    instance: &Instance,
    now: Instant,
    response: Result<Option<String>, HypervisorError>,
) -> Option<(u64, ServiceState)> {
    let (run, service) = monitor.next_due(&[instance], now).unwrap();
    monitor.record(run, service, response, now);
    monitor.states.all().get(&run).map(|observed| (observed.revision, observed.state()))
}

#[test]
fn a_revision_is_reported_only_once_the_guest_has_answered_to_it() {
    let (mut monitor, now) = (ServiceMonitor::default(), Instant::now());
    let ready = |revision| Some((revision, ServiceState::Ready));
    assert_eq!(call(&mut monitor, &serving(1, 1), now, answer("ready")), ready(1));
    assert!(monitor.states.all().values().all(|observed| observed.message.chars().count() == 512));
    assert_eq!(call(&mut monitor, &serving(1, 2), now, silence()), ready(1));
    assert_eq!(call(&mut monitor, &serving(1, 2), now + CHECK_INTERVAL, answer("nonsense")), ready(1));
    assert_eq!(call(&mut monitor, &serving(1, 2), now + 2 * CHECK_INTERVAL, answer("ready")), ready(2));
}

#[test]
fn a_silent_guest_gets_time_to_boot_but_less_after_it_has_answered() {
    let (mut monitor, start, mut instance) = (ServiceMonitor::default(), Instant::now(), serving(1, 1));
    let unresponsive = Some((0, ServiceState::Unresponsive));
    assert_eq!(call(&mut monitor, &instance, start, silence()), None);
    assert_eq!(call(&mut monitor, &instance, start + SILENCE_TIMEOUT, silence()), None);
    assert_eq!(call(&mut monitor, &instance, start + BOOT_TIMEOUT, silence()), unresponsive);
    let later = start + 2 * BOOT_TIMEOUT;
    assert_eq!(call(&mut monitor, &instance, later, answer("failed")), Some((1, ServiceState::Failed)));
    assert_eq!(call(&mut monitor, &instance, later + SILENCE_TIMEOUT, silence()), unresponsive);
    instance.power.generation += 1;
    assert_eq!(call(&mut monitor, &instance, later + SILENCE_TIMEOUT, silence()), None);
}

#[test]
fn a_new_configuration_is_sent_before_overdue_checks() {
    let (mut monitor, now) = (ServiceMonitor::default(), Instant::now());
    let (first, second, changed) = (serving(1, 1), serving(2, 1), serving(2, 2));
    while let Some((run, service)) = monitor.next_due(&[&first, &second], now) {
        monitor.record(run, service, silence(), now);
    }
    assert_eq!(monitor.next_due(&[&first, &changed], now + BOOT_TIMEOUT).unwrap().0.uid, changed.uid);
}

#[test]
fn token_counts_are_bounded_and_cause_no_report() {
    let (mut monitor, now, instance) = (ServiceMonitor::default(), Instant::now(), serving(1, 1));
    call(&mut monitor, &instance, now, Ok(Some(json!({"return": {"state": "ready"}}).to_string())));
    let tokens = BTreeMap::from_iter((1..300).map(|length| ("k".repeat(length), [2, 3])));
    let response = json!({"return": {"state": "ready", "tokens": tokens}}).to_string();
    assert!(!monitor.record(
        GuestRun::of(&instance),
        instance.service.as_ref().unwrap(),
        Ok(Some(response)),
        now
    ));
    let counts = monitor.states.tokens(&instance);
    assert_eq!((counts.len(), counts[0].1), (MAX_KEYS, TokenCount { prompt: 2, completion: 3 }));
}
