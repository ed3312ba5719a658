//! The operations of a scenario with failovers, and their mix with migrations, workflows and faults.

use proptest::prelude::*;
use proptest::sample::select;
use rempart_api::Kind;

use crate::migration::migration_operation;
use crate::operation::Operation;
use crate::workflow::{WorkflowOperation, workflow_operation};

/// An event of a scenario with failovers.
#[derive(Debug, Clone)]
pub(crate) enum FailoverOperation {
    /// A host loses the controllers. Its guests keep running unless it `is_off`.
    Fail { host: u8, is_off: bool },
    /// A host boots if it is off, and connects.
    Return { host: u8 },
    /// The leader takes the next steps of a host's failover, or only sends them if `is_deferred`.
    Lead { host: u8, is_deferred: bool },
    /// A deferred message arrives. It may arrive again later if it `is_doubled`.
    Deliver { pick: u8, is_doubled: bool },
    /// A leader with an outdated state proposes an arbitrary step.
    Stale { host: u8, pick: u8, choice: u8 },
    /// A host's report is delayed, for example until its instances have left.
    DeferReport { host: u8 },
    /// An operator confirms that a host is off, if that is true, and may request its recovery.
    Confirm { host: u8, recovers: bool },
    /// An operator requests a recovery without confirming anything.
    Recover { host: u8 },
    /// A host with local volumes dies and is recovered if `dies_first`. It connects, and an operator adopts its old files.
    Undo { host: u8, dies_first: bool },
    /// An operator has a host powered off through its BMC.
    PowerOff { host: u8 },
    /// The leader has checked a host's BMC, possibly with outdated settings.
    CheckBmc { host: u8, is_stale: bool },
    /// A tenant sets the failover priority of an instance.
    Prioritise { pick: u8, priority: &'static str },
    /// The leader and all hosts act once.
    Round,
}

pub(crate) fn failover_operation() -> impl Strategy<Value = Operation> {
    use FailoverOperation as F;
    let (host, pick, flag) = (|| 0..3u8, any::<u8>, any::<bool>);
    let priority = select(vec!["high", "normal", "low", "off", "never"]);
    let own = prop_oneof![
            22 => (host(), flag()).prop_map(|(host, is_off)| F::Fail { host, is_off }),
            16 => host().prop_map(|host| F::Return { host }),
            24 => (host(), flag()).prop_map(|(host, is_deferred)| F::Lead { host, is_deferred }),
            14 => (pick(), flag()).prop_map(|(pick, is_doubled)| F::Deliver { pick, is_doubled }),
            6 => (host(), pick(), pick()).prop_map(|(host, pick, choice)| F::Stale { host, pick, choice }),
            8 => host().prop_map(|host| F::DeferReport { host }),
            10 => (host(), flag()).prop_map(|(host, recovers)| F::Confirm { host, recovers }),
            2 => host().prop_map(|host| F::Recover { host }),
            6 => host().prop_map(|host| F::PowerOff { host }),
            3 => (host(), flag()).prop_map(|(host, is_stale)| F::CheckBmc { host, is_stale }),
            4 => (pick(), priority).prop_map(|(pick, priority)| F::Prioritise { pick, priority }),
    8 => (host(), flag()).prop_map(|(host, dies_first)| F::Undo { host, dies_first }),
            20 => Just(F::Round),
        ];
    // These are rare among the workflows, and each leaves work unfinished on a host that fails.
    let volume_work = prop_oneof![
        pick().prop_map(|pick| WorkflowOperation::Grow { pick }),
        (pick(), pick()).prop_map(|(pick, volume)| WorkflowOperation::AttachOrDetach { pick, volume }),
        (
            select(vec![Kind::Snapshot, Kind::Backup]),
            select(vec![Kind::Instance, Kind::BlockStorage]),
            pick()
        )
            .prop_map(|(kind, source, pick)| WorkflowOperation::Copy { kind, source, pick }),
    ];
    prop_oneof![
        55 => own.prop_map(Operation::Failover),
        35 => migration_operation(),
        20 => workflow_operation(),
        5 => volume_work.prop_map(Operation::Workflow),
    ]
}
