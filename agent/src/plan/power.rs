//! The power state machine of a guest.
//!
//! ```text
//!            new generation, on, off now        QEMU is there, paused            resume
//!          +------------------------> STARTING ---------------------> STARTED ---------+
//!          |                             ^                                             v
//!  (none or older)                       | off, should be on                        SETTLED   the guest's own doing
//!          |                             |                                             ^
//!          +------------------------> STOPPING ----------------------------------------+
//!            new generation, runs and    |   off, should be off
//!            should be off or restart    +-- button, again and again, then after the grace power off
//!
//!  STARTED, SETTLED --- another boot of the host, or the host's own service shut it down; should be on ---> STARTING
//! ```
//!
//! Each state is written to the ledger before it is acted upon. A guest executes nothing before STARTED is written, so a guest that
//! shut itself down while the agent was down can be distinguished from one that never ran.
//!
//! Invariants:
//!
//! - A settled generation is never executed again within the same host boot, except for a guest that the host shut down.
//! - A guest that stopped by itself is restarted only by a new generation or a new boot of the host.
//! - A start never overtakes a stop in progress (the guest would go down afterwards, apparently by itself) or a shutdown of the
//!   host.

use super::ButtonPress;
use crate::desired::Power;
use crate::ledger::power::{PowerRecord, PowerStep, SelfStopCause};
use crate::vm::OffCause;
use std::time::Duration;

#[cfg(test)]
mod tests;

/// Grace period between the first press of the power button and a forced power-off.
pub const STOP_GRACE: Duration = Duration::from_secs(30);
/// The same for Windows, which installs updates during a shutdown.
const WINDOWS_STOP_GRACE: Duration = Duration::from_secs(300);
/// Interval between presses of the power button: a guest that is still booting misses the first one.
const PRESS_INTERVAL: Duration = Duration::from_secs(3);

/// Interval between checks whether a host that is shutting down its guests stays up after all.
const HOST_SHUTDOWN_WAIT: Duration = Duration::from_secs(5);

/// Inputs of the power decision.
#[derive(Debug, Clone, Copy)]
pub struct PowerInput<'a> {
    /// The desired power state.
    pub desired: Power,
    /// Incarnation of the cluster that made the request.
    pub incarnation: u64,
    /// The progress recorded so far.
    pub record: Option<&'a PowerRecord>,
    /// Whether the guest runs.
    pub running: bool,
    /// Whether QEMU is running with the guest paused.
    pub paused: bool,
    /// Whether the guest was started with a profile for Windows.
    pub windows: bool,
    /// The cause, if the guest is off.
    pub off_cause: Option<OffCause>,
    /// The host's current boot id.
    pub boot_id: &'a str,
    /// The power button, if this process pressed it.
    pub pressed: Option<ButtonPress>,
}

/// The next moves of a guest's power.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct PowerPlan {
    /// Moves, in this order.
    pub moves: Vec<PowerMove>,
    /// Delay until the next decision, such as the end of the grace period.
    pub wake_after: Option<Duration>,
}

/// One move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PowerMove {
    /// Writes to the ledger.
    Record(PowerRecord),
    /// Launches the guest's QEMU, paused.
    Start,
    /// Resumes the paused guest.
    Resume,
    /// Presses the power button for this generation.
    PressButton(u64),
    /// Turns the guest off.
    PowerOff,
}

/// Returns the next power moves.
pub fn plan(input: PowerInput<'_>) -> PowerPlan {
    let offered = (input.incarnation, input.desired.generation);
    match input.record {
        Some(record) if (record.incarnation, record.generation) == offered => resume(input, record),
        // The ledger refuses older states, so never execute one, however it got here.
        Some(record) if (record.incarnation, record.generation) > offered => PowerPlan::default(),
        older => begin_generation(input, older),
    }
}

/// Plans a generation that has not been begun.
fn begin_generation(input: PowerInput<'_>, older: Option<&PowerRecord>) -> PowerPlan {
    if !input.running {
        return if input.desired.on { start(input) } else { complete(input, None) };
    }
    let stop_is_under_way =
        older.is_some_and(|record| record.step == PowerStep::Stopping && record.boot_id == input.boot_id);
    // A restart counts only if its generation is newer than the recorded one: a restore from backup repeats old generations, and
    // without a record there is nothing to compare. When in doubt, leave a running guest running.
    let restart_is_new = older.is_some_and(|record| input.desired.generation > record.generation);
    if !input.desired.on || stop_is_under_way || input.desired.restart && restart_is_new {
        stop(input)
    } else if older.is_some_and(|record| record.step != PowerStep::Settled) {
        finish_start(input)
    } else {
        complete(input, None)
    }
}

/// Continues a generation that was begun, perhaps before a crash.
fn resume(input: PowerInput<'_>, record: &PowerRecord) -> PowerPlan {
    let same_boot = record.boot_id == input.boot_id;
    let by_host = matches!(input.off_cause, Some(OffCause::HostShutdown { .. })) && record.ended.is_none();
    match (record.step, input.running) {
        (PowerStep::Stopping, true) if same_boot || !input.desired.on => keep_stopping(input),
        // The host rebooted in between, so the guest has restarted as requested.
        (PowerStep::Stopping, true) => complete(input, None),
        (PowerStep::Starting | PowerStep::Started, true) => finish_start(input),
        (PowerStep::Stopping | PowerStep::Starting, false) if input.desired.on => start(input),
        (PowerStep::Stopping | PowerStep::Starting, _) => complete(input, None),
        (PowerStep::Started | PowerStep::Settled, false) if input.desired.on && by_host => start(input),
        (PowerStep::Started, false) if input.desired.on && !same_boot => start(input),
        (PowerStep::Started, false) => complete(input, SelfStopCause::from_cause(input.off_cause)),
        // A guest that stopped by itself before the host rebooted stays off: the controllers may not know of it yet.
        (PowerStep::Settled, false) if input.desired.on && !same_boot && record.ended.is_none() => {
            start(input)
        }
        (PowerStep::Settled, true) if input.desired.on && !same_boot => complete(input, None),
        (PowerStep::Settled, false) if input.desired.on && record.ended.is_none() => {
            match SelfStopCause::from_cause(input.off_cause) {
                // Persist the cause, because the hypervisor forgets it.
                Some(ended) => complete(input, Some(ended)),
                None => PowerPlan::default(),
            }
        }
        (PowerStep::Settled, _) => PowerPlan::default(),
    }
}

fn start(input: PowerInput<'_>) -> PowerPlan {
    let starting = record(input, PowerStep::Starting, None);
    let known = input.record == Some(&starting);
    let mut moves = if known { Vec::new() } else { vec![PowerMove::Record(starting)] };
    if input.off_cause == Some(OffCause::HostShutdown { over: false }) {
        return PowerPlan { moves, wake_after: Some(HOST_SHUTDOWN_WAIT) };
    }
    moves.push(PowerMove::Start);
    moves.extend(finish_start(input).moves);
    PowerPlan { moves, wake_after: None }
}

/// Completes the start of a guest whose QEMU is launched and may be paused.
fn finish_start(input: PowerInput<'_>) -> PowerPlan {
    let started = record(input, PowerStep::Started, None);
    let settled = record(input, PowerStep::Settled, None);
    let known = input.record == Some(&started);
    let mut moves = if known { Vec::new() } else { vec![PowerMove::Record(started)] };
    if input.paused || !input.running {
        moves.push(PowerMove::Resume);
    }
    moves.push(PowerMove::Record(settled));
    PowerPlan { moves, wake_after: None }
}

fn stop(input: PowerInput<'_>) -> PowerPlan {
    let stopping = record(input, PowerStep::Stopping, None);
    let moves = vec![PowerMove::Record(stopping), PowerMove::PressButton(input.desired.generation)];
    PowerPlan { moves, wake_after: None }
}

fn keep_stopping(input: PowerInput<'_>) -> PowerPlan {
    let pressed = input.pressed.filter(|pressed| pressed.generation == input.desired.generation);
    match pressed {
        None => PowerPlan { moves: vec![PowerMove::PressButton(input.desired.generation)], wake_after: None },
        Some(ButtonPress { ago, last_ago, .. }) => {
            let left = if input.windows { WINDOWS_STOP_GRACE } else { STOP_GRACE }.saturating_sub(ago);
            let pause = PRESS_INTERVAL.saturating_sub(last_ago);
            if left.is_zero() {
                PowerPlan { moves: vec![PowerMove::PowerOff], wake_after: None }
            } else if pause.is_zero() {
                let press = PowerMove::PressButton(input.desired.generation);
                PowerPlan { moves: vec![press], wake_after: None }
            } else {
                PowerPlan { moves: Vec::new(), wake_after: Some(left.min(pause)) }
            }
        }
    }
}

fn complete(input: PowerInput<'_>, ended: Option<SelfStopCause>) -> PowerPlan {
    let settled = record(input, PowerStep::Settled, ended);
    PowerPlan { moves: vec![PowerMove::Record(settled)], wake_after: None }
}

fn record(input: PowerInput<'_>, step: PowerStep, ended: Option<SelfStopCause>) -> PowerRecord {
    let generation = input.desired.generation;
    let settled_generation = match step {
        PowerStep::Settled => generation,
        _ => input.record.map_or(0, |record| record.settled_generation),
    };
    PowerRecord {
        incarnation: input.incarnation,
        generation,
        boot_id: input.boot_id.to_owned(),
        step,
        settled_generation,
        ended,
    }
}
