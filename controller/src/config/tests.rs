use super::*;

fn run(peers: &str) -> Result<BTreeMap<u64, String>, String> {
    let arguments = [
        "rempart-controller",
        "run",
        "--cluster-dir",
        "/c",
        "--replica-id",
        "1",
        "--data-dir",
        "/d",
        "--peers",
        peers,
    ];
    match Cli::try_parse_from(arguments).map_err(|error| error.to_string())?.command {
        Command::Run(run) => run.members(),
        _ => unreachable!(),
    }
}

#[test]
fn invalid_settings_are_named() {
    for (flags, setting) in [
        ("--database-url foo", "database-url"),
        ("--http-listen 127.0.0.1:7 --internal-listen 127.0.0.1:7", "http-listen"),
        ("--peers 2=a:1", "peers"),
        ("--http-plain --http-tls-names a", "http-plain"),
    ] {
        let line = format!("c run --cluster-dir c --data-dir d --replica-id 1 --peers 1=a:1 {flags}");
        let Command::Run(run) = Cli::parse_from(line.split(' ')).command else { unreachable!() };
        assert_eq!(run.check().and_then(|()| run.check_closely()).unwrap_err().0, setting);
    }
}

#[test]
fn the_api_uses_tls_off_loopback_unless_plain_http_is_set() {
    for (flags, expected) in [
        ("--http-listen [::1]:80", ""),
        (
            "--http-listen 0.0.0.0:80 --public-url https://cloud.example:80",
            "127.0.0.1,a,cloud.example,localhost",
        ),
        ("--operator-listen 10.0.0.1:81", "10.0.0.1,127.0.0.1,a,localhost"),
        ("--http-listen 0.0.0.0:80 --http-tls-names cloud.example", "cloud.example"),
        ("--http-listen 0.0.0.0:80 --http-plain", ""),
    ] {
        let line = format!("c run --cluster-dir c --data-dir d --replica-id 1 --peers 1=a:1 {flags}");
        let Command::Run(run) = Cli::parse_from(line.split(' ')).command else { unreachable!() };
        assert_eq!(run.issued_tls_names().join(","), expected, "{flags}");
    }
}

#[test]
fn amounts_use_quota_names() {
    assert_eq!(rempart_api::tenancy::parse_limit("vcpu = 8"), Ok((Countable::Vcpu, 8)));
    for (bad, why) in
        [("vms=1", "valid quotas are instances, vCPU"), ("vCPU", "NAME=NUMBER"), ("vCPU=many", "NAME=NUMBER")]
    {
        assert!(rempart_api::tenancy::parse_limit(bad).unwrap_err().contains(why), "{bad}");
    }
}

#[test]
fn public_addresses_are_validated() {
    let fault = |flag: &str| {
        let needed = "rempart-controller run --cluster-dir /c --replica-id 1 --data-dir /d --peers 1=a:1";
        let Command::Run(run) = Cli::parse_from(needed.split(' ').chain([flag])).command else {
            unreachable!()
        };
        run.check_closely().err().map(|(setting, _)| setting)
    };
    for valid in
        ["--public-url=https://cloud.example:8443/", "--http-tls-names=cloud.example,10.0.0.1,fd00::1"]
    {
        assert_eq!(fault(valid), None, "{valid}");
    }
    for invalid in ["cloud.example", "https://", "https://a b", "https://a/b"] {
        assert_eq!(fault(&format!("--public-url={invalid}")), Some("public-url"), "{invalid}");
    }
    for invalid in ["https://a", "a b", "a:80"] {
        assert_eq!(fault(&format!("--http-tls-names={invalid}")), Some("http-tls-names"), "{invalid}");
    }
}

#[test]
fn peers_are_validated() {
    assert_eq!(run("1=a:1,2=[::1]:2").unwrap().len(), 2);
    for (bad, why) in
        [("2=a:1", "does not list this replica"), ("1=a:1,1=b:1", "twice"), ("1:a", "ID=HOST:PORT")]
    {
        assert!(run(bad).unwrap_err().contains(why), "{bad}");
    }
}
