//! Controllers that operators want to take part, or to leave.
//!
//! ```text
//!   to join:   not a member --> learner --(has the log)--> voter
//!   to leave:  voter --(others have what it has, and go on without it)--> no member
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use rempart_model::ReplicaIntent;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::{AskLeaving, HeldUp};
use crate::raft::{ChangeError, Node};
use crate::replica::Replica;

/// How often what is under way is looked at.
const LOOK: Duration = Duration::from_millis(200);
/// How often one that leaves is asked what it has: everybody looks at all of its images for that.
const ASK: Duration = Duration::from_secs(1);
/// One that leaves and does not say for so long what it has is taken for lost, with that.
const SILENT: Duration = Duration::from_secs(5);

/// Goes on until nothing is left to do, and waits for more.
pub(super) async fn run(node: &Node, replica: &Replica, ask: &AskLeaving, held_up: &watch::Sender<HeldUp>) {
    let mut states = replica.watch();
    let mut leaving = BTreeMap::new();
    let mut said = None;
    // Who led before may have led here.
    held_up.send_replace(HeldUp::new());
    loop {
        let state = states.borrow_and_update().clone();
        let mut waits = false;
        for (&id, intent) in state.core().replicas.iter() {
            let step = step(node, id, intent, &mut leaving, ask).await;
            held_up.send_if_modified(|held_up| match &step {
                Ok(Step::HeldUp(why)) => held_up.insert(id, why.clone()).as_ref() != Some(why),
                _ => held_up.remove(&id).is_some(),
            });
            let why = match step {
                Ok(Step::Done) => {
                    leaving.remove(&id);
                    continue;
                }
                Ok(Step::Taken) | Err(ChangeError::Unknown) => None,
                Ok(Step::HeldUp(why)) | Err(ChangeError::Refused(why)) => Some(why),
            };
            waits = true;
            // Once for each obstacle, not once for each look.
            if why.is_some() && said != why {
                tracing::info!(replica = id, why, "a change of the members waits");
                said = why;
            }
        }
        if waits {
            sleep(LOOK).await;
        } else if let Ok(Err(_)) = timeout(Duration::from_secs(5), states.changed()).await {
            return;
        }
    }
}

enum Step {
    Done,
    Taken,
    /// One that leaves has something to give first.
    HeldUp(String),
}

async fn step(
    node: &Node,
    id: u64,
    intent: &ReplicaIntent,
    leaving: &mut BTreeMap<u64, Leaving>,
    ask: &AskLeaving,
) -> Result<Step, ChangeError> {
    let members = node.members().borrow().clone();
    let is_member = members.addresses.contains_key(&id);
    let votes = members.voters.iter().all(|voters| voters.contains(&id));
    match intent {
        ReplicaIntent::Join { address } if !is_member => node.add_learner(id, address).await?,
        ReplicaIntent::Join { .. } if votes => return Ok(Step::Done),
        // It was added under another one, and comes back under this.
        ReplicaIntent::Join { address }
            if !members.votes(id) && members.addresses.get(&id) != Some(address) =>
        {
            node.drop_learner(id).await?;
        }
        ReplicaIntent::Join { .. } if node.has_caught_up(id) => node.promote(id).await?,
        ReplicaIntent::Join { .. } => {}
        ReplicaIntent::Leave if !is_member => return Ok(Step::Done),
        ReplicaIntent::Leave => {
            if let Some(why) = leaving.entry(id).or_insert_with(Leaving::new).held_up_by(id, ask).await {
                return Ok(Step::HeldUp(why));
            }
            if id == node.replica_id() {
                let handed_over = node.transfer_leadership().await;
                return handed_over
                    .map(|()| Step::Taken)
                    .map_err(|error| ChangeError::Refused(format!("the leader leaves: {error}")));
            }
            node.remove(id).await?;
        }
    }
    Ok(Step::Taken)
}

/// A controller that is to leave.
struct Leaving {
    /// When it said last what it has; at first, since when it is asked.
    heard: Instant,
    asked: Option<Instant>,
    held_up_by: Option<String>,
}

impl Leaving {
    fn new() -> Leaving {
        Leaving { heard: Instant::now(), asked: None, held_up_by: None }
    }

    /// What keeps it; asked anew now and then.
    async fn held_up_by(&mut self, id: u64, ask: &AskLeaving) -> Option<String> {
        if self.asked.is_none_or(|asked| asked.elapsed() >= ASK) {
            let answer = ask(id).await;
            self.asked = Some(Instant::now());
            self.held_up_by = match answer {
                Ok(why) => {
                    self.heard = Instant::now();
                    why
                }
                Err(_) if self.heard.elapsed() >= SILENT => None,
                Err(why) => Some(format!(
                    "it to say what it alone has ({why}); after {} s it goes without",
                    SILENT.as_secs()
                )),
            };
        }
        self.held_up_by.clone()
    }
}
