//! Starts the tasks of [`crate::leader`]. They wait on every controller until it leads, except that each unwraps the workspace keys.

use std::sync::Arc;
use std::time::Duration;

use super::background::BackgroundTasks;
use super::core::Core;
use super::services::{Services, cluster_version_limit};
use crate::config::{BlobOptions, RunArgs};
use crate::leader::certificate_orders::{AcmeClient, CertificateOrders};
use crate::leader::control_plane_backups::BackupScheduler;
use crate::leader::downloads::downloader::Downloader;
use crate::leader::downloads::images::ImageDownloads;
use crate::leader::downloads::models::ModelDownloads;
use crate::leader::notifications::{DeliveryLimits, Mailer, Notifier, WebhookClient};
use crate::leader::object_accounts::AccountReconciler;
use crate::leader::sole_copies::SoleCopies;
use crate::leader::{audit_checkpoints, reconcile};
use crate::object_gateway::GatewayClients;
use crate::workspace_keys::{Custodian, KeyServices};

/// Starts all of them. The control plane's backups include `explicit_settings`.
pub(super) fn spawn(
    background: &mut BackgroundTasks,
    settings: &RunArgs,
    explicit_settings: toml::Table,
    core: &Core,
    services: &Services,
) -> anyhow::Result<()> {
    let Core { node, replica, keys, .. } = core;
    let Services { http, service, .. } = services;
    background.spawn("reconciling", reconcilers(settings, core, services));

    let (models, images) = downloads(&settings.blobs, core, services);
    background.spawn("model downloads", replica.once_served(models.run()));
    background.spawn("image downloads", replica.once_served(images.run()));

    let ca_file = settings.acme.acme_ca_file.as_deref();
    let acme = settings.acme.acme_directory.clone().map(|directory| AcmeClient::new(directory, ca_file));
    let orders = CertificateOrders {
        node: node.clone(),
        replica: replica.clone(),
        sealer: keys.sealer.clone(),
        fleet: services.fleet.clone(),
        client: acme.transpose().map_err(anyhow::Error::msg)?,
    };
    background.spawn("certificate orders", replica.once_served(orders.run()));

    let gateways = GatewayClients::new(keys.sealer.clone());
    let accounts = AccountReconciler { node: node.clone(), replica: replica.clone(), gateways };
    background.spawn("object storage accounts", replica.once_served(accounts.run()));
    background.spawn("notifier", replica.once_served(notifier(settings, core, services).run()));

    let networks = settings.workspace_keys.key_service_networks.clone();
    let custodian = Custodian {
        node: node.clone(),
        replica: replica.clone(),
        keyring: services.keyring.clone(),
        services: KeyServices::new(core.cluster_dir.clone(), keys.sealer.clone(), networks),
        destruction_seconds: settings.workspace_keys.key_destruction_seconds,
    };
    background.spawn("workspace keys", replica.once_served(custodian.run()));

    background.spawn("backup dispatcher", replica.once_served(services.volume_backups.clone().run()));
    let scheduler = BackupScheduler {
        node: node.clone(),
        replica: replica.clone(),
        backups: http.backups.clone(),
        blobs: services.blobs.clone(),
        relays: services.relays.clone(),
        cluster_dir: core.cluster_dir.clone(),
        sealer: keys.sealer.clone(),
        settings: explicit_settings,
    };
    background.spawn("control plane backups", replica.once_served(scheduler.run()));

    let log_server = settings.log_server.client()?;
    let stream = http.audit_trail.clone().stream(log_server, node.clone(), replica.clone(), service.clone());
    background.spawn("audit stream", replica.once_served(stream));
    let checkpoints = audit_checkpoints::run(http.audit_tree.clone(), node.clone(), replica.clone());
    background.spawn("audit checkpoints", replica.once_served(checkpoints));
    Ok(())
}

fn reconcilers(settings: &RunArgs, core: &Core, services: &Services) -> impl Future<Output = ()> + use<> {
    let cluster = &core.keys.cluster;
    let founding = reconcile::FoundingSettings {
        cluster_id: cluster.cluster_id,
        region: cluster.region.clone(),
        zones: cluster.zones.clone(),
        network_policy: cluster.network_policy,
        encrypts_volumes: cluster.encrypts_volumes,
    };
    let sole_copies = SoleCopies {
        node: core.node.clone(),
        peers: core.peers.clone(),
        blobs: services.blobs.clone(),
        store: core.store.clone(),
    };
    reconcile::run(
        core.node.clone(),
        core.replica.clone(),
        services.fleet.clone(),
        founding,
        replica_queries(services, sole_copies),
        core.projection.pressure(),
        reconcile::Settings {
            deadline_percent: settings.deadline_percent,
            compare_every: Duration::from_secs(settings.compare_seconds),
            cluster_version_limit: cluster_version_limit(settings),
            secrets: core.keys.sealer.clone(),
        },
    )
}

/// Returns the leader's downloads, each with the networks that its URLs may reach.
fn downloads(options: &BlobOptions, core: &Core, services: &Services) -> (ModelDownloads, ImageDownloads) {
    let (of_operators, of_tenants) = (&options.download_networks[..], &options.tenant_download_networks[..]);
    let models = ModelDownloads {
        node: core.node.clone(),
        replica: core.replica.clone(),
        blobs: services.blobs.clone(),
        sealer: core.keys.sealer.clone(),
        downloader: Downloader::for_operators(of_operators, options.proxy()),
        max_bytes: options.upload_max_bytes,
    };
    let images = ImageDownloads {
        node: core.node.clone(),
        replica: core.replica.clone(),
        blobs: services.blobs.clone(),
        for_operators: Downloader::for_operators(of_operators, options.proxy()),
        for_tenants: Downloader::for_tenants(of_tenants, options.proxy()),
        for_catalogue: Downloader::for_operators(&[of_operators, of_tenants].concat(), options.proxy()),
        catalogue: services.http.distributions.clone(),
        max_bytes: options.upload_max_bytes,
        max_decompressed_bytes: options.decompress_max_bytes,
    };
    (models, images)
}

fn notifier(settings: &RunArgs, core: &Core, services: &Services) -> Notifier {
    let options = settings.notifications.clone();
    Notifier {
        node: core.node.clone(),
        replica: core.replica.clone(),
        sealer: core.keys.sealer.clone(),
        mailer: options.smtp_url.zip(options.smtp_from).map(|(server, sender)| Mailer { server, sender }),
        webhooks: WebhookClient { allowed: options.webhook_networks, proxy: settings.blobs.proxy() },
        limits: DeliveryLimits::new(options.emails_per_hour).into(),
        public_url: services.http.public_url.clone(),
    }
}

/// Builds the reconcilers' interface for querying other controllers and reporting blocked removals.
fn replica_queries(services: &Services, sole_copies: SoleCopies) -> reconcile::ReplicaAccess {
    let service = services.service.clone();
    let fetch_reports: reconcile::FetchReports = Arc::new(move || {
        let service = service.clone();
        Box::pin(async move { service.reports().await })
    });
    let service = services.service.clone();
    let fetch_addresses: reconcile::FetchAddresses = Arc::new(move |id, address| {
        let service = service.clone();
        Box::pin(async move { service.addresses_of(id, &address).await })
    });
    let sole_copies = Arc::new(sole_copies);
    let check_leaving: reconcile::CheckLeaving = Arc::new(move |id| {
        let sole_copies = sole_copies.clone();
        Box::pin(async move { sole_copies.only_on(id).await })
    });
    reconcile::ReplicaAccess {
        fetch_reports,
        fetch_addresses,
        check_leaving,
        held_up: services.held_up.clone(),
    }
}
