//! Mixes the driver's calls with operations on their nodes, in a seeded order, and checks the data inside the guests.
//!
//! Each call is made twice at once, and the driver is killed during some. Finally the workspace is exported, deleted and imported.

use std::collections::BTreeMap;
use std::time::Duration;

use rempart_api::{Kind, Urn};
use rempart_tests::{SeededRng, WAIT_TIMEOUT, instance, test_seed, until, until_some, volume};
use serde_json::json;

use super::disks::Disk;
use super::driver::{Driver, claim};
use super::{create_account, leave_anti_affinity_group};
use crate::migration::scenario::{host, rempart};
use crate::traffic::fixture::{Fixture, Guest};

const NODES: [&str; 2] = ["n1", "n2"];
/// Fewer than a node's hot-plug ports.
const MAX_VOLUMES: usize = 4;

#[derive(Debug, Clone, Copy)]
enum Step {
    Create,
    Move,
    Grow,
    /// Snapshots a volume, overwrites it, and creates another from the snapshot.
    Copy,
    Delete,
    /// Kills the driver during a detachment.
    Interrupt,
    /// Runs this command on a node with its volumes attached. The guest boots again.
    Reboot(&'static str),
    Migrate,
}

const DECK: [Step; 12] = [
    Step::Create,
    Step::Create,
    Step::Move,
    Step::Move,
    Step::Grow,
    Step::Copy,
    Step::Delete,
    Step::Interrupt,
    Step::Reboot("restart"),
    Step::Reboot("resize"),
    Step::Reboot("rebuild"),
    Step::Migrate,
];

/// The expected state of a volume.
struct Expected {
    disk: Disk,
    node: usize,
    word: String,
    size_gb: i64,
}

struct Model {
    driver: Driver,
    volumes: BTreeMap<String, Expected>,
    nodes: [Guest; 2],
    fixture: Fixture,
}

async fn start_driver(fixture: &Fixture) -> Driver {
    Driver::start(&fixture.cluster.layout.url(1), fixture.dir.path(), "w", "shop").await
}

impl Model {
    async fn attach(&self, id: &str, node: usize) -> Disk {
        let (first, second) =
            tokio::join!(self.driver.attach(id, NODES[node]), self.driver.attach(id, NODES[node]));
        let context = first.expect("attached");
        assert_eq!(second.expect("attached"), context);
        Disk::of(&context)
    }

    async fn detach(&self, id: &str) {
        let node = NODES[self.volumes[id].node];
        tokio::join!(self.driver.detach(id, node), self.driver.detach(id, node));
    }

    /// Creates a volume that must then begin with `word`.
    async fn create(&mut self, id: &str, snapshot: Option<&str>, node: usize, word: String) {
        let request = claim(id, "a", snapshot);
        let (first, second) = tokio::join!(self.driver.create(&request), self.driver.create(&request));
        let created = first.expect("a volume");
        assert_eq!(second.expect("a volume"), created);
        let disk = self.attach(id, node).await;
        self.volumes.insert(id.to_owned(), Expected { disk, node, word, size_gb: created.size_bytes >> 30 });
    }

    async fn delete(&mut self, id: &str) {
        self.detach(id).await;
        let (first, second) = tokio::join!(self.driver.delete(id), self.driver.delete(id));
        first.and(second).expect("deleted");
        self.volumes.remove(id);
    }

    fn expected(&mut self, id: &str) -> &mut Expected {
        self.volumes.get_mut(id).expect("it exists")
    }

    /// Runs a step on the volume `id` or its node. `new` is an unused name.
    async fn run(&mut self, step: Step, id: &str, new: &str, rng: &mut SeededRng) {
        let (node, any_node) = (self.volumes[id].node, rng.below(NODES.len()));
        match step {
            Step::Create => self.create(new, None, any_node, String::new()).await,
            Step::Move => {
                self.detach(id).await;
                self.attach(id, 1 - node).await;
                self.expected(id).node = 1 - node;
            }
            Step::Grow => {
                let size_gb = self.volumes[id].size_gb + 1;
                assert_eq!(
                    tokio::join!(self.driver.grow(id, size_gb), self.driver.grow(id, size_gb)),
                    (size_gb, size_gb)
                );
                self.expected(id).size_gb = size_gb;
            }
            Step::Copy => {
                let snapshot = format!("before-{new}");
                let (first, second) =
                    tokio::join!(self.driver.snapshot(&snapshot, id), self.driver.snapshot(&snapshot, id));
                assert_eq!(first.expect("a snapshot"), second.expect("a snapshot"));
                self.volumes[id].disk.write(&self.nodes[node], "newer").await;
                let word = std::mem::replace(&mut self.expected(id).word, "newer".to_owned());
                self.create(new, Some(&snapshot), any_node, word).await;
                self.driver.delete_snapshot(&snapshot).await.expect("deleted");
            }
            Step::Delete if self.volumes.len() > 1 => self.delete(id).await,
            Step::Delete => {}
            Step::Interrupt => {
                let delay = Duration::from_millis(rng.below(300) as u64);
                tokio::time::timeout(delay, self.driver.try_detach(id, NODES[node])).await.ok();
                self.driver.kill();
                self.driver = start_driver(&self.fixture).await;
                // The pod may have returned to the same node.
                self.detach(id).await;
                self.attach(id, any_node).await;
                self.expected(id).node = any_node;
            }
            Step::Reboot(verb) => self.reboot(node, verb).await,
            Step::Migrate => self.migrate(id, new).await,
        }
    }

    async fn reboot(&self, node: usize, verb: &str) {
        let (guest, name) = (&self.nodes[node], NODES[node]);
        let is_small = self.fixture.alice.get(&instance(name)).await.expect("it exists").spec["skuRef"]
            .to_string()
            .contains("d2xs");
        let options = match verb {
            "resize" => {
                if is_small {
                    "--sku larger --yes"
                } else {
                    "--sku d2xs --yes"
                }
            }
            "rebuild" => "--yes",
            _ => "",
        };
        let boots = guest.boots();
        rempart(&self.fixture, &format!("{verb} {name} {options} --timeout 120"));
        until("the node to boot", WAIT_TIMEOUT, || guest.boots() > boots).await;
    }

    /// Migrates the node of a volume, and meanwhile detaches that volume and attaches it again.
    async fn migrate(&mut self, id: &str, name: &str) {
        let node = self.volumes[id].node;
        let (guest, migration) = (&self.nodes[node], Urn::global(Kind::Migration, name));
        let target = 1 - guest.host;
        let request = json!({ "spec": { "resource": guest.uid, "host": host(target).name() } });
        let operator = &self.fixture.operator;
        until_some("the migration to be accepted", WAIT_TIMEOUT, || async {
            operator.put(&migration, &request).await.map_err(|error| error.to_string())
        })
        .await;
        self.detach(id).await;
        self.attach(id, node).await;
        let status = until_some("the migration to finish", WAIT_TIMEOUT, || async {
            let status = operator.get(&migration).await.expect("it exists").status.unwrap_or_default();
            if status["phase"] == "finished" { Ok(status) } else { Err(status.to_string()) }
        })
        .await;
        assert_eq!(status["outcome"], "succeeded", "{status}");
        self.nodes[node] = self.fixture.moved(guest, target);
    }

    /// Checks the list of volumes and their data, and then writes `word` to each.
    async fn check(&mut self, word: &str) {
        let attached = self.volumes.iter().map(|(id, volume)| format!("{id}:{}", NODES[volume.node]));
        let mut listed = self.driver.list().await;
        listed.retain(|entry| entry.starts_with('v'));
        assert_eq!(listed, Vec::from_iter(attached));
        for (id, volume) in &mut self.volumes {
            let guest = &self.nodes[volume.node];
            volume.disk.wait_for_size(guest, volume.size_gb).await;
            volume.disk.check(guest, &volume.word).await;
            volume.word = format!("{id}-{word}");
            volume.disk.write(guest, &volume.word).await;
        }
    }

    /// The imported cluster has the same persistent volumes and attachments, so it must find its volumes and still own them.
    async fn export_and_import(&mut self) {
        rempart(&self.fixture, "export saved -w w");
        for name in NODES {
            rempart(&self.fixture, &format!("remove {name} --yes --timeout 120"));
        }
        assert!(self.fixture.alice.list_all(&volume(""), None).await.expect("a list").is_empty());
        rempart(&self.fixture, "import saved -w w");
        for (guest, name) in self.nodes.iter_mut().zip(NODES) {
            rempart(&self.fixture, &format!("start {name} --timeout 120"));
            *guest = self.fixture.wait_for_domain(name).await;
            guest.wait_for_console("tiny: ready").await;
        }
        for (id, volume) in &self.volumes {
            let context = self.driver.attach(id, NODES[volume.node]).await.expect("attached");
            assert_eq!((&Disk::of(&context), context["origin"].as_str()), (&volume.disk, "unknown"));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_calls_and_node_operations_lose_no_data() {
    let mut rng = SeededRng::new(test_seed());
    let fixture = Fixture::open().await;
    fixture.create_network("default").await;
    let larger = json!({ "spec": { "vCPU": 1, "ram": 2 } });
    fixture
        .operator
        .put(&Urn::in_tenant(Kind::InstanceSku, "public", "larger"), &larger)
        .await
        .expect("a SKU");
    create_account(&fixture.cluster.layout, fixture.dir.path());
    let nodes = tokio::join!(fixture.run(NODES[0], json!({})), fixture.run(NODES[1], json!({}))).into();
    leave_anti_affinity_group(&fixture, NODES[0]).await;
    let mut model = Model { driver: start_driver(&fixture).await, volumes: BTreeMap::new(), nodes, fixture };
    model.create("v", None, 0, String::new()).await;

    let mut deck = DECK.repeat(2);
    while !deck.is_empty() {
        let (step, new) = (deck.swap_remove(rng.below(deck.len())), format!("v{}", deck.len()));
        model.check(&new).await;
        let mut ids = Vec::from_iter(model.volumes.keys().cloned());
        let id = ids.swap_remove(rng.below(ids.len()));
        if model.volumes.len() == MAX_VOLUMES {
            model.delete(&ids[0]).await;
        }
        model.fixture.log_progress(&format!("{step:?} {id}"));
        model.run(step, &id, &new, &mut rng).await;
    }
    model.check("exported").await;
    model.export_and_import().await;
    model.check("imported").await;
    for id in Vec::from_iter(model.volumes.keys().cloned()) {
        model.delete(&id).await;
    }
}
