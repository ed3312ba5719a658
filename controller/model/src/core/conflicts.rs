//! Decides what happens when an operation meets an activity of the same resource.
//!
//! ```text
//!   Operation (the request) ──────────────────┐
//!                                             ├── table.rs ──> allow, wait, supersede or refuse ── wording.rs
//!   Activity (activity.rs, from the state) ───┘
//! ```
//!
//! An activity is unfinished work that an earlier request began. Conditions are deliberately absent: each operation checks for
//! itself whether its guest runs, its resource is protected, locked or deleted, and its host is up and has capacity.

/// Declares an enumeration together with the list of its variants and their titles, so that neither can miss one.
macro_rules! listed {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident => $title:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(missing_docs)] // The titles describe the variants.
        pub enum $name {
            $($(#[$variant_doc])* $variant,)+
        }

        impl $name {
            /// All variants in order, each with its title in the manual.
            pub const ALL: &[(Self, &str)] = &[$((Self::$variant, $title),)+];
        }
    };
}

mod activity;
#[cfg(feature = "planted")]
pub mod coverage;
mod table;
#[cfg(test)]
mod tests;
mod wording;

use super::object::Object;
use super::refusal::Refusal;
use super::state::State;
pub use activity::Activity;
use activity::SearchScope;
pub use table::decide;

listed! {
    /// A request that can conflict with unfinished work.
    Operation {
        Start => "Start or restart an instance",
        Stop => "Stop an instance",
        Resize => "Resize an instance",
        Rebuild => "Rebuild an instance",
        ChangeBootVolume => "Change the boot volume",
        RestoreInPlace => "Restore a backup in place",
        Reinitialize => "Reinitialize an instance",
        ChangeDataVolumes => "Change the data volumes of an instance",
        UpgradeHardware => "Upgrade the hardware, or change its profile or watchdog",
        ChangeNics => "Attach or detach a NIC",
        ChangeCd => "Attach or eject a CD",
        Rescue => "Enter or leave rescue mode",
        AddRoutedAddress => "Add a routed public address",
        DeleteInstance => "Delete an instance",
        AttachVolume => "Give a volume to another instance",
        GrowBootVolume => "Grow a boot volume",
        GrowDataVolume => "Grow another volume",
        EncryptVolume => "Encrypt a volume",
        DeleteVolume => "Delete a volume",
        TakeSnapshot => "Take a snapshot, or back up",
        RestoreSnapshot => "Restore a snapshot",
        CopySnapshot => "Copy a snapshot to a new volume",
        DeleteSnapshot => "Delete a snapshot",
        DeleteBackup => "Delete a backup",
        CreateImage => "Create an image from a volume",
        MigrateLive => "Migrate an instance live",
        MigrateCold => "Migrate an instance cold",
        MigrateVolume => "Migrate a volume",
        FailOver => "Fail over from a fenced host",
        UndoRecovery => "Undo a recovery",
    }
}

/// The effect of an activity on an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// The activity is not in the way. The operation's other rules still apply.
    Allow,
    /// The operation is accepted, and takes effect when the activity has ended. Migrations and failovers consult this decision.
    /// Other operations wait because of the order in which an agent works, so for them it only supplies the explanation.
    Wait,
    /// The operation is accepted, and ends the activity. This decision aborts a migration; the operation itself must undo any other
    /// activity.
    Supersede,
    /// The operation is refused.
    Refuse,
}

/// An activity that an operation has met.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Conflict<'a> {
    pub(crate) operation: Operation,
    pub(crate) activity: Activity,
    /// The busy resource: the subject of the operation, or one of its volumes.
    pub(crate) busy: &'a Object,
    /// The resource for which the work is done, such as a migration, a snapshot or an instance.
    pub(crate) cause: &'a Object,
}

impl State {
    /// Returns the activities of `subject` for which the table gives `decision`, in the order of [`Activity::ALL`].
    pub(crate) fn conflicts<'a>(
        &'a self,
        operation: Operation,
        subject: &'a Object,
        decision: Decision,
    ) -> impl Iterator<Item = Conflict<'a>> {
        self.conflicts_in(SearchScope::WithVolumes, operation, subject, decision)
    }

    /// Like [`State::conflicts`], without the work on an instance's volumes, for callers that examine each volume themselves.
    pub(crate) fn own_conflicts<'a>(
        &'a self,
        operation: Operation,
        subject: &'a Object,
        decision: Decision,
    ) -> impl Iterator<Item = Conflict<'a>> {
        self.conflicts_in(SearchScope::SubjectOnly, operation, subject, decision)
    }

    fn conflicts_in<'a>(
        &'a self,
        scope: SearchScope,
        operation: Operation,
        subject: &'a Object,
        decision: Decision,
    ) -> impl Iterator<Item = Conflict<'a>> {
        #[cfg(feature = "planted")]
        coverage::note(self, operation, subject);
        // The table is consulted first, because some activities are found only by scanning a workspace.
        let relevant = Activity::ALL
            .iter()
            .filter(move |(activity, _)| decide(operation, *activity, self.core.version) == decision);
        relevant.flat_map(move |&(activity, _)| {
            activity.occurrences_in(scope, self, subject).into_iter().map(move |(busy, cause)| Conflict {
                operation,
                activity,
                busy,
                cause,
            })
        })
    }

    /// Refuses `operation` if an activity of `subject` rules it out.
    pub(crate) fn check_conflicts(&self, operation: Operation, subject: &Object) -> Result<(), Refusal> {
        self.conflicts(operation, subject, Decision::Refuse)
            .next()
            .map_or(Ok(()), |conflict| Err(conflict.refusal(self)))
    }
}
