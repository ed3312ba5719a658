//! `recover`: makes a server with the Debian package the first controller of a cluster whose controllers are all lost.

use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs as _};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail};
use rempart_controller::backup::restore::RestoreSettings;
use rempart_controller::config::{PROGRAM, RecoverArgs};
use rempart_daemon::provision;
use tokio::runtime::Runtime;
use toml::{Table, Value};

use super::restore::StoredBackups;
use super::{ACCOUNT, CLUSTER_DIR, DATA_DIR, INTERNAL_PORT, next_steps};
use crate::print_line;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const LISTENERS: [&str; 3] = ["http-listen", "operator-listen", "metrics-listen"];

/// Runs `recover`.
pub(crate) fn recover(arguments: &RecoverArgs) -> anyhow::Result<()> {
    if Path::new(PROGRAM.default_file).exists() {
        bail!(
            "this server is already a controller. To complete an interrupted recovery, run rempart-controller setup. To replace \
             this controller, stop it, and move {}, {CLUSTER_DIR} and {DATA_DIR} away",
            PROGRAM.default_file
        );
    }
    let server = &arguments.server;
    let mut preflight = super::check_prerequisites();
    preflight.check_result(super::tls_files(server));
    let protection = super::check_protection(&mut preflight, server);
    let address = preflight.check_result(server.address.map_or_else(provision::only_address, Ok));
    preflight.finish()?;
    let address = address.context("this server has no address")?;
    super::check_ports(address).finish()?;
    let internal = SocketAddr::new(address, INTERNAL_PORT);

    let runtime = Runtime::new()?;
    let stored = StoredBackups::find(&arguments.kit, &runtime)?;
    check_controllers_are_gone(stored.0[0].controllers())?;
    let mut settings = RestoreSettings {
        cluster_dir: CLUSTER_DIR.into(),
        protection,
        data_dir: DATA_DIR.into(),
        replica_id: None,
        address: internal.to_string(),
        incarnation: arguments.incarnation,
        database_url: None,
        postgres_user: ACCOUNT.to_owned(),
    };
    let (verified, chosen) = stored.verify(&mut settings, arguments.time.as_deref())?;
    stored.fetch_files(&verified, Path::new(DATA_DIR), true)?;
    let replica_id = verified.replica_id;
    let hosts = verified.host_names();
    runtime.block_on(verified.write())?;

    let saved = chosen.settings().restore(Path::new(CLUSTER_DIR))?;
    let mut settings = super::default_settings(replica_id, internal, None);
    adopt(&mut settings, saved, address);
    super::write(server, settings, "rempart-controller recover")?;
    let installed = super::installed()?.context("the configuration file has disappeared")?;
    super::start(&installed)?;
    next_steps::set_up_recovered_operator(&installed)?;
    // Enrolling under an old host's name declares its volumes lost if they are not here, which only the operator can judge.
    if !hosts.contains(&provision::host_name()) {
        next_steps::run_guests(&installed, server)?;
    }
    super::print_protection(&installed, server, Some(&arguments.kit))?;
    print_line(&format!(
        "\nThe cluster is recovered, and all earlier tokens are invalid. It is read-only until its hosts have reported: rempart \
         cluster status\n\
         - A host that still runs connects by itself if {internal} is the address of a former controller. Otherwise, add that \
         address to `controllers` in its /etc/rempart/agent.toml, and restart rempart-agent.\n\
         - To enrol a reinstalled host under its name, run rempart-controller token join --host NAME here, and rempart-agent join \
         there.\n\
         - To go on without a host that is lost, run: rempart cluster resume --without NAME\n\
         Then run rempart-controller setup for the tokens with which further servers join."
    ))
}

/// Refuses to start a second cluster beside one that still runs.
fn check_controllers_are_gone(addresses: &[String]) -> anyhow::Result<()> {
    for address in addresses {
        let mut resolved = address.to_socket_addrs().into_iter().flatten();
        if resolved.any(|socket| TcpStream::connect_timeout(&socket, CONNECT_TIMEOUT).is_ok()) {
            bail!(
                "a controller still runs at {address}, and its data is newer than any backup. Replace the lost controllers instead, \
                 or recover from the loss of a quorum (/usr/share/doc/rempart-controller/, operating/backup.md). To recover from \
                 the backup anyway, stop that controller"
            );
        }
    }
    Ok(())
}

/// Overlays the settings of a lost controller, with `address` in place of that server's addresses.
fn adopt(settings: &mut Table, mut saved: Table, address: IpAddr) {
    if saved.contains_key("http-tls-cert") {
        settings.remove("http-tls-names");
    } else if !saved.contains_key("http-tls-names") {
        // A proxy provided TLS, and is lost too. The defaults serve it directly.
        saved.remove("http-listen");
        saved.remove("public-url");
        saved.remove("http-plain");
    }
    for key in LISTENERS {
        if let Some(Value::String(text)) = saved.get_mut(key)
            && let Ok(old) = text.parse::<SocketAddr>()
            && !old.ip().is_unspecified()
            && !old.ip().is_loopback()
        {
            *text = SocketAddr::new(address, old.port()).to_string();
        }
    }
    if let Some(Value::Array(names)) = saved.get_mut("http-tls-names") {
        // An old address stays, because it may be that of a load balancer.
        let own = Value::from(address.to_string());
        if !names.contains(&own) {
            names.push(own);
        }
    }
    // A name stays, because users' passkeys are bound to it.
    let host = saved.get("public-url").and_then(Value::as_str).and_then(super::host_of);
    if host.is_some_and(|host| host.parse::<IpAddr>().is_ok()) {
        let listen = saved.get("http-listen").and_then(Value::as_str).and_then(|text| text.parse().ok());
        let port = listen.map_or(super::HTTP_PORT, |listen: SocketAddr| listen.port());
        saved.insert("public-url".to_owned(), format!("https://{}", SocketAddr::new(address, port)).into());
    }
    settings.extend(saved);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn adopted(saved: &str) -> Table {
        let mut settings = super::super::default_settings(101, "10.0.0.9:7080".parse().unwrap(), None);
        adopt(&mut settings, saved.parse().unwrap(), "10.0.0.9".parse().unwrap());
        settings
    }

    #[test]
    fn saved_settings_get_the_new_address_and_keep_their_names() {
        let named = adopted(
            r#"public-url = "https://cloud.example:8443"
               http-tls-names = ["cloud.example"]
               operator-listen = "10.0.0.1:9443"
               metrics-listen = "127.0.0.1:9464"
               operators = ["sso:ops"]"#,
        );
        assert_eq!(named["public-url"].as_str(), Some("https://cloud.example:8443"));
        assert_eq!(named["http-tls-names"], vec!["cloud.example", "10.0.0.9"].into());
        assert_eq!(named["operator-listen"].as_str(), Some("10.0.0.9:9443"));
        assert_eq!(named["metrics-listen"].as_str(), Some("127.0.0.1:9464"));
        assert_eq!(named["operators"], vec!["sso:ops"].into());

        let certified =
            adopted("public-url = 'https://10.0.0.1'\nhttp-listen = '0.0.0.0:443'\nhttp-tls-cert = '/c'");
        assert_eq!(certified["public-url"].as_str(), Some("https://10.0.0.9:443"));
        assert!(!certified.contains_key("http-tls-names"));
    }

    #[test]
    fn controller_behind_a_proxy_is_recovered_with_tls() {
        let settings = adopted("public-url = 'https://cloud.example'\nhttp-listen = '0.0.0.0:8080'");
        assert_eq!(settings, adopted(""));
        assert!(settings.contains_key("http-tls-names"));
    }
}
