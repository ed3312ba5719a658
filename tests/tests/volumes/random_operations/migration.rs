//! The second host of the random operations, and the migrations among them.

use rempart_tests::{Agent, Daemon, Hypervisor, SeededRng, until};

use crate::volumes::*;

/// The host that the lab's own fields do not refer to at the moment.
pub(in crate::volumes) struct OtherHost {
    pub(in crate::volumes) agent: Agent,
    daemon: Option<Daemon>,
    hypervisor: Hypervisor,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(in crate::volumes) enum MigrationKind {
    Live,
    Cold,
    Cancelled,
}

impl OtherHost {
    /// Adds the host `h2` in the lab's directory, so it must be dropped before the lab.
    pub(in crate::volumes) fn start(lab: &Lab, environment: &[(&'static str, &str)]) -> OtherHost {
        let dir = lab.agent.data_dir.parent().expect("the lab's directory");
        let hypervisor = Hypervisor::start(&dir.join("hv2")).expect("a hypervisor");
        let mut agent = Agent::new(dir, "h2", &lab.cluster.layout, &hypervisor.uri()).expect("an agent");
        agent.environment = environment.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        OtherHost { daemon: Some(agent.start().expect("it starts")), agent, hypervisor }
    }

    fn swap(&mut self, lab: &mut Lab) {
        std::mem::swap(&mut self.agent, &mut lab.agent);
        std::mem::swap(&mut self.daemon, &mut lab.daemon);
        std::mem::swap(&mut self.hypervisor, &mut lab.hypervisor);
    }

    /// Makes the host of the instance `name` the lab's host.
    pub(in crate::volumes) async fn follow(&mut self, lab: &mut Lab, name: &str) {
        let host = lab.operator.explain(&instance(name)).await.expect("it exists").host;
        if host.expect("it is placed") != lab.agent.host {
            self.swap(lab);
        }
    }

    /// Cuts the power of the lab's host, and recovers `web` on this one.
    pub(in crate::volumes) async fn fail_over(&mut self, lab: &mut Lab) {
        let dead = Urn::global(Kind::Host, &lab.agent.host);
        lab.cut_host_power();
        wait_for(lab, &dead, |status| status["failover"].is_object()).await;
        for action in ["fence", "recover"] {
            lab.operator.act(&dead, action).await.expect("accepted");
        }
        self.swap(lab);
        booted(lab, "web", 1).await;
    }

    /// Migrates `web` while a daemon of either host may restart, and again if that makes it fail. Follows the instance, and returns
    /// how often its guest has booted meanwhile.
    pub(in crate::volumes) async fn migrate(
        &mut self,
        lab: &mut Lab,
        kind: MigrationKind,
        rng: &mut SeededRng,
    ) -> usize {
        let uid = booted(lab, "web", 1).await;
        let mut new_boots = 0;
        for is_first in [true, false] {
            let (source, boots) = (lab.agent.host.clone(), lab.boot_count(&uid));
            let qemu = lab.hypervisor.qemu(&uid).pid();
            let migration = request(lab, &uid, kind).await;
            let has_fault = is_first && self.interfere(lab, &migration, &uid, kind, rng).await;
            let status = wait_for(lab, &migration, |status| status["phase"] == "finished").await;
            eprintln!("  {} {}", status["outcome"], status["failure"]);
            let has_failed = has_fault && status["outcome"] == "failed";
            let expected = if kind == MigrationKind::Cancelled { "cancelled" } else { "succeeded" };
            assert!(has_failed || status["outcome"] == expected, "{status}");

            self.follow(lab, "web").await;
            assert_eq!(lab.agent.host != source, status["outcome"] == "succeeded", "{status}");
            let is_on = |status: &Value| status["powerState"] == "on" && status["state"] == "active";
            lab.wait_for_status(&instance("web"), "to be on", is_on).await;
            assert!(self.hypervisor.qemu(&uid).pid().is_none(), "both hosts have the guest");
            // A cold migration can fail before or after the shutdown.
            if kind == MigrationKind::Cold && lab.hypervisor.qemu(&uid).pid() != qemu {
                booted(lab, "web", boots + 1).await;
                new_boots += 1;
            }
            if !has_failed || kind == MigrationKind::Cancelled {
                break;
            }
        }
        new_boots
    }

    /// Waits for a random stage of a migration, cancels it if that is its kind, and returns whether a daemon was then restarted.
    async fn interfere(
        &mut self,
        lab: &mut Lab,
        migration: &Urn,
        uid: &str,
        kind: MigrationKind,
        rng: &mut SeededRng,
    ) -> bool {
        // A quick transfer may be over before a poll sees it.
        let has_begun = |status: &Value| status["phase"] == "transferring" || !status["outcome"].is_null();
        if !rng.one_in(3) {
            wait_for(lab, migration, has_begun).await;
        }
        if kind == MigrationKind::Cancelled {
            if rng.one_in(2) {
                let incoming = self.hypervisor.qemu(uid);
                until("the target's QEMU", WAIT_TIMEOUT, || incoming.pid().is_some()).await;
            }
            lab.operator.act(migration, "cancel").await.expect("accepted");
        }
        if rng.one_in(2) {
            self.swap(lab);
        }
        super::restart_a_daemon(lab, rng)
    }
}

async fn request(lab: &Lab, uid: &str, kind: MigrationKind) -> Urn {
    let mut spec = json!({ "resource": uid, "cold": kind == MigrationKind::Cold });
    if kind == MigrationKind::Cancelled {
        // Too slow to end before its cancellation.
        spec["bandwidthMiB"] = json!(4);
    }
    let urn = Urn::global(Kind::Migration, &rempart_api::migration::name_for("web", uuid::Uuid::now_v7()));
    // A host that has just restarted is refused until it has reported.
    until_some("the migration to be accepted", WAIT_TIMEOUT, || async {
        lab.operator.put(&urn, &json!({ "spec": spec })).await.map_err(|error| error.to_string())
    })
    .await;
    urn
}

async fn wait_for(lab: &Lab, urn: &Urn, condition: impl Fn(&Value) -> bool) -> Value {
    until_some(&urn.to_string(), 2 * WAIT_TIMEOUT, || async {
        let view = lab.operator.get(urn).await.map_err(|error| error.to_string())?;
        let status = view.status.unwrap_or_default();
        if condition(&status) { Ok(status) } else { Err(status.to_string()) }
    })
    .await
}
