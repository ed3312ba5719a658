//! Backs up and restores the control plane of a fixture, while its guests run.

use rempart_tests::{WAIT_TIMEOUT, until_some};

use super::fixture::Fixture;
use crate::restore::{Operator, client};

impl Fixture {
    /// Backs up controller 1, and returns the keys and the backup.
    pub(crate) fn back_up_control_plane(&self) -> Operator {
        let (keys, layout) = (Operator::new(), &self.cluster.layout);
        assert!(keys.back_up(layout, 1, "backup.age").status.success());
        std::fs::copy(layout.cluster_dir().join("root.key"), keys.file("root.key")).expect("the root key");
        keys
    }

    /// Replaces controller 1 with a restored controller 2, and waits until that accepts writes.
    pub(crate) async fn restore_control_plane(&mut self, keys: &Operator) {
        let cluster = &mut self.cluster;
        cluster.kill(1);
        cluster.layout.ports.push(cluster.layout.ports[0]);
        let restored = keys.restore(&cluster.layout, 2, &[]);
        assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
        cluster.layout.bootstrap_with(2);
        cluster.start_controller(2).expect("it starts");
        cluster.ready(2).await.expect("it serves");
        self.operator = client(cluster, 2, "operator").await;
        self.alice = client(&self.cluster, 2, "alice").await;
        until_some("the cluster to open", WAIT_TIMEOUT, || async {
            let restored = self.operator.replicas().await.map_err(|error| error.to_string())?.restored;
            restored.as_ref().and_then(|restored| restored.opened_at).ok_or(format!("{restored:?}"))
        })
        .await;
    }
}
