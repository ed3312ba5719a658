//! The two daemons of RGW on a server.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;

use super::certificates::Identity;
use super::{ADMIN_PORT, GUARDED_PORT};
use crate::error::refuse;
use crate::setup::server::give_to_ceph;
use crate::setup::{await_daemon, systemd};
use crate::tool::ClusterAccess;
use crate::{CephError, files};

/// The settings of a daemon.
pub(super) struct Daemon {
    /// The cephx user ID, without the prefix `client.`.
    id: String,
    pub(super) address: SocketAddr,
    /// The name in its certificate; none if it has no TLS.
    subject: Option<String>,
    options: &'static [(&'static str, &'static str)],
}

impl Daemon {
    /// Returns the daemon that only this server's guard can reach.
    pub(super) fn behind_guard(host: &str) -> Daemon {
        Daemon {
            id: format!("rgw.{host}"),
            address: (Ipv4Addr::LOCALHOST, GUARDED_PORT).into(),
            subject: None,
            options: &[
                // The guard looks keys up in the admin API, and passes no request on to it.
                ("rgw_enable_apis", "s3,admin"),
                ("rgw_admin_entry", rempart_s3_guard::ADMIN_ENTRY),
                // Clients name their own region when they create a bucket.
                ("rgw_relaxed_region_enforcement", "true"),
                ("rgw_trust_forwarded_https", "true"),
                ("rgw_remote_addr_param", "HTTP_X_FORWARDED_FOR"),
                // By default, it also formats debug messages that it only keeps in memory, which slows small requests down by a third.
                ("debug_rgw", "1/1"),
            ],
        }
    }

    /// Returns the daemon that serves the admin API on `address`.
    pub(super) fn for_controllers(host: &str, address: IpAddr) -> Daemon {
        Daemon {
            id: format!("rgw-admin.{host}"),
            address: SocketAddr::new(address, ADMIN_PORT),
            subject: Some(address.to_string()),
            // Its access log would show secret keys, which the admin API takes in the query.
            options: &[
                ("rgw_enable_apis", "admin"),
                ("debug_rgw", "0/0"),
                ("debug_rgw_access", "0/0"),
                ("rgw_thread_pool_size", "32"),
            ],
        }
    }

    pub(super) fn directory(&self) -> PathBuf {
        PathBuf::from(format!("/var/lib/ceph/radosgw/ceph-{}", self.id))
    }

    /// Returns the file that describes the settings with which the daemon was last started.
    fn stamp(&self) -> PathBuf {
        self.directory().join("started-with")
    }

    /// Returns the listener, as an option of RGW's front end.
    fn listener(&self) -> String {
        let prefix = if self.subject.is_some() { "ssl_" } else { "" };
        format!("{prefix}endpoint={}", self.address)
    }

    pub(super) fn was_started_with(&self, listener: &str) -> bool {
        files::read(&self.stamp()).is_ok_and(|stamp| stamp.lines().next() == Some(listener))
    }

    /// Refuses a port that another program uses.
    pub(super) fn check_port(&self) -> Result<(), CephError> {
        if !self.was_started_with(&self.listener()) && TcpListener::bind(self.address).is_err() {
            refuse!(
                "another program uses port {} of this server, which the gateway needs; stop it",
                self.address.port()
            );
        }
        Ok(())
    }

    /// Starts the daemon, with a certificate from `authority` if it needs one. A running one is restarted only if its settings change.
    pub(super) fn start(&self, admin: &ClusterAccess, authority: &Identity) -> Result<(), CephError> {
        let directory = self.directory();
        let entity = format!("client.{}", self.id);
        let subject = self.subject.as_deref().unwrap_or_default();
        let settings = format!("{}\n{subject}\n{:?}\n{}", self.listener(), self.options, authority.chain);
        if files::read(&self.stamp()).ok().as_ref() != Some(&settings) {
            let capabilities = ["mon", "allow rw", "mgr", "allow rw", "osd", "allow rwx tag rgw *=*"];
            let keyring =
                admin.call("ceph", &["auth", "get-or-create", &entity]).arguments(&capabilities).run()?;
            files::create_directory(&directory, 0o700)?;
            files::replace(&directory.join("keyring"), &keyring, 0o600)?;
            // Otherwise a small response waits 40 ms for an acknowledgement of its headers.
            let mut frontend = format!("beast {} tcp_nodelay=1", self.listener());
            let tls = directory.join("tls.pem");
            if let Some(subject) = &self.subject {
                files::replace(&tls, &authority.issue(vec![subject.clone()])?.to_pem(), 0o600)?;
                frontend += &format!(" ssl_certificate={}", tls.display());
            }
            give_to_ceph(&directory)?;
            for (option, value) in self.options.iter().chain([&("rgw_frontends", frontend.as_str())]) {
                // Ceph 16 does not know `debug_rgw_access`, but keeps it for the upgrade to a version that does.
                admin.ceph(&["config", "set", &entity, option, value, "--force"])?;
            }
            systemd::stop("radosgw", &self.id)?;
            if self.subject.is_none() {
                // A daemon that had no guard had the private key.
                let _ = std::fs::remove_file(tls);
            }
            files::replace(&self.stamp(), &settings, 0o600)?;
        }
        let unit = systemd::enable("radosgw", &self.id)?;
        await_daemon(&unit, || Ok(TcpStream::connect(self.address).is_ok()))
    }
}
