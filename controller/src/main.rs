//! `rempart-controller`.

mod setup;

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::CommandFactory as _;
use rempart_api::fleet_network::NetworkPolicy;
use rempart_backup_repository::key;
use rempart_controller::auth::TokenAudience;
use rempart_controller::backup;
use rempart_controller::config::{
    BackupArgs, BackupKey, Cli, Command, InitArgs, JoinArgs, JoinTokenOptions, PROGRAM, ProtectionOptions,
    TokenArgs, TokenKind, VolumeKey,
};
use rempart_controller::leader::downloads::decompressor;
use rempart_controller::pki::token::{JoinScope, mint};
use rempart_controller::pki::{self, ClusterDir, ClusterIdentity, FIRST_CERTIFICATE_LIFETIME};
use rempart_daemon::log::LogSettings;
use rempart_daemon::settings::{self, Invocation, SettingsError, Sources};
use rempart_daemon::{files, log, memory};
use rempart_key_wrapping::pkcs11;
use rempart_mutual_tls::{Identity, WebTls};

/// Default log filter, unless REMPART_LOG is set. openraft logs its internals, and warns of every heartbeat to an unreachable peer;
/// our adapter logs the useful part once.
const LOG_FILTER: &str = "info,openraft=error,sqlx=warn";

fn main() -> ExitCode {
    memory::disable_huge_pages();
    // This comes first, so that the process never reads a setting.
    if std::env::args_os().nth(1).is_some_and(|command| command == decompressor::COMMAND) {
        return decompressor::main();
    }
    if std::env::args_os().nth(1).is_some_and(|command| command == pkcs11::COMMAND) {
        return pkcs11::main();
    }
    let invocation = match settings::load(Cli::command(), PROGRAM, std::env::args_os()) {
        Ok(invocation) => invocation,
        Err(error) => return ExitCode::from(error.report("rempart-controller")),
    };
    match dispatch(invocation) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => match error.downcast_ref::<SettingsError>() {
            Some(settings_error) => ExitCode::from(settings_error.report("rempart-controller")),
            None => {
                // For a human reader: the error and its causes on one line, without a backtrace.
                let _ = writeln!(std::io::stderr(), "rempart-controller: {error:#}");
                ExitCode::FAILURE
            }
        },
    }
}

fn dispatch(invocation: Invocation<Cli>) -> anyhow::Result<()> {
    match invocation {
        Invocation::Run(cli, sources) => command(cli, &sources),
        Invocation::Check(Cli { command: Command::Run(settings) }, sources) => {
            settings
                .check()
                .and_then(|()| settings.check_closely())
                .map_err(|fault| invalid(&sources, fault))?;
            if let (Some(certificate), Some(key)) =
                (&settings.certificates.http_tls_cert, &settings.certificates.http_tls_key)
            {
                WebTls::read(certificate, key).context("TLS configuration of the REST API")?;
            }
            print_line("the configuration is valid")
        }
        Invocation::Check(..) => bail!("config check accepts only the flags of run"),
        Invocation::Print(page) => print_line(page.trim_end()),
    }
}

fn invalid(sources: &Sources, (setting, why): (&str, String)) -> SettingsError {
    SettingsError::Invalid { location: sources.location(setting), why }
}

fn command(cli: Cli, sources: &Sources) -> anyhow::Result<()> {
    match cli.command {
        Command::Setup(arguments) => setup::setup(&arguments),
        Command::Init(arguments) => init(&arguments),
        Command::Join(arguments) => {
            // Warnings show the operator why the join is waiting.
            log::init(&LogSettings::default(), "warn");
            match &arguments.dir {
                Some(dir) => join(dir, &arguments),
                None => setup::join(&arguments),
            }
        }
        Command::Token(arguments) => token(&arguments),
        Command::RootKey(arguments) => setup::root_key(arguments),
        Command::BackupKey(arguments) => backup_key(&arguments),
        Command::Backup(arguments) => backup(arguments),
        Command::Recover(arguments) => setup::recover(&arguments),
        Command::Restore(arguments) => setup::restore(arguments),
        Command::VolumeKey(arguments) => volume_key(&arguments),
        Command::Run(settings) => {
            settings.check().map_err(|fault| invalid(sources, fault))?;
            log::init(&settings.log, LOG_FILTER);
            files::raise_limit();
            let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
            runtime.block_on(rempart_controller::run(*settings, sources.explicit.clone()))
        }
    }
}

fn init(arguments: &InitArgs) -> anyhow::Result<()> {
    rempart_api::check_short_name(&arguments.region).context("--region")?;
    for zone in &arguments.zones {
        rempart_api::check_zone(zone).context("--zones")?;
    }
    let cluster = ClusterIdentity {
        cluster_id: uuid::Uuid::now_v7(),
        region: arguments.region.clone(),
        zones: arguments.zones.clone(),
        network_policy: Some(NetworkPolicy {
            unencrypted_tunnels: arguments.unencrypted_tunnels,
            ..NetworkPolicy::initial(false)
        }),
        encrypts_volumes: !arguments.unencrypted_volumes,
    };
    let options = ProtectionOptions { key_service: arguments.key_service.clone(), no_tpm: false };
    let dir = ClusterDir::new(&arguments.dir).protected_by(setup::tested_protection(&options, false)?);
    dir.init(&cluster, arguments.replica_id, FIRST_CERTIFICATE_LIFETIME)?;
    print_line(&format!(
        "cluster {} initialised; {} holds the keys of controller {}\n{}",
        cluster.cluster_id,
        arguments.dir.display(),
        arguments.replica_id,
        dir.protection()?.describe()
    ))
}

fn join(dir: &Path, arguments: &JoinArgs) -> anyhow::Result<()> {
    let cluster_dir =
        ClusterDir::new(dir).protected_by(setup::tested_protection(&arguments.server.protection, false)?);
    let token = setup::join_token(arguments)?;
    let timeout = Duration::from_secs(arguments.patience_seconds);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let joined = runtime.block_on(pki::join(&cluster_dir, &token, None, timeout))?;
    print_line(&format!("controller {} joined; {} holds its keys", joined.replica_id, dir.display()))
}

fn backup_key(arguments: &BackupKey) -> anyhow::Result<()> {
    let (path, identity) = (&arguments.to, key::Identity::generate()?);
    let public = identity.recipient()?;
    let file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let mut file =
        file.with_context(|| format!("creating {} (an existing key is never overwritten)", path.display()))?;
    let text = format!("# public key: {public}\n{}\n", identity.to_text());
    file.write_all(text.as_bytes())
        .and_then(|()| file.sync_all())
        .with_context(|| path.display().to_string())?;
    print_line(&public.to_string())
}

fn volume_key(arguments: &VolumeKey) -> anyhow::Result<()> {
    let path = arguments.root_key.display();
    let text = fs::read_to_string(&arguments.root_key).with_context(|| path.to_string())?;
    let root = pki::RootKey::parse(text.as_bytes()).map_err(|why| anyhow::anyhow!("{path}: {why}"))?;
    let key = key::Identity::from_bytes(root.sealer().backup_key(arguments.workspace));
    print_line(&format!("# volume backups of workspace {}\n{}", arguments.workspace, key.to_text()))
}

fn backup(arguments: BackupArgs) -> anyhow::Result<()> {
    let BackupArgs { cluster_dir, data_dir, database_url, postgres_user, without_log, recipient, to } =
        arguments;
    let file = to.display().to_string();
    let settings = backup::offline::OfflineBackupSettings {
        cluster_dir,
        data_dir,
        database_url,
        postgres_user,
        without_log,
        recipients: recipient,
        output: to,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let backup::offline::BackupResult { header: head, resources, audit_rows: audit, missing } =
        runtime.block_on(backup::offline::take(settings))?;
    print_line(&format!("{file}: {}", describe_backup(&head, resources as u64, audit)))?;
    for gap in missing {
        print_line(&format!(
            "not included: the audit trail of entries {} to {}, and their usage records",
            gap.start(),
            gap.end()
        ))?;
    }
    print_line(
        "If several controllers remain, restore the backup with the highest term and, among those, the most entries \
         (docs/operating/backup.md)",
    )
}

/// Describes a backup's contents.
fn describe_backup(head: &backup::BackupHeader, resources: u64, audit: u64) -> String {
    let backup::BackupHeader {
        backup_id, cluster_id, region, taken_at, version, applied_index, term, ..
    } = head;
    let term = term.map(|term| format!(" of term {term}")).unwrap_or_default();
    format!(
        "backup {backup_id} of cluster {cluster_id} (region {region}), taken {taken_at} by version {version}: entries up to \
         {applied_index}{term}, {resources} resources, {audit} audit records"
    )
}

fn token(arguments: &TokenArgs) -> anyhow::Result<()> {
    if let Some(TokenKind::Join(arguments)) = &arguments.sort {
        return join_token(arguments);
    }
    let Some(subject) = &arguments.subject else { bail!("--subject is required") };
    let dir = setup::cluster_dir(arguments.cluster_dir.as_deref())?;
    let lifetime = Duration::from_secs(arguments.lifetime_seconds);
    if arguments.emergency {
        return print_line(&dir.issuer()?.issue_emergency(subject, lifetime)?);
    }
    print_line(&dir.issuer()?.issue(TokenAudience::Api, subject, lifetime)?)
}

fn join_token(arguments: &JoinTokenOptions) -> anyhow::Result<()> {
    let mut tokens = Vec::new();
    for host in &arguments.host {
        rempart_api::check_short_name(host).context("--host")?;
        tokens.push(JoinScope::One(Identity::Host(host.clone())));
    }
    tokens.extend(arguments.controller.map(|id| JoinScope::One(Identity::Controller(id))));
    if tokens.is_empty() {
        tokens.push(JoinScope::NewHosts);
    }
    let dir = setup::cluster_dir(arguments.cluster_dir.as_deref())?;
    let configured = arguments.peers.iter().cloned().collect();
    let controllers = setup::controllers(&dir, configured)?;
    let lifetime = Duration::from_secs(arguments.lifetime_seconds);
    for admits in &tokens {
        let token = mint(&dir, admits, arguments.zone.as_deref(), controllers.clone(), lifetime)?;
        print_line(&token.to_text())?;
    }
    Ok(())
}

fn print_line(line: &str) -> anyhow::Result<()> {
    writeln!(std::io::stdout(), "{line}").context("writing to standard output")
}
