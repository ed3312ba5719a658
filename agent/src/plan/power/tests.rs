use super::*;

const OFF: Power = Power { on: false, generation: 1, restart: false };
const ON: Power = Power { on: true, generation: 1, restart: false };
const RESTART: Power = Power { on: true, generation: 2, restart: true };

struct PowerScenario {
    desired: Power,
    record: Option<PowerRecord>,
    running: bool,
    paused: bool,
    off_cause: Option<OffCause>,
    pressed_s: Option<(u64, u64)>,
}

fn done(generation: u64, step: PowerStep, boot_id: &str) -> Option<PowerRecord> {
    let settled_generation = if step == PowerStep::Settled { generation } else { generation - 1 };
    let boot_id = boot_id.to_owned();
    Some(PowerRecord { incarnation: 1, generation, boot_id, step, settled_generation, ended: None })
}

/// Expects these moves; for those that write, the step written.
fn check(situation: PowerScenario, expected: &str) {
    let generation = situation.desired.generation;
    let input = PowerInput {
        desired: situation.desired,
        incarnation: 1,
        record: situation.record.as_ref(),
        running: situation.running,
        paused: situation.paused,
        windows: false,
        off_cause: situation.off_cause,
        boot_id: "now",
        pressed: situation.pressed_s.map(|(first, last)| {
            let (ago, last_ago) = (Duration::from_secs(first), Duration::from_secs(last));
            ButtonPress { generation, ago, last_ago }
        }),
    };
    let planned = plan(input);
    let word = |power_move: &PowerMove| match power_move {
        PowerMove::Record(record) => format!("{:?}", record.step),
        PowerMove::Start => "start".into(),
        PowerMove::Resume => "resume".into(),
        PowerMove::PressButton(_) => "press".into(),
        PowerMove::PowerOff => "off".into(),
    };
    let mut words: Vec<String> = planned.moves.iter().map(word).collect();
    words.extend(planned.wake_after.map(|wait| format!("{}s", wait.as_secs())));
    assert_eq!(words.join(" "), expected);
}

fn situation(desired: Power, record: Option<PowerRecord>, running: bool) -> PowerScenario {
    PowerScenario { desired, record, running, paused: false, off_cause: None, pressed_s: None }
}

fn paused(situation: PowerScenario) -> PowerScenario {
    PowerScenario { paused: true, ..situation }
}

#[test]
fn new_generation_is_recorded_before_execution() {
    check(situation(ON, None, false), "Starting start Started resume Settled");
    check(situation(OFF, None, true), "Stopping press");
    check(situation(OFF, None, false), "Settled");
    check(situation(RESTART, done(1, PowerStep::Settled, "now"), true), "Stopping press");
    check(
        situation(RESTART, done(1, PowerStep::Settled, "now"), false),
        "Starting start Started resume Settled",
    );
}

#[test]
fn running_guest_is_not_restarted_when_uncertain() {
    check(situation(RESTART, None, true), "Settled");
    let mut restored = done(7, PowerStep::Settled, "now");
    restored.as_mut().unwrap().incarnation = 0;
    check(situation(RESTART, restored, true), "Settled");
}

#[test]
fn completed_generation_is_never_repeated() {
    check(situation(ON, done(1, PowerStep::Settled, "now"), false), "");
    check(situation(ON, done(1, PowerStep::Settled, "now"), true), "");
    check(situation(OFF, done(1, PowerStep::Settled, "now"), true), "");
    check(situation(ON, done(2, PowerStep::Settled, "now"), false), "");
}

#[test]
fn host_reboot_restarts_guests_that_should_run() {
    // A guest that had stopped by itself stays off.
    let quit = done(1, PowerStep::Settled, "before");
    let quit = quit.map(|record| PowerRecord { ended: Some(SelfStopCause::ByGuest), ..record });
    check(situation(ON, quit, false), "");
    check(
        situation(ON, done(1, PowerStep::Settled, "before"), false),
        "Starting start Started resume Settled",
    );
    check(
        situation(ON, done(1, PowerStep::Starting, "before"), false),
        "Starting start Started resume Settled",
    );
    check(situation(ON, done(1, PowerStep::Settled, "before"), true), "Settled");
    check(situation(OFF, done(1, PowerStep::Settled, "before"), false), "");
    check(situation(RESTART, done(2, PowerStep::Stopping, "before"), true), "Settled");
}

#[test]
fn guest_stopped_by_host_shutdown_restarts_if_the_host_stays_up() {
    let shut_down = |record, over| PowerScenario {
        off_cause: Some(OffCause::HostShutdown { over }),
        ..situation(ON, record, false)
    };
    // The pending start is recorded at once, because `libvirt-guests` forgets which guests it shut down.
    check(shut_down(done(1, PowerStep::Settled, "now"), false), "Starting 5s");
    check(shut_down(done(1, PowerStep::Started, "now"), false), "Starting 5s");
    check(shut_down(done(1, PowerStep::Starting, "now"), false), "5s");
    check(shut_down(done(1, PowerStep::Starting, "now"), true), "start Started resume Settled");
    check(shut_down(done(1, PowerStep::Settled, "now"), true), "Starting start Started resume Settled");
    // A tenant's start does not overtake the host's shutdown; a stop has nothing left to do.
    check(shut_down(None, false), "Starting 5s");
    let stopped = situation(OFF, done(1, PowerStep::Settled, "now"), false);
    check(PowerScenario { off_cause: Some(OffCause::HostShutdown { over: true }), ..stopped }, "");
}

#[test]
fn interrupted_power_step_resumes_after_a_crash() {
    check(situation(ON, done(1, PowerStep::Starting, "now"), false), "start Started resume Settled");
    check(paused(situation(ON, done(1, PowerStep::Starting, "now"), true)), "Started resume Settled");
    check(paused(situation(ON, done(1, PowerStep::Started, "now"), true)), "resume Settled");
    check(situation(ON, done(1, PowerStep::Started, "now"), true), "Settled");
    check(paused(situation(ON, done(1, PowerStep::Settled, "now"), true)), "");
    check(situation(ON, done(1, PowerStep::Started, "now"), false), "Settled");
    check(situation(OFF, done(1, PowerStep::Stopping, "now"), true), "press");
    check(situation(OFF, done(1, PowerStep::Stopping, "now"), false), "Settled");
    check(
        situation(RESTART, done(2, PowerStep::Stopping, "now"), false),
        "Starting start Started resume Settled",
    );
}

#[test]
fn unresponsive_guest_is_powered_off_after_the_grace_period() {
    let stopping = |first, last| PowerScenario {
        pressed_s: Some((first, last)),
        ..situation(OFF, done(1, PowerStep::Stopping, "now"), true)
    };
    check(stopping(0, 0), "3s");
    check(stopping(3, 3), "press");
    check(stopping(29, 0), "1s");
    check(stopping(30, 1), "off");
    check(stopping(3000, 3000), "off");
}

#[test]
fn start_does_not_overtake_a_stop() {
    let again = Power { generation: 2, ..ON };
    check(situation(again, done(1, PowerStep::Stopping, "now"), true), "Stopping press");
    check(
        situation(again, done(1, PowerStep::Stopping, "now"), false),
        "Starting start Started resume Settled",
    );
}

#[test]
fn windows_is_powered_off_only_after_five_minutes() {
    let record = done(2, PowerStep::Stopping, "now");
    for (seconds, expected) in [(299, vec![]), (300, vec![PowerMove::PowerOff])] {
        let input = PowerInput {
            desired: Power { on: false, generation: 2, restart: false },
            incarnation: 1,
            record: record.as_ref(),
            running: true,
            paused: false,
            windows: true,
            off_cause: None,
            boot_id: "now",
            pressed: Some(ButtonPress {
                generation: 2,
                ago: Duration::from_secs(seconds),
                last_ago: Duration::ZERO,
            }),
        };
        assert_eq!(plan(input).moves, expected);
    }
}
