//! `rempart mcp`: a Model Context Protocol server for assistants, on standard input and output.
//!
//! An assistant has exactly the permissions of its context. It is read-only unless the user allows changes, and then every change
//! starts as a plan that the user can review.

mod plans;
mod queries;

use rempart_mcp::parse_arguments;
use serde_json::{Map, Value};

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::session::Session;
use plans::Plans;

/// Arguments of `mcp`.
#[derive(Debug, Clone, Copy, clap::Args)]
#[command(after_help = "\
Example configuration for an assistant:
  {\"mcpServers\": {\"rempart\": {\"command\": \"rempart\", \"args\": [\"--context\", \"acme\", \"mcp\"]}}}

The server is read-only. With --allow-changes the assistant can also plan a change, then execute the plan by
its ID.")]
pub(crate) struct Mcp {
    /// Allow changes, each planned first and then executed
    #[arg(long)]
    allow_changes: bool,
}

/// Serves until the assistant closes standard input.
pub(crate) async fn run(mut session: Session<'static>, mcp: Mcp) -> Result<()> {
    session.client = session.client.for_assistant();
    let assistant = McpServer { session, plans: mcp.allow_changes.then(Plans::default) };
    rempart_mcp::serve(assistant).await.map_err(|error| {
        Failure::failed(format!("cannot serve the assistant: {error}"))
            .next("An assistant starts this command; see rempart mcp --help")
    })
}

struct McpServer {
    session: Session<'static>,
    /// `None` in read-only mode.
    plans: Option<Plans>,
}

impl rempart_mcp::Assistant for McpServer {
    fn may_change(&self) -> bool {
        self.plans.is_some()
    }

    async fn call(&self, tool: &str, arguments: Map<String, Value>) -> std::result::Result<String, String> {
        let output = match (tool, &self.plans) {
            ("list", _) => queries::list(&self.session, &parse_arguments(arguments)?).await,
            ("get", _) => queries::get(&self.session, &parse_arguments(arguments)?).await,
            ("explain", _) => queries::explain(&self.session, &parse_arguments(arguments)?).await,
            ("trace", _) => queries::trace(&self.session, &parse_arguments(arguments)?).await,
            ("logs", _) => queries::logs(&self.session, &parse_arguments(arguments)?).await,
            ("plan", Some(plans)) => plans.create(&self.session, parse_arguments(arguments)?).await,
            ("carry_out", Some(plans)) => plans.execute(&self.session, &parse_arguments(arguments)?).await,
            ("plan" | "carry_out", None) => Err(Failure::usage("this server is read-only")
                .next("The user can allow changes with rempart mcp --allow-changes")),
            _ => Err(Failure::usage(format!("unknown tool {tool:?}"))),
        };
        output.map_err(|failure| failure.text)
    }
}
