//! Records the CLI's output on existing data: JSON fields and exit codes.

use std::collections::BTreeMap;
use std::process::{Command, Output};

use rempart_api::{Kind, Scope};
use rempart_tests::{Cluster, ReleaseData, binary};
use serde_json::Value;

use crate::interfaces::contract::Lines;

/// Subjects and commands whose output is recorded, in addition to a list of every kind.
const COMMANDS: &[(&str, &str)] = &[
    ("operator", "hosts"),
    ("operator", "cluster status"),
    ("operator", "fleet orphans"),
    ("operator", "version"),
    ("operator", "get host h1"),
    ("operator", "explain host h1"),
    ("alice", "list images -t public"),
    ("alice", "get instance web-1"),
    ("alice", "explain instance web-1"),
    ("alice", "explain volume data"),
    ("alice", "usage"),
    ("operator", "fleet instances"),
];

/// Subjects and commands whose exit code is recorded.
const EXIT_CODE_COMMANDS: &[(&str, &str)] = &[
    ("alice", "list instances"),
    ("alice", "get instance nowhere"),
    ("alice", "list nonsense"),
    ("alice", "delete instance web-1"),
    ("alice", "host cordon h1"),
    ("alice", "delete network front --yes"),
];

struct Recorder {
    cluster: Cluster,
    stored: ReleaseData,
    /// The token of each subject. Issuing one takes longer than most commands.
    tokens: BTreeMap<&'static str, String>,
    lines: Lines,
}

/// Runs the commands on the data of every release, because each has resources in other states.
pub(crate) async fn current() -> Lines {
    let mut lines = Lines::new();
    for name in ReleaseData::names().expect("data of releases") {
        if !name.ends_with("/version-1") {
            lines.extend(record_with_data(ReleaseData::unpack(&name).expect("it is there")).await);
        }
    }
    lines
}

async fn record_with_data(stored: ReleaseData) -> Lines {
    let cluster = Cluster::start_layout(stored.layout().expect("ports"), &[]).await.expect("a cluster");
    let tokens =
        ["operator", "alice"].map(|subject| (subject, cluster.layout.token(subject).expect("a token")));
    let mut asking = Recorder { cluster, stored, tokens: tokens.into(), lines: Lines::new() };
    for info in Kind::table() {
        let subject = if info.scope == Scope::Global { "operator" } else { "alice" };
        let network = if info.scope == Scope::Network { " --network front" } else { "" };
        asking.record_output(subject, &format!("list {}{network}", info.name));
    }
    for (subject, command) in COMMANDS {
        asking.record_output(subject, command);
    }
    for (subject, command) in EXIT_CODE_COMMANDS {
        let code = asking.rempart(subject, command).status.code().expect("it ends by itself");
        asking.lines.insert(format!("rempart {command}: ends with {code}"));
    }
    asking.lines
}

impl Recorder {
    fn rempart(&self, subject: &str, command: &str) -> Output {
        let layout = &self.cluster.layout;
        let mut program = Command::new(binary("rempart").expect("it is built"));
        program.args(command.split(' ')).env_clear().env("HOME", self.stored.path("home"));
        program.env("REMPART_SERVER", layout.url(1)).env("REMPART_TOKEN", &self.tokens[subject]);
        program.env("REMPART_TENANT", "acme").env("REMPART_WORKSPACE", "demo");
        program.output().expect("it runs")
    }

    fn stdout(&self, subject: &str, command: &str) -> String {
        let output = self.rempart(subject, command);
        assert!(output.status.success(), "rempart {command}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    }

    /// Records the JSON fields.
    fn record_output(&mut self, subject: &str, command: &str) {
        let json = self.stdout(subject, &format!("{command} -o json"));
        let json: Value =
            serde_json::from_str(&json).unwrap_or_else(|error| panic!("{command}: {error}: {json}"));
        fields(&format!("rempart {command} -o json: $"), &json, &mut self.lines);
    }
}

fn fields(at: &str, value: &Value, lines: &mut Lines) {
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(items) => {
            items.iter().for_each(|item| fields(&format!("{at}[]"), item, lines));
            "list"
        }
        Value::Object(members) => {
            members.iter().for_each(|(name, value)| fields(&format!("{at}.{name}"), value, lines));
            "object"
        }
    };
    lines.insert(format!("{at} {kind}"));
}
