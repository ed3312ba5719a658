//! Changes in two steps: a plan says what changes and what goes, and only its id makes it happen.
//!
//! A plan is for the version that it was made from. If somebody changes the resource meanwhile, the server refuses; and so it
//! refuses to do the same twice.

use std::time::Duration;

use rempart_api::difference::{changes, contents};
use rempart_api::{Kind, ResourceView, Timestamp, Urn};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A plan that nobody carried out by then is void.
pub const LIFE: Duration = Duration::from_secs(15 * 60);

/// What `plan` takes.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Wish {
    /// What to do.
    pub action: Action,
    /// With a resource of which kind.
    pub kind: String,
    /// With which one.
    pub name: String,
    /// Of a write: the whole new one.
    #[serde(default)]
    pub spec: Option<Value>,
}

/// What an assistant can wish for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum Action {
    Start,
    Stop,
    Restart,
    Write,
    Delete,
}

/// What `carry_out` takes.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Chosen {
    /// The plan's.
    pub id: String,
}

/// A change that was said and not done.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    /// Of which resource.
    pub urn: Urn,
    /// Of the resource as it was; none if there was none.
    pub version: Option<u64>,
    /// When that was made, so that no other one is taken for it which has its name and version.
    pub created_at: Option<Timestamp>,
    /// What happens to it.
    pub step: Step,
}

/// See [`Plan::step`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// `start`, `stop` or `restart`.
    Act(String),
    /// The body of a PUT.
    Write(Value),
    /// It is to go.
    Delete,
}

impl Plan {
    /// What `wish` comes to for the resource that is `there`, called `name`: in words, and as a plan if there is something to do.
    ///
    /// # Errors
    /// Why it cannot be.
    pub fn of(
        wish: Wish,
        urn: Urn,
        name: &str,
        there: Option<&ResourceView>,
    ) -> Result<(String, Option<Plan>), String> {
        let version = there.and_then(|view| view.metadata.resource_version);
        let created_at = there.and_then(|view| view.metadata.created_at);
        if wish.action == Action::Write {
            let spec = wish.spec.ok_or("write needs a spec; get shows the present one")?;
            // The server passes over it, and a rule without its misspelt peer lets everybody in.
            if let Some(field) = rempart_api::fields::unknown(urn.kind(), &spec).first() {
                return Err(field.to_string());
            }
            let Some(view) = there else {
                let words = format!(
                    "{name} would be created{}.",
                    contents(&spec).iter().map(|one| format!("; {one}")).collect::<String>()
                );
                let step = Step::Write(json!({ "spec": spec }));
                return Ok((words, Some(Plan { urn, version, created_at, step })));
            };
            // What the assistant did not speak of stays.
            let body = json!({
                "labels": view.labels, "annotations": view.annotations, "extensions": view.extensions, "spec": spec,
            });
            let changes = changes(view, &body);
            if changes.is_empty() {
                return Ok((format!("{name} is like that already: there is nothing to do."), None));
            }
            let words = format!("{name} would change: {}.", changes.join("; "));
            return Ok((words, Some(Plan { urn, version, created_at, step: Step::Write(body) })));
        }
        if there.is_none() {
            return Err(format!("there is no {name}"));
        }
        let (words, step) = match wish.action {
            Action::Delete => (gone(name, urn.kind()), Step::Delete),
            _ if urn.kind() != Kind::Instance => {
                return Err(format!("{name} is no machine: it can be written or deleted"));
            }
            Action::Start => (format!("{name} would be started."), Step::Act("start".to_owned())),
            Action::Stop => (
                format!("{name} would be shut down; what it serves is unavailable."),
                Step::Act("stop".to_owned()),
            ),
            _ => (
                format!("{name} would be restarted; what it serves is unavailable meanwhile."),
                Step::Act("restart".to_owned()),
            ),
        };
        Ok((words, Some(Plan { urn, version, created_at, step })))
    }

    /// The body of its PUT, for a dry run: nobody should be asked to consent to what the server refuses.
    pub fn written(&self) -> Option<&Value> {
        match &self.step {
            Step::Write(body) => Some(body),
            _ => None,
        }
    }

    /// Whether it is still about the resource that is `there`.
    ///
    /// # Errors
    /// What to do if not.
    pub fn check(&self, there: Option<&ResourceView>) -> Result<(), String> {
        let is_the_same = there.and_then(|view| view.metadata.created_at) == self.created_at;
        is_the_same.then_some(()).ok_or_else(|| {
            "the resource was made or replaced since this was planned. Plan the change again".to_owned()
        })
    }

    /// What an assistant is told of a plan that `id` carries out.
    pub fn told(words: &str, id: &str) -> String {
        format!(
            "{words}\nNothing has happened yet. Show this to the person. With their consent: carry_out, id {id}"
        )
    }

    /// What it is told once the server has taken it.
    pub fn done(&self, name: &str) -> String {
        match &self.step {
            Step::Act(action) => format!("{name}: {action} is asked for. explain says how it goes."),
            Step::Write(_) => format!("{name} is written. explain says how it goes."),
            Step::Delete => format!("{name}: its deletion is asked for."),
        }
    }
}

/// What a deletion takes along, and what it leaves.
fn gone(name: &str, kind: Kind) -> String {
    let more = match kind {
        Kind::Instance => " Its volumes, NICs and addresses stay.",
        Kind::BlockStorage | Kind::Snapshot | Kind::Backup | Kind::Image => {
            " Its data goes with it, for good."
        }
        Kind::Tenant => " All its machines, volumes and data are deleted with it.",
        _ => "",
    };
    format!("{name} would be deleted, unless something still uses it. That cannot be undone.{more}")
}
