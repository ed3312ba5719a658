//! The top-level command line. Each command's arguments are defined next to its implementation.

pub(crate) mod help;
pub(crate) mod nouns;
pub(crate) mod suggestions;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use crate::commands::resources::args::{Delete, Explain, Get};
use crate::commands::{
    apply, audit, cd, change, cluster, console, context, create, dependence, export, failover, fleet,
    hardware, host, image, import, launch, mcp, migration, model, net, password, power, protection,
    public_ip, rebuild, rescue, resize, security_group, sovereignty, ssh, ssh_key, volume, web,
};
use crate::plumbing::argument;
use crate::plumbing::config::ContextOverrides;
use crate::plumbing::kinds::KindName;
use crate::plumbing::listing::ListOptions;
use crate::plumbing::screen::Format;
use crate::plumbing::workflow::InstanceArgs;
use nouns::Invocation;

const AFTER_HELP: &str = "\
A KIND is a singular, plural or short name: instance (vm), volume (vol), image, sku, storage-sku, network, ...
A NAME may also be a path (tenants/public/images/debian) or a full URN.

Environment: REMPART_SERVER, REMPART_TOKEN, REMPART_CA_FILE, REMPART_TENANT, REMPART_WORKSPACE,
REMPART_CONTEXT and REMPART_CONFIG override the context; options override both. NO_COLOR disables colours.

Results go to standard output, everything else to standard error. With -o json every command prints JSON, or
nothing if it fails; console (except with --log), ssh and completion do not support it.

Exit codes:
  0    success
  1    the operation failed, a confirmation was declined, or standard output was closed (no message)
  2    invalid command line, configuration or file; nothing was changed
  3    resource not found
  4    refused by the server: permission denied, conflict, outdated version or invalid content
  5    server unreachable, or timeout
  130  interrupted by Ctrl-C

Get started: rempart login https://HOST
             rempart list images
             rempart run web-1 --image debian --ssh-key ~/.ssh/id_ed25519.pub
             rempart ssh web-1";

/// Manage instances, storage and networks in a Rempart cloud
#[derive(Debug, Parser)]
#[command(name = "rempart", version, after_help = AFTER_HELP, propagate_version = false, max_term_width = 110)]
struct CommandLine {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    invocation: Invocation,
}

/// A parsed command line, with any noun-verb form resolved to the command that implements it.
#[derive(Debug)]
pub(crate) struct Args {
    pub(crate) global: Global,
    pub(crate) command: Command,
    /// The syntax of the subcommand that was typed.
    pub(crate) syntax: clap::Command,
}

impl Args {
    /// Returns the complete command tree, for parsing, help and completion.
    pub(crate) fn command() -> clap::Command {
        help::with_groups(nouns::with_help(nouns::derived::add_to(CommandLine::command())))
    }

    /// Parses a command line whose first word is the program's name.
    pub(crate) fn try_parse_from(
        line: impl IntoIterator<Item = impl Into<std::ffi::OsString> + Clone>,
    ) -> Result<Args, clap::Error> {
        let mut command = Args::command();
        let matches = command.try_get_matches_from_mut(line)?;
        let line = match nouns::derived::parse(&matches) {
            Some(derived) => derived.and_then(|derived| Ok((Global::from_arg_matches(&matches)?, derived))),
            None => CommandLine::from_arg_matches(&matches).map(|line| (line.global, line.invocation.into())),
        };
        let (global, resolved) = line.map_err(|error| error.format(&mut command))?;
        let names = std::iter::successors(matches.subcommand(), |(_, inner)| inner.subcommand());
        let syntax =
            names.fold(&command, |outer, (name, _)| outer.find_subcommand(name).unwrap_or(outer)).clone();
        Ok(Args { global, command: resolved, syntax })
    }
}

/// Options accepted by every command.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Common options")]
pub(crate) struct Global {
    /// Context to use instead of the current one
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,
    /// Tenant to use instead of the context's
    #[arg(short, long, global = true, value_name = "NAME", value_parser = argument::name)]
    tenant: Option<String>,
    /// Workspace to use instead of the context's
    #[arg(short, long, global = true, value_name = "NAME", value_parser = argument::name)]
    workspace: Option<String>,
    /// Network of a subnet or route table, or of a new instance, NIC, load balancer or NAT gateway
    #[arg(long, global = true, value_name = "NAME", value_parser = argument::name)]
    network: Option<String>,
    /// Output format
    #[arg(short, long, global = true, value_name = "FORMAT", default_value = "table")]
    pub(crate) output: Format,
}

impl Global {
    /// Returns the context and scope set on the command line.
    pub(crate) fn overrides(&self) -> ContextOverrides {
        ContextOverrides {
            context: self.context.clone(),
            tenant: self.tenant.clone(),
            workspace: self.workspace.clone(),
            network: self.network.clone(),
        }
    }
}

/// The commands that the program implements. Variants marked `skip` are parsed under their noun, in [`nouns`].
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Manage contexts: server addresses and credentials
    #[command(subcommand)]
    Context(context::Command),
    /// Sign in through a browser, with a passkey or an identity provider
    Login(crate::commands::login::Login),
    /// End the login of the context
    Logout,
    /// List and end your sessions
    #[command(subcommand)]
    Session(crate::commands::sessions::Command),
    /// List, invite and remove the members of a tenant
    #[command(subcommand)]
    Member(crate::commands::member::Command),
    /// Review who has access, and require a second factor
    #[command(subcommand)]
    Access(crate::commands::access::Command),
    /// List the resources of a kind
    #[command(visible_alias = "ls")]
    List(List),
    /// Show resources by name, or list a kind
    Get(Get),
    /// Create a resource without a file
    #[command(subcommand)]
    Create(create::Command),
    /// Show why a resource is in its state, the deadline and the next step
    Explain(Explain),
    /// Create or update resources from YAML or JSON files
    Apply(apply::Apply),
    /// Edit a resource in a text editor
    Edit(change::Edit),
    /// Set or remove labels on a resource
    Label(change::Label),
    /// Protect instances, volumes or public IPs from deletion
    #[command(after_help = "\
Examples: rempart protect vm db-1
          rempart protect volume db-1-boot db-1-data

The server refuses to delete a protected resource, or to rebuild a protected instance or boot volume, until
you run rempart unprotect.")]
    Protect(protection::Protection),
    /// Turn off the deletion protection of instances, volumes or public IPs
    #[command(after_help = "Example: rempart unprotect public-ip www")]
    Unprotect(protection::Protection),
    /// Set whether, and in which order, instances restart on another host if theirs fails
    #[command(after_help = "\
Examples: rempart set-failover db-1 --priority high
          rempart set-failover test-1 test-2 --priority off

The default is normal if all volumes of the instance are in Ceph; otherwise it waits for its host, or for an
operator's recovery. With off, a recovery leaves it stopped. An instance with a local volume is never
restarted automatically, whatever its priority.")]
    SetFailover(failover::SetFailover),
    /// Change the hardware profile or the watchdog of an instance
    SetHardware(hardware::SetHardware),
    /// Show the initial password of a Windows instance
    Password(password::Password),
    /// Delete resources and wait for completion
    #[command(visible_alias = "rm")]
    Delete(Delete),
    /// Create an instance from an image and start it
    Run(launch::Run),
    /// Start instances
    #[command(after_help = "Example: rempart start web-1 web-2 --timeout 60")]
    Start(power::Power),
    /// Shut instances down with the power button; force them off after 30 seconds (Windows: 5 minutes)
    #[command(after_help = "Example: rempart stop web-1")]
    Stop(power::Power),
    /// Restart instances
    #[command(after_help = "Example: rempart restart web-1 --no-wait")]
    Restart(power::Power),
    /// Change the SKU of an instance
    Resize(resize::Resize),
    /// Run cloud-init again as on a first boot
    Reinitialize(rebuild::Reinitialize),
    /// Reinstall an instance on a new boot volume
    Rebuild(rebuild::Rebuild),
    /// Boot an instance from a rescue image to repair it
    Rescue(rescue::Rescue),
    /// Take an instance out of rescue mode
    #[command(after_help = "\
Example: rempart unrescue web-1

The instance boots its own system, unless it was stopped before the rescue or is stopped now.")]
    Unrescue(InstanceArgs),
    /// Increase the size of a volume
    Grow(change::Grow),
    /// Upgrade stopped instances to the newest CPU model, machine type and device defaults
    #[command(
        after_help = "Example: rempart stop web-1 && rempart upgrade-hardware web-1 && rempart start web-1"
    )]
    UpgradeHardware(power::UpgradeHardware),
    /// Delete instances and their volumes
    Remove(power::Remove),
    /// Open the serial or graphical console of an instance
    Console(console::Console),
    /// Print the serial console log of an instance
    Logs(console::Logs),
    /// Log in to an instance with SSH
    Ssh(ssh::Ssh),
    /// Attach or eject an ISO image
    #[command(subcommand)]
    Cd(cd::Command),
    /// Trace connections through networks
    #[command(subcommand)]
    Net(net::Command),
    #[command(skip)]
    Own(nouns::derived::OwnVerb),
    #[command(skip)]
    PublicIp(public_ip::Command),
    #[command(skip)]
    SecurityGroup(security_group::Command),
    #[command(skip)]
    SshKey(ssh_key::Command),
    #[command(skip)]
    Model(model::Command),
    #[command(skip)]
    Routes(crate::commands::routes::Command),
    #[command(skip)]
    Volume(volume::Command),
    #[command(skip)]
    Image(image::Command),
    /// Export all resources of the tenant in open formats
    Export(export::Export),
    /// Import a Rempart export, or guests from VMware, Proxmox or libvirt
    Import(import::Import),
    /// Show the CPU, memory, disk and network use of instances
    Top(crate::commands::top::Top),
    /// Show the tenant's resource usage and quotas
    #[command(after_help = "Example: rempart usage")]
    Usage,
    /// Show the prices that are in effect
    #[command(after_help = "Example: rempart prices")]
    Prices,
    /// Show and export the cost of a month
    #[command(subcommand)]
    Statement(crate::commands::statement::Command),
    /// Show the audit trail
    Audit(audit::Audit),
    /// Open the web console, signed in
    Web(web::Web),
    /// Show the health of the installation and any required actions
    #[command(after_help = "Example: rempart --context operator status")]
    Status,
    /// List hosts
    #[command(after_help = "Example: rempart --context operator hosts -o json")]
    Hosts,
    #[command(skip)]
    Host(host::Command),
    /// Move an instance or volume to another host
    Migrate(migration::Migrate),
    #[command(skip)]
    Migration(migration::Command),
    /// Manage the control plane: status, membership, backup and recovery
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Inspect placements, storage pools and orphans across all hosts
    #[command(subcommand)]
    Fleet(fleet::Command),
    /// Run a Model Context Protocol server for an assistant (read-only by default)
    Mcp(mcp::Mcp),
    /// Measure your dependence on foreign clouds from your bills (works offline)
    Dependence(dependence::Dependence),
    /// Report the installation's evidence for the EU's sovereignty objectives
    Sovereignty(sovereignty::Sovereignty),
    /// Generate a shell completion script
    #[command(after_help = "\
Examples: source <(rempart completion bash)
          rempart completion zsh > \"${fpath[1]}/_rempart\"
          rempart completion fish | source")]
    Completion {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
    /// Print the version
    Version,
}

/// Arguments of `list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart list vms -l tier=web
          rempart list images -t public -o json
          rempart list subnets --network front
          rempart list vms --watch
          rempart list volumes --all-workspaces --sort -size")]
pub(crate) struct List {
    /// Resource kind
    #[arg(ignore_case = true)]
    pub(crate) kind: KindName,
    #[command(flatten)]
    pub(crate) args: ListArgs,
}

/// Arguments of `list` after the kind.
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// Filter by labels, such as tier=web,env!=test
    #[arg(short = 'l', long, value_name = "LABELS")]
    pub(crate) selector: Option<String>,
    /// Keep printing a line for every change, until Ctrl-C
    #[arg(long, conflicts_with_all = ["all_workspaces", "sort"])]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) listing: ListOptions,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_tree_is_valid() {
        Args::command().debug_assert();
    }

    #[test]
    fn kind_accepts_aliases_and_suggests_the_nearest_name() {
        let kind = |text: &str| match Args::try_parse_from(["rempart", "list", text]) {
            Ok(Args { command: Command::List(list), .. }) => Ok(list.kind.0),
            Ok(other) => panic!("{other:?}"),
            Err(error) => Err(error.to_string()),
        };
        assert_eq!(kind("VMs"), Ok(rempart_api::Kind::Instance));
        assert_eq!(kind("block-storages"), Ok(rempart_api::Kind::BlockStorage));
        let wrong = kind("instanec").unwrap_err();
        assert!(wrong.contains("'instance'") && wrong.contains("similar"), "{wrong}");
    }
}
