//! Records that one provider process leaves for the next, in Terraform's data directory, separately for each state.
//!
//! ```text
//!   HASH.creating    a random token for a resource whose creation Terraform may not have recorded
//!   HASH.holder      an instance or NIC of the state: the command that saw it, and the attachments that its plan removes
//!   HASH.plan        the command that planned last; holder records of earlier commands are void
//! ```
//!
//! A record only permits an action. Write errors are therefore ignored: without its record, the provider refuses to adopt or detach.

use std::fmt::Display;
use std::fs;
use std::path::PathBuf;
use std::sync::Once;

use parking_lot::Mutex;
use rempart_api::Urn;
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

const CREATING: &str = "creating";
const HOLDER: &str = "holder";
const PLAN: &str = "plan";

/// The records of one state.
#[derive(Debug)]
pub struct Journal {
    directory: PathBuf,
    state_identity: String,
    command_id: String,
    planning: Once,
    /// Resources that this process has created and returned to Terraform.
    returned: Mutex<Vec<Urn>>,
}

impl Journal {
    /// Opens the records of a state. The directory is created with the first record.
    pub fn new(directory: PathBuf, state_identity: String, command_id: String) -> Journal {
        Journal { directory, state_identity, command_id, planning: Once::new(), returned: Mutex::default() }
    }

    fn path(&self, key: impl Display, extension: &str) -> PathBuf {
        let digest = Sha256::digest(format!("{}\n{key}", self.state_identity));
        self.directory.join(hex::encode(&digest[..16])).with_extension(extension)
    }

    fn write(&self, key: impl Display, extension: &str, text: &str) {
        let path = self.path(key, extension);
        let _ = match text {
            "" => fs::remove_file(path),
            _ => fs::create_dir_all(&self.directory).and_then(|()| fs::write(path, text)),
        };
    }

    fn read(&self, key: impl Display, extension: &str) -> String {
        fs::read_to_string(self.path(key, extension)).unwrap_or_default()
    }

    /// Returns the token for creating `urn`: that of an apply that was killed, or a new one.
    pub fn begin_create(&self, urn: &Urn) -> String {
        let mut token = self.read(urn, CREATING);
        if token.is_empty() {
            token = Uuid::new_v4().to_string();
            self.write(urn, CREATING, &token);
        }
        token
    }

    /// Notes that Terraform receives the new resource. Its token stays until [`Journal::close`], in case Terraform is killed.
    pub fn end_create(&self, urn: &Urn) {
        self.returned.lock().push(urn.clone());
    }

    /// Discards the token of a resource that is in the state.
    pub fn confirm(&self, urn: &Urn) {
        self.write(urn, CREATING, "");
    }

    /// Discards the tokens of all returned resources. Terraform shuts a provider down only after it has recorded them.
    pub fn close(&self) {
        self.returned.lock().drain(..).for_each(|urn| self.confirm(&urn));
    }

    /// Voids the holder records of earlier commands, since their holders may have left the state.
    pub fn begin_plan(&self) {
        self.planning.call_once(|| self.write(PLAN, PLAN, &self.command_id));
    }

    /// Records that `holder` is in the state, and which attachments it is planned to release.
    pub fn set_holder(&self, holder: &Urn, released: &[Urn]) {
        let released: String = released.iter().map(|target| format!("\n{target}")).collect();
        self.write(holder, HOLDER, &format!("{}{released}", self.command_id));
    }

    fn released_by(&self, holder: &Urn) -> Option<Vec<Urn>> {
        let record = self.read(holder, HOLDER);
        let mut lines = record.lines();
        // A saved plan is applied by another command than the one that wrote it.
        lines.next().filter(|id| *id == self.command_id || *id == self.read(PLAN, PLAN))?;
        Some(lines.filter_map(|line| line.parse().ok()).collect())
    }

    /// Returns whether the latest plan found `holder` in this state.
    pub fn is_managed(&self, holder: &Urn) -> bool {
        self.released_by(holder).is_some()
    }

    /// Returns whether the latest plan detaches `target` from `holder`.
    pub fn is_released(&self, holder: &Urn, target: &Urn) -> bool {
        self.released_by(holder).is_some_and(|released| released.contains(target))
    }
}

#[test]
fn a_holder_record_lasts_until_the_next_plan() {
    let directory = std::env::temp_dir().join(format!("rempart-journal-{}", Uuid::new_v4()));
    let open = |command: &str| Journal::new(directory.clone(), "prod".to_owned(), command.to_owned());
    let nic = Urn::in_workspace(rempart_api::Kind::Nic, "acme", "shop", "blue");
    let address = nic.sibling(rempart_api::Kind::PublicIp, "www");
    let plan = open("plan");
    plan.begin_plan();
    plan.set_holder(&nic, std::slice::from_ref(&address));
    assert!(open("apply").is_released(&nic, &address));
    open("next plan").begin_plan();
    assert!(!open("apply").is_managed(&nic));
    fs::remove_dir_all(directory).unwrap();
}

#[test]
fn a_token_survives_only_a_kill_and_only_for_its_own_state() {
    let directory = std::env::temp_dir().join(format!("rempart-journal-{}", Uuid::new_v4()));
    let open = |state: &str| Journal::new(directory.clone(), state.to_owned(), String::new());
    let urn = Urn::in_workspace(rempart_api::Kind::BlockStorage, "acme", "shop", "data");
    let killed = open("prod");
    let token = killed.begin_create(&urn);
    killed.end_create(&urn);
    assert_ne!(open("staging").begin_create(&urn), token);
    let resumed = open("prod");
    assert_eq!(resumed.begin_create(&urn), token);
    resumed.end_create(&urn);
    resumed.close();
    assert_ne!(open("prod").begin_create(&urn), token);
    fs::remove_dir_all(directory).unwrap();
}
