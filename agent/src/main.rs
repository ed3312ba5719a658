//! `rempart-agent`: manages the guests of one host.

use anyhow::{Context as _, bail};
use clap::{CommandFactory as _, Parser as _};
use rempart_agent::admission::{Admission, renewal};
use rempart_agent::backups::Backups;
use rempart_agent::config::{Arguments, CephArguments, JoinArguments, LOG_FILTER, PROGRAM};
use rempart_agent::console::Consoles;
use rempart_agent::disk::ceph::CephPools;
use rempart_agent::disk::fetch::ImageSource;
use rempart_agent::disk::image::ImageStore;
use rempart_agent::disk::local::LocalDisks;
use rempart_agent::disk::usage;
use rempart_agent::disk::volumes::Volumes;
use rempart_agent::execute::{Executor, FirmwareSync};
use rempart_agent::gpus::{self, Gpus};
use rempart_agent::identity::{self, Controllers, JoinTokenSource};
use rempart_agent::layout::DataDir;
use rempart_agent::ledger::{Ledger, SharedLedger};
use rempart_agent::memory::MemoryOffer;
use rempart_agent::migration::{LibvirtPaths, MigrationContext, Migrations};
use rempart_agent::networks::Networks;
use rempart_agent::reconcile::Reconciler;
use rempart_agent::services::{ServiceMonitor, ServiceStates};
use rempart_agent::session::fencing::Fencing;
use rempart_agent::session::introduction::{HelloSource, detect_vcpus, underlay};
use rempart_agent::session::{self, SessionContext};
use rempart_agent::stop::StopSender;
use rempart_agent::uploads::Uploads;
use rempart_agent::vm::libvirt::Libvirt;
use rempart_agent::vm::libvirt::counters::CounterReader;
use rempart_agent::vm::{HostShutdown, Hypervisor};
use rempart_agent::world::HostContext;
use rempart_agent::{fencing, guest_metrics, join, telemetry};
use rempart_daemon::settings::{self, Invocation, SettingsError};
use rempart_daemon::{log, memory, metrics, signals, systemd};
use rempart_net::DataPlane;
use rempart_proto::agent::v1::{Capacity, MigrationSupport};
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;

fn main() -> ExitCode {
    memory::disable_huge_pages();
    if std::env::args_os().nth(1).is_some_and(|first| first == "join") {
        return exit_code(
            join::run(&JoinArguments::parse_from(std::env::args_os().skip(1)))
                .and_then(|summary| print_line(&summary)),
        );
    }
    if std::env::args_os().nth(1).is_some_and(|first| first == "ceph") {
        return exit_code(ceph(CephArguments::parse_from(std::env::args_os().skip(1))));
    }
    let invocation = match settings::load::<Arguments>(Arguments::command(), PROGRAM, std::env::args_os()) {
        Ok(invocation) => invocation,
        Err(error) => return ExitCode::from(error.report("rempart-agent")),
    };
    exit_code(match invocation {
        Invocation::Run(arguments, _) => start(arguments),
        Invocation::Check(arguments, _) => {
            check(&arguments).and_then(|()| print_line("the configuration is valid"))
        }
        Invocation::Print(page) => print_line(page.trim_end()),
    })
}

fn exit_code(outcome: anyhow::Result<()>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Print the error and its causes on one line, never a backtrace.
            let _ = writeln!(std::io::stderr(), "rempart-agent: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a Ceph command for the host that the agent's settings describe.
fn ceph(arguments: CephArguments) -> anyhow::Result<()> {
    let config = arguments.config.map(|file| format!("--config={file}"));
    let line = std::iter::once("rempart-agent".to_owned()).chain(config).map(std::ffi::OsString::from);
    let advice = "run rempart-agent join first, or name their file with --config";
    let agent = match settings::load::<Arguments>(Arguments::command(), PROGRAM, line) {
        Ok(Invocation::Run(agent, _)) => agent,
        Ok(_) => bail!("the agent's settings are missing; {advice}"),
        Err(SettingsError::CommandLine(error)) => {
            let settings = error.get(clap::error::ContextKind::InvalidArg).map(|names| format!(" ({names})"));
            bail!("the agent's settings are missing or incomplete{}; {advice}", settings.unwrap_or_default())
        }
        Err(error) => bail!("{error}"),
    };
    let memory = MemoryOffer::detect(agent.memory_mib).context("detecting the memory")?;
    let before_mib = memory.mib();
    print_line(&rempart_ceph::run(arguments.command, &agent.data_dir, &agent.host)?)?;
    match memory.mib() {
        mib if mib == before_mib => Ok(()),
        mib => print_line(&format!(
            "Beside Ceph, this host now offers {mib} MiB to guests, instead of {before_mib}."
        )),
    }
}

/// Checks the list of GPUs, and that the join token file exists unless the host has already joined.
fn check(arguments: &Arguments) -> anyhow::Result<()> {
    gpus::check_distinct(&arguments.gpus).map_err(anyhow::Error::msg)?;
    let joined = DataDir::new(std::path::absolute(&arguments.data_dir)?).identity_dir().join("identity.json");
    match &arguments.join_token_file {
        Some(token) if !token.exists() && !joined.exists() => bail!(
            "join-token-file: {} does not exist, and this host has not joined yet; create a token with rempart-controller token \
             join --host {}",
            token.display(),
            arguments.host
        ),
        _ => Ok(()),
    }
}

fn print_line(line: &str) -> anyhow::Result<()> {
    writeln!(std::io::stdout(), "{line}").context("writing to standard output")
}

fn start(arguments: Arguments) -> anyhow::Result<()> {
    gpus::check_distinct(&arguments.gpus).map_err(anyhow::Error::msg)?;
    log::init(&arguments.log, LOG_FILTER);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let outcome = runtime.block_on(run(arguments));
    // A call that blocks in the hypervisor's library must not keep the process alive.
    runtime.shutdown_background();
    outcome
}

async fn run(arguments: Arguments) -> anyhow::Result<()> {
    // Install the handlers first, so that a SIGTERM during startup is not missed.
    let shutdown = signals::listen().context("installing signal handlers")?;
    let metrics_listener = match arguments.metrics_listen.0 {
        Some(address) => Some(TcpListener::bind(address).await.with_context(|| {
            format!("listening on {address} for metrics; free that address, or choose another with --metrics-listen")
        })?),
        None => None,
    };
    let data_dir = std::path::absolute(&arguments.data_dir)?;
    let memory_dir = rempart_agent::config::runtime_dir(&data_dir).join("serial-logs");
    let data = DataDir::new(data_dir).with_swtpm_dir(arguments.libvirt_swtpm_dir).with_memory_dir(memory_dir);
    let _lock = data.prepare()?;
    let image_dir = std::path::absolute(arguments.image_dir.unwrap_or_else(|| data.images_dir()))?;
    std::fs::create_dir_all(&image_dir).with_context(|| format!("{}", image_dir.display()))?;
    data.sweep(&image_dir)?;
    let boot_id = std::fs::read_to_string(&arguments.boot_id_file)
        .with_context(|| format!("{}", arguments.boot_id_file.display()))?
        .trim()
        .to_owned();
    if boot_id.is_empty() {
        bail!("{} is empty", arguments.boot_id_file.display());
    }
    let disk = usage::measure(&data, &image_dir, arguments.disk_mib).context("measuring disk usage")?;
    let memory = MemoryOffer::detect(arguments.memory_mib).context("detecting the memory")?;
    let capacity = Capacity {
        vcpus: arguments.vcpus.unwrap_or(detect_vcpus().context("detecting the CPUs")?),
        memory_mib: memory.mib(),
        disk_mib: disk.offered_mib,
    };
    let admission = Admission::open(data.identity_dir().join("refused"));
    let ledger = SharedLedger::new(Ledger::open(&data.ledger_dir())?.await_confirmation(&boot_id))
        .with_admission(admission.clone());
    let gpus = Gpus::new(arguments.gpus, "/".into(), data.gpus_dir());
    let host_shutdown = HostShutdown::from_file(arguments.libvirt_guests_file);
    let libvirt = Arc::new(
        Libvirt::connect(&arguments.libvirt_uri)?
            .heeding(host_shutdown)
            .with_log_dir(arguments.migration.libvirt_log_dir.clone()),
    );
    let hypervisor: Arc<dyn Hypervisor> = libvirt.clone();
    let images = ImageStore::new(image_dir, data.image_records_dir());
    let host = HostContext { boot_id: boot_id.clone(), data, images };
    tracing::info!(host = arguments.host, zone = arguments.zone, boot_id, ?capacity, "starting");

    let (stopper, stop) = StopSender::new();
    let token = arguments
        .join_token
        .map(JoinTokenSource::Text)
        .or(arguments.join_token_file.map(JoinTokenSource::File));
    let identity_dir = host.data.identity_dir();
    let identity = tokio::select! {
        established = identity::establish(&identity_dir, &arguments.host, token.as_ref()) => established?,
        () = shutdown.to_end() => return Ok(()),
    };
    let credentials = identity.credentials.clone();
    let notes = identity_dir.join("controllers.json");
    let controllers = Controllers::persisted(arguments.controllers, credentials.clone(), Some(notes));
    tokio::spawn(renewal::keep_certificate(identity, controllers.clone(), admission.clone(), stop.clone()));
    tokio::spawn(admission.check_at_startup(controllers.clone()));
    let network = arguments.network.host(host.data.root());

    let plane = network.clone().map(|network| DataPlane::new(network, tokio::runtime::Handle::current()));
    let networks = plane.map(|plane| Networks::new(plane, ledger.clone(), host.data.clone()));
    let ceph = CephPools::new(host.data.pools_dir(), arguments.host.clone(), boot_id.clone());
    let volumes = Volumes {
        data: host.data.clone(),
        keys: ledger.keys().clone(),
        directories: arguments.pools,
        ceph: ceph.clone(),
    };
    let uploads = Uploads::default();
    let consoles = Consoles::new(
        volumes.clone(),
        ledger.clone(),
        uploads.clone(),
        hypervisor.clone(),
        controllers.clone(),
        networks.clone(),
    );
    let source = ImageSource::new(controllers.clone(), stop.clone());
    let backups = Backups::new(
        controllers.clone(),
        volumes.clone(),
        arguments.backup_mib_per_second,
        arguments.backup_full_read_days,
        stop.clone(),
    )
    .allowing(arguments.bucket_networks);
    tokio::spawn(backups.clone().run(ledger.clone()));
    let disks = Arc::new(LocalDisks {
        volumes: volumes.clone(),
        images: host.images.clone(),
        source,
        backups: Arc::new(backups),
        offered_mib: arguments.disk_mib,
    });
    let fencing = Fencing::new(host.data.clone());
    let services = ServiceStates::default();
    let executor = Executor {
        host,
        hypervisor: hypervisor.clone(),
        disks,
        image_grace: Duration::from_secs(arguments.image_grace_seconds),
        ledger: ledger.clone(),
        networks: networks.clone(),
        gpus: gpus.clone(),
        services: services.clone(),
        uploads,
    };
    fencing::SubstituteWatches::spawn(executor.clone(), volumes.clone())?;
    fencing::spawn_link_cleaner(ledger.clone(), volumes.clone())?;
    FirmwareSync::spawn(executor.clone())?;
    let (core, notify, observations) =
        Reconciler::new(executor.clone(), Duration::from_secs(arguments.look_every_seconds));
    ServiceMonitor::spawn(services.clone(), ledger.clone(), hypervisor.clone(), notify.clone())?;
    gpus.clone().spawn_monitor(ledger.clone(), hypervisor.clone())?;
    let (counters, interval) =
        (CounterReader::new(&arguments.libvirt_uri), Duration::from_secs(arguments.sample_seconds));
    guest_metrics::spawn(
        counters,
        interval,
        ledger.clone(),
        services,
        networks.clone(),
        controllers.clone(),
    )?;

    let address = arguments.migration.address(arguments.network.tunnel_address);
    let migration = MigrationSupport {
        max_parallel: arguments.migration.max_migrations,
        receives: address.is_some(),
        preflight: true,
    };
    let migrations = Migrations::new(MigrationContext {
        executor,
        volumes,
        migrator: libvirt,
        credentials,
        address,
        libvirt: LibvirtPaths::new(&arguments.libvirt_uri, arguments.migration.libvirt_log_dir.clone()),
        settings: arguments.migration,
        notify: notify.clone(),
    });
    tokio::spawn(migrations.clone().run(observations.clone(), stop.clone()));
    let open_port = move || migrations.open_port();
    // A port that the kernel chooses is known only once it is open.
    let address = match address {
        Some(any) if any.port() == 0 && network.is_some() => {
            tokio::task::spawn_blocking(open_port.clone()).await?.ok().or(address)
        }
        fixed => fixed,
    };
    let underlay = network.zip(address).map(|(network, address)| underlay(&network, address));
    let introduction = HelloSource {
        host: arguments.host,
        zone: arguments.zone,
        boot_id,
        system_uuid: rempart_agent::session::introduction::detect_system_uuid(),
        capacity,
        memory: Some(memory),
        disk: Some(disk),
        underlay,
        migration: Some(migration),
        hypervisor,
        ledger: ledger.clone(),
        gpus,
    };
    tokio::spawn(consoles.clone().maintain_logs(arguments.serial_log_max_bytes, stop.clone()));
    let introduction = Arc::new(introduction);
    if let Some(networks) = &networks {
        tokio::spawn(networks.clone().run(stop.clone()));
        tokio::spawn(networks.clone().run_checks(move || open_port().err(), stop.clone()));
    }
    let counted = networks.clone();
    let context = SessionContext {
        network_reports: networks.as_deref().map(Networks::reports).unwrap_or_default(),
        hello_source: introduction,
        ledger,
        notify,
        networks,
        observations,
        ceph,
        fencing,
        consoles,
        stop: stop.clone(),
    };
    tokio::spawn(session::fencing::publish_pool_changes(context.clone()));
    tokio::spawn(session::fencing::follow_blocklist(context.clone()));
    // Never stopped, so that metrics stay available during shutdown.
    let (_serving, serves) = watch::channel(false);
    if let Some(listener) = metrics_listener {
        let handle = metrics::install_recorder("rempart-agent", env!("CARGO_PKG_VERSION"))?;
        let observations = context.observations.clone();
        let refresh_metrics = move || {
            telemetry::update_gauges(&observations);
            let networks = counted.as_deref();
            let mut metrics = telemetry::traffic(networks.map(Networks::traffic).unwrap_or_default());
            telemetry::connections(
                &mut metrics,
                networks.map(Networks::connection_usage).unwrap_or_default(),
            );
            telemetry::balancers(&mut metrics, networks.map(Networks::balancer_traffic).unwrap_or_default());
            telemetry::nat_gateways(&mut metrics, networks.map(Networks::nat_traffic).unwrap_or_default());
            telemetry::proxies(&mut metrics, networks.map(Networks::proxies).unwrap_or_default());
            metrics
        };
        tokio::spawn(metrics::serve(listener, handle, refresh_metrics, serves));
    }
    let mut core = tokio::spawn(core.run(stop));
    let dialling = tokio::spawn(session::run(controllers, context));

    systemd::notify(systemd::NotifyState::Ready);
    tokio::select! {
        () = shutdown.to_end() => {}
        ended = &mut core => bail!("the reconciler exited unexpectedly: {ended:?}"),
    }
    tracing::info!("stopping; guests keep running");
    stopper.stop();
    dialling.await?;
    core.await?;
    Ok(())
}
