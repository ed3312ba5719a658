//! Noun-verb commands, such as `rempart instance list`.
//!
//! A noun-verb command is another spelling of a [`Command`]: it takes the same argument struct and converts to that command after
//! parsing. The same words mean the same in either order, so `instance delete` keeps the volumes, like `delete instance`.

pub(crate) mod derived;
mod help;

use clap::Subcommand;
use rempart_api::Kind;

use crate::args::{Command, List, ListArgs};
use crate::commands::change::{Edit, EditArgs, Grow, Label, LabelArgs};
use crate::commands::protection::{Protection, ProtectionArgs};
use crate::commands::resources::args::{Delete, DeleteArgs, Explain, ExplainArgs, Get, GetArgs};
use crate::commands::{
    cluster, console, create, failover, host, image, launch, migration, model, net, power, public_ip,
    rebuild, resize, routes, security_group, ssh, ssh_key, volume,
};
use crate::plumbing::kinds::KindName;

#[cfg(test)]
pub(crate) use help::equivalent;
pub(crate) use help::with_help;

/// A top-level command as typed: a [`Command`], or a verb of a noun that is too irregular to be [`derived`].
#[derive(Debug, Subcommand)]
pub(crate) enum Invocation {
    #[command(flatten)]
    Direct(Command),
    /// Manage instances
    #[command(subcommand, visible_alias = "vm")]
    Instance(InstanceVerb),
    /// Manage volumes
    #[command(subcommand)]
    Volume(VolumeVerb),
    /// Manage images
    #[command(subcommand)]
    Image(WithOwn<image::Command>),
    /// Manage networks
    #[command(subcommand)]
    Network(NetworkVerb),
    /// Manage public IP addresses
    #[command(subcommand, visible_alias = "ip")]
    PublicIp(PublicIpVerb),
    /// Manage security groups
    #[command(subcommand, visible_alias = "sg")]
    SecurityGroup(SecurityGroupVerb),
    /// Manage SSH keys
    #[command(subcommand)]
    SshKey(WithOwn<ssh_key::Command>),
    /// List, add and serve language models
    #[command(subcommand)]
    Model(WithOwn<model::Command>),
    /// Manage workspaces
    #[command(subcommand, visible_alias = "ws")]
    Workspace(WithCreate<create::NewWorkspace>),
    /// Manage tenants
    #[command(subcommand)]
    Tenant(WithCreate<create::NewTenant>),
    /// Manage hosts
    #[command(subcommand)]
    Host(HostVerb),
    /// Manage migrations between hosts
    #[command(subcommand)]
    Migration(MigrationVerb),
    /// Manage controllers
    #[command(subcommand)]
    Controller(ControllerVerb),
}

/// Verbs that read resources of any kind. Their help is added by [`with_help`].
#[derive(Debug, Subcommand)]
pub(crate) enum ReadVerb {
    #[command(visible_alias = "ls")]
    List(ListArgs),
    #[command(visible_alias = "get")]
    Show(GetArgs),
    Explain(ExplainArgs),
}

/// Verbs that apply to any writable kind.
#[derive(Debug, Subcommand)]
pub(crate) enum ResourceVerb {
    #[command(flatten)]
    Read(ReadVerb),
    Edit(EditArgs),
    Label(LabelArgs),
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
}

/// Verbs of the kinds that have deletion protection.
#[derive(Debug, Subcommand)]
pub(crate) enum ProtectionVerb {
    Protect(ProtectionArgs),
    Unprotect(ProtectionArgs),
}

/// Verbs of a kind that `rempart create` supports.
#[derive(Debug, Subcommand)]
pub(crate) enum WithCreate<New: clap::Args> {
    Create(New),
    #[command(flatten)]
    Resource(ResourceVerb),
}

/// Verbs of a kind that has subcommands of its own.
#[derive(Debug, Subcommand)]
pub(crate) enum WithOwn<Verb: Subcommand> {
    #[command(flatten)]
    Own(Verb),
    #[command(flatten)]
    Resource(ResourceVerb),
}

/// Subcommands of `instance`.
#[derive(Debug, Subcommand)]
pub(crate) enum InstanceVerb {
    #[command(flatten)]
    Basic(Box<WithCreate<launch::Run>>),
    Remove(power::Remove),
    Start(power::Power),
    Stop(power::Power),
    Restart(power::Power),
    Resize(resize::Resize),
    Rebuild(rebuild::Rebuild),
    Reinitialize(rebuild::Reinitialize),
    UpgradeHardware(power::UpgradeHardware),
    SetFailover(failover::SetFailover),
    Ssh(ssh::Ssh),
    Console(console::Console),
    Logs(console::Logs),
    #[command(flatten)]
    Protection(ProtectionVerb),
}

/// Subcommands of `volume`.
#[derive(Debug, Subcommand)]
pub(crate) enum VolumeVerb {
    #[command(flatten)]
    Basic(WithCreate<create::NewVolume>),
    #[command(visible_alias = "resize")]
    Grow(Grow),
    #[command(flatten)]
    Own(volume::Command),
    #[command(flatten)]
    Protection(ProtectionVerb),
}

/// Subcommands of `public-ip`.
#[derive(Debug, Subcommand)]
pub(crate) enum PublicIpVerb {
    #[command(flatten)]
    Basic(WithCreate<create::NewPublicIp>),
    #[command(flatten)]
    Own(public_ip::Command),
    #[command(flatten)]
    Protection(ProtectionVerb),
}

/// Subcommands of `security-group`.
#[derive(Debug, Subcommand)]
pub(crate) enum SecurityGroupVerb {
    #[command(flatten)]
    Basic(WithCreate<create::NewSecurityGroup>),
    #[command(flatten)]
    Own(security_group::Command),
}

/// Subcommands of `network`.
#[derive(Debug, Subcommand)]
pub(crate) enum NetworkVerb {
    #[command(flatten)]
    Basic(WithCreate<create::NewNetwork>),
    #[command(flatten)]
    Routes(routes::Command),
    #[command(flatten)]
    Net(net::Command),
}

/// Subcommands of `host`.
#[derive(Debug, Subcommand)]
pub(crate) enum HostVerb {
    #[command(flatten)]
    Read(ReadVerb),
    #[command(flatten)]
    Own(host::Command),
}

/// Subcommands of `migration`.
#[derive(Debug, Subcommand)]
pub(crate) enum MigrationVerb {
    #[command(flatten)]
    Read(ReadVerb),
    #[command(flatten)]
    Own(migration::Command),
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
}

/// Subcommands of `controller`.
#[derive(Debug, Subcommand)]
pub(crate) enum ControllerVerb {
    #[command(visible_alias = "ls")]
    List,
    #[command(flatten)]
    Member(cluster::MemberCommand),
}

impl From<Invocation> for Command {
    fn from(invocation: Invocation) -> Command {
        use create::Command as Create;
        match invocation {
            Invocation::Direct(command) => command,
            Invocation::Instance(verb) => verb.resolve(),
            Invocation::Volume(VolumeVerb::Basic(verb)) => {
                verb.resolve(Kind::BlockStorage, |new| Command::Create(Create::Volume(new)))
            }
            Invocation::Volume(VolumeVerb::Grow(grow)) => Command::Grow(grow),
            Invocation::Volume(VolumeVerb::Own(own)) => Command::Volume(own),
            Invocation::Volume(VolumeVerb::Protection(verb)) => verb.resolve(Kind::BlockStorage),
            Invocation::Image(verb) => verb.resolve(Kind::Image, Command::Image),
            Invocation::Network(NetworkVerb::Basic(verb)) => {
                verb.resolve(Kind::Network, |new| Command::Create(Create::Network(new)))
            }
            Invocation::Network(NetworkVerb::Net(net)) => Command::Net(net),
            Invocation::Network(NetworkVerb::Routes(routes)) => Command::Routes(routes),
            Invocation::PublicIp(PublicIpVerb::Basic(verb)) => {
                verb.resolve(Kind::PublicIp, |new| Command::Create(Create::PublicIp(new)))
            }
            Invocation::PublicIp(PublicIpVerb::Own(own)) => Command::PublicIp(own),
            Invocation::PublicIp(PublicIpVerb::Protection(verb)) => verb.resolve(Kind::PublicIp),
            Invocation::SecurityGroup(SecurityGroupVerb::Basic(verb)) => {
                verb.resolve(Kind::SecurityGroup, |new| Command::Create(Create::SecurityGroup(new)))
            }
            Invocation::SecurityGroup(SecurityGroupVerb::Own(own)) => Command::SecurityGroup(own),
            Invocation::SshKey(verb) => verb.resolve(Kind::SshKey, Command::SshKey),
            Invocation::Model(verb) => verb.resolve(Kind::Model, Command::Model),
            Invocation::Workspace(verb) => {
                verb.resolve(Kind::Workspace, |new| Command::Create(Create::Workspace(new)))
            }
            Invocation::Tenant(verb) => {
                verb.resolve(Kind::Tenant, |new| Command::Create(Create::Tenant(new)))
            }
            Invocation::Host(HostVerb::Read(verb)) => verb.resolve(Kind::Host),
            Invocation::Host(HostVerb::Own(own)) => Command::Host(own),
            Invocation::Migration(MigrationVerb::Read(verb)) => verb.resolve(Kind::Migration),
            Invocation::Migration(MigrationVerb::Own(own)) => Command::Migration(own),
            Invocation::Migration(MigrationVerb::Delete(args)) => {
                ResourceVerb::Delete(args).resolve(Kind::Migration)
            }
            Invocation::Controller(ControllerVerb::List) => Command::Cluster(cluster::Command::Status),
            Invocation::Controller(ControllerVerb::Member(member)) => {
                Command::Cluster(cluster::Command::Member(member))
            }
        }
    }
}

impl ReadVerb {
    fn resolve(self, kind: Kind) -> Command {
        let kind = KindName(kind);
        match self {
            ReadVerb::List(args) => Command::List(List { kind, args }),
            ReadVerb::Show(args) => Command::Get(Get { kind, args }),
            ReadVerb::Explain(args) => Command::Explain(Explain { kind, args }),
        }
    }
}

impl ResourceVerb {
    fn resolve(self, kind: Kind) -> Command {
        match self {
            ResourceVerb::Read(verb) => verb.resolve(kind),
            ResourceVerb::Edit(args) => Command::Edit(Edit { kind: KindName(kind), args }),
            ResourceVerb::Label(args) => Command::Label(Label { kind: KindName(kind), args }),
            ResourceVerb::Delete(args) => Command::Delete(Delete { kind: KindName(kind), args }),
        }
    }
}

impl ProtectionVerb {
    fn resolve(self, kind: Kind) -> Command {
        let kind = KindName(kind);
        match self {
            ProtectionVerb::Protect(args) => Command::Protect(Protection { kind, args }),
            ProtectionVerb::Unprotect(args) => Command::Unprotect(Protection { kind, args }),
        }
    }
}

impl<New: clap::Args> WithCreate<New> {
    fn resolve(self, kind: Kind, create: fn(New) -> Command) -> Command {
        match self {
            WithCreate::Create(new) => create(new),
            WithCreate::Resource(verb) => verb.resolve(kind),
        }
    }
}

impl<Verb: Subcommand> WithOwn<Verb> {
    fn resolve(self, kind: Kind, own: fn(Verb) -> Command) -> Command {
        match self {
            WithOwn::Own(verb) => own(verb),
            WithOwn::Resource(verb) => verb.resolve(kind),
        }
    }
}

impl InstanceVerb {
    fn resolve(self) -> Command {
        match self {
            InstanceVerb::Basic(verb) => verb.resolve(Kind::Instance, Command::Run),
            InstanceVerb::Remove(args) => Command::Remove(args),
            InstanceVerb::Start(args) => Command::Start(args),
            InstanceVerb::Stop(args) => Command::Stop(args),
            InstanceVerb::Restart(args) => Command::Restart(args),
            InstanceVerb::Resize(args) => Command::Resize(args),
            InstanceVerb::Rebuild(args) => Command::Rebuild(args),
            InstanceVerb::Reinitialize(args) => Command::Reinitialize(args),
            InstanceVerb::UpgradeHardware(args) => Command::UpgradeHardware(args),
            InstanceVerb::SetFailover(args) => Command::SetFailover(args),
            InstanceVerb::Ssh(args) => Command::Ssh(args),
            InstanceVerb::Console(args) => Command::Console(args),
            InstanceVerb::Logs(args) => Command::Logs(args),
            InstanceVerb::Protection(verb) => verb.resolve(Kind::Instance),
        }
    }
}

#[cfg(test)]
mod tests;
