//! The arguments of `get`, `explain` and `delete`.

use crate::plumbing::argument;
use crate::plumbing::kinds::KindName;
use crate::plumbing::listing::ListOptions;
use crate::plumbing::terminal::Consent;
use crate::plumbing::wait::WaitOptions;

/// Arguments of `get`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart get vm web-1 -o yaml > web-1.yaml
          rempart get image tenants/public/images/debian")]
pub(crate) struct Get {
    /// Resource kind
    #[arg(ignore_case = true)]
    pub(crate) kind: KindName,
    #[command(flatten)]
    pub(crate) args: GetArgs,
}

/// Arguments of `get` after the kind.
#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// Resource names; omit them to list all
    #[arg(value_name = "NAME", value_parser = argument::target)]
    pub(crate) names: Vec<String>,
    /// Filter by labels
    #[arg(short = 'l', long, value_name = "LABELS", conflicts_with = "names")]
    pub(crate) selector: Option<String>,
    #[command(flatten)]
    pub(crate) listing: ListOptions,
}

/// Arguments of `explain`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: rempart explain vm web-1

With -o json or yaml, prints the server's response; its conditions are the state history, newest first.")]
pub(crate) struct Explain {
    /// Resource kind
    #[arg(ignore_case = true)]
    pub(crate) kind: KindName,
    #[command(flatten)]
    pub(crate) args: ExplainArgs,
}

/// Arguments of `explain` after the kind.
#[derive(Debug, clap::Args)]
pub(crate) struct ExplainArgs {
    /// Resource name
    #[arg(value_parser = argument::target)]
    pub(crate) name: String,
}

/// Arguments of `delete`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: rempart delete volume data old-data --yes

Asks for confirmation; without a terminal, --yes is required.

To delete an instance together with its volumes, use rempart remove NAME.")]
pub(crate) struct Delete {
    /// Resource kind
    #[arg(ignore_case = true)]
    pub(crate) kind: KindName,
    #[command(flatten)]
    pub(crate) args: DeleteArgs,
}

/// Arguments of `delete` after the kind.
#[derive(Debug, clap::Args)]
pub(crate) struct DeleteArgs {
    /// Resource names
    #[arg(value_name = "NAME", required = true, value_parser = argument::target)]
    pub(crate) names: Vec<String>,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) dry_run: crate::plumbing::workflow::DryRunOption,
    #[command(flatten)]
    pub(crate) wait_options: WaitOptions,
}
