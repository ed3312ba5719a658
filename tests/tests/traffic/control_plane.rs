//! Backs up and restores the control plane of a fixture, while its guests run.

use super::fixture::Fixture;
use crate::restore::Operator;

impl Fixture {
    /// Backs up controller 1, and returns the keys and the backup.
    pub(crate) fn back_up_control_plane(&self) -> Operator {
        Operator::with_backup(&self.cluster.layout, 1)
    }

    /// Replaces controller 1 with a restored controller 2, and waits until that accepts writes.
    pub(crate) async fn restore_control_plane(&mut self, keys: &Operator) {
        (self.operator, self.alice) = keys.replace_controllers(&mut self.cluster).await;
    }
}
