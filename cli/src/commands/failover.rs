//! `set-failover`: sets the priority with which instances are restarted on another host when theirs fails.

use clap::ValueEnum;
use rempart_api::Kind;
use rempart_api::failover::FAILOVER;
use serde_json::{Value, json};

use crate::commands::change::modify_if_different;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::{argument, output, preflight};

/// Arguments of `set-failover`.
#[derive(Debug, clap::Args)]
pub(crate) struct SetFailover {
    /// Names of the instances
    #[arg(value_name = "NAME", required = true, value_parser = argument::target)]
    names: Vec<String>,
    /// Restart order if capacity is short; off disables the restart
    #[arg(long)]
    priority: Priority,
}

/// A value of the failover extension, or its absence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Priority {
    High,
    Normal,
    Low,
    Off,
    Default,
}

impl Priority {
    fn name(self) -> &'static str {
        match self {
            Priority::High => "high",
            Priority::Normal => "normal",
            Priority::Low => "low",
            Priority::Off => "off",
            Priority::Default => "default",
        }
    }

    /// Sets the priority in the body of an instance. Other extensions are kept.
    fn write_to(self, body: &mut Value) {
        if self != Priority::Default {
            body["extensions"][FAILOVER] = json!(self.name());
        } else if let Some(extensions) = body["extensions"].as_object_mut() {
            extensions.remove(FAILOVER);
        }
    }
}

pub(crate) async fn set(session: &Session<'_>, command: &SetFailover) -> Result<()> {
    let urns =
        command.names.iter().map(|name| session.urn(Kind::Instance, name)).collect::<Result<Vec<_>>>()?;
    preflight::check_exist(session, "change", &urns).await?;
    let change = |body: &mut Value| {
        command.priority.write_to(body);
        Ok(())
    };
    let mut views = Vec::new();
    for urn in &urns {
        views.push(modify_if_different(session, urn, change).await?.1);
        session.screen.note(&format!(
            "Failover priority of {}: {}.",
            full_name(urn),
            command.priority.name()
        ));
    }
    match &views[..] {
        _ if session.screen.shows_tables() => Ok(()),
        [view] => output::one(session.screen, Kind::Instance, view),
        views => output::list(session.screen, Kind::Instance, views),
    }
}

#[cfg(test)]
mod tests {
    use rempart_api::failover::FailoverPriority;

    use super::*;

    #[test]
    fn priority_is_valid_for_the_server_and_keeps_other_extensions() {
        for priority in Priority::value_variants() {
            let mut body = json!({ "extensions": { FAILOVER: "low", "other": "kept" } });
            priority.write_to(&mut body);
            let extensions = serde_json::from_value(body["extensions"].clone()).unwrap();
            let expected = serde_json::from_value(json!(priority.name())).ok();
            assert_eq!(FailoverPriority::of(&extensions), expected);
            assert_eq!(body["extensions"].get(FAILOVER).is_none(), *priority == Priority::Default);
            assert_eq!(body["extensions"]["other"], "kept");
        }
    }
}
