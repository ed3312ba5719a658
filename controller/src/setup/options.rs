//! Validates the options of `setup` before anything is written: the region and the certificate's names are hard to change
//! afterwards.

use std::fs;
use std::net::IpAddr;

use rempart_controller::config::{RunArgs, SetupArgs};
use rempart_controller::pki::ClusterDir;
use rempart_daemon::provision::Preflight;
use rempart_key_wrapping::KeyService;

use super::host_of;

/// Checks the options of a first `setup`, on a server that may also run guests.
pub(super) fn check(preflight: &mut Preflight, arguments: &SetupArgs, runs_guests: bool) {
    let SetupArgs { public_name, region, zones, server, .. } = arguments;
    preflight.check_result(rempart_api::check_short_name(region).map_err(|why| format!("--region: {why}")));
    for (position, zone) in zones.iter().enumerate() {
        preflight.check_result(rempart_api::check_zone(zone).map_err(|why| format!("--zones: {why}")));
        preflight.require(!zones[..position].contains(zone), format!("--zones: {zone} is listed twice"));
    }
    let all = zones.join(", ");
    match &server.zone {
        Some(zone) => {
            preflight.require(zones.contains(zone), format!("--zone: {zone} is not one of --zones ({all})"))
        }
        None => preflight.require(
            !runs_guests || zones.len() == 1,
            format!(
                "specify with --zone in which zone this server runs instances ({all}), or add --no-guests"
            ),
        ),
    }
    if let Some(name) = public_name {
        let why =
            format!("--public-name: {name:?} is not a host name or IP address; omit https:// and the port");
        preflight.require(is_host(name), why);
    }
}

fn is_host(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len()) && label.chars().all(|one| one.is_ascii_alphanumeric() || one == '-')
    };
    name.parse::<IpAddr>().is_ok() || name.split('.').all(is_label)
}

/// Checks that the options of a repeated `setup` agree with the settings in `file`, which are kept.
pub(super) fn check_again(preflight: &mut Preflight, arguments: &SetupArgs, installed: &RunArgs, file: &str) {
    let mut same = |is_same: bool, option: &str, hint: String| {
        preflight.require(is_same, format!("this server was set up with a different {option}; {hint}"));
    };
    let first =
        ClusterDir::new(&installed.cluster_dir).cluster().ok().and_then(|cluster| cluster.network_policy);
    let is_contradicted = arguments.no_host_uplink && first.is_some_and(|policy| policy.host_uplink);
    same(!is_contradicted, "--no-host-uplink", "run rempart net policy --host-uplink off".to_owned());
    let protection = &arguments.server.protection;
    let present = ClusterDir::new(&installed.cluster_dir).stored_wrapping().unwrap_or_default();
    let wrap = |option: &str| format!("run rempart-controller root-key wrap {option}");
    let service = protection
        .key_service
        .as_deref()
        .map(|file| KeyService::read(file).ok().map(|service| service.to_string()));
    same(
        service.is_none_or(|name| name.is_some() && name == present.key_service),
        "--key-service",
        wrap("--key-service FILE"),
    );
    same(!protection.no_tpm || !present.uses_tpm, "--no-tpm", wrap("--no-tpm"));
    let edit = |settings: &str| format!("set {settings} in {file} and restart rempart-controller");
    if let Some(name) = &arguments.public_name {
        let is_same = installed.public_url.as_deref().and_then(host_of) == Some(name);
        same(is_same, "--public-name", edit("public-url and http-tls-names"));
    }
    if let Some(certificate) = &arguments.server.certificate {
        let served = installed.certificates.http_tls_cert.as_ref().and_then(|path| fs::read(path).ok());
        let is_same = served.is_some() && served == fs::read(certificate).ok();
        same(is_same, "--certificate", edit("http-tls-cert and http-tls-key (and remove http-tls-names)"));
    }
    if let Some(address) = arguments.server.address {
        let own = installed.internal_listen.ip();
        same(address == own, "--address", format!("the other servers know it as {own}"));
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use rempart_controller::config::{Cli, Command};

    use super::*;

    fn command(line: &str) -> Command {
        Cli::try_parse_from(format!("rempart-controller {line}").split_whitespace()).expect(line).command
    }

    fn problems(options: &str, check: impl Fn(&mut Preflight, &SetupArgs)) -> String {
        let Command::Setup(arguments) = command(&format!("setup {options}")) else { panic!("{options}") };
        let mut preflight = Preflight::default();
        check(&mut preflight, &arguments);
        preflight.finish().err().map(|why| why.to_string()).unwrap_or_default()
    }

    #[test]
    fn invalid_options_are_refused_before_bootstrap() {
        let first = |options| problems(options, |preflight, arguments| check(preflight, arguments, true));
        for valid in ["", "--public-name cloud.example", "--public-name fd00::1", "--zones a,b --zone b"] {
            assert_eq!(first(valid), "");
        }
        for (bad, expected) in [
            ("--public-name https://cloud.example", "omit https://"),
            ("--public-name cloud.example:443", "and the port"),
            ("--zone b", "not one of --zones (a)"),
            ("--zones a,b", "specify with --zone"),
            ("--zones a,a --zone a", "twice"),
        ] {
            assert!(first(bad).contains(expected), "{bad}: {}", first(bad));
        }
    }

    #[test]
    fn repeated_setup_refuses_changed_options() {
        let run = "run --cluster-dir c --data-dir d --replica-id 1 --peers 1=10.0.0.1:7080 \
                   --internal-listen 10.0.0.1:7080 --public-url https://cloud.example:8443";
        let Command::Run(installed) = command(run) else { panic!("{run}") };
        let rerun = |options| {
            problems(options, |preflight, arguments| check_again(preflight, arguments, &installed, "f"))
        };
        assert_eq!(rerun("--public-name cloud.example --address 10.0.0.1"), "");
        assert!(rerun("--public-name other.example").contains("public-url"));
        assert!(rerun("--certificate c --key k").contains("http-tls-cert"));
        assert!(rerun("--key-service f").contains("root-key wrap"));
        assert!(rerun("--address 10.0.0.2").contains("10.0.0.1"));
    }
}
