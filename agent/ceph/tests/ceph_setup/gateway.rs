//! Adds an object gateway to the servers, as `docs/operating/object-storage.md` does, and connects it to a controller.

use super::servers::Rack;
use super::{Server, assert_refused, await_redundancy, set_up};

pub(super) const GATEWAY: &str = "rempart-agent ceph gateway";
const SECRET: &str = "a-secret-that-no-log-may-show";

/// Sends a request with the admin key of `gateway.json`, and returns the response.
fn call(server: &Server, authority: &str, request: &str) -> String {
    server.run(&format!(
        r#"jq -r .spec.{authority} gateway.json >authority.pem
           curl -sS --cacert authority.pem --aws-sigv4 aws:amz:eu-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD \
               --user "$(jq -r '.spec | .accessKeyId + ":" + .secretAccessKey' gateway.json)" {request}"#
    ))
}

pub(super) fn call_s3(server: &Server, number: usize, request: &str) -> String {
    call(
        server,
        "caCertificate",
        &format!("--resolve s3.example.eu:443:192.0.2.{number} https://s3.example.eu{request}"),
    )
}

#[test]
#[ignore = "takes minutes: make soak PART=ceph-setup"]
fn gateway_serves_s3_and_the_admin_api_apart() {
    let mut rack = Rack::new();
    let mut servers: Vec<Server> = (1..=3).map(|number| rack.install(number)).collect();
    servers.iter_mut().for_each(Server::upgrade);
    let disks: Vec<String> = servers.iter().map(|server| rack.plug_disk(server, "/dev/sdb")).collect();
    assert_refused(&servers[0], GATEWAY, "", "has no monitor");
    set_up(&servers);
    assert_refused(&servers[0], GATEWAY, "", "specify the URL");
    assert_refused(&servers[0], &format!("{GATEWAY} --url https://s3.example.eu:3300"), "", "uses port 3300");

    servers[0].run(&format!("{GATEWAY} --url https://s3.example.eu --region eu-1 >gateway.json"));
    servers[1].run(&format!("{GATEWAY} >gateway.json"));
    let endpoints = servers[1].run("jq -c '.spec | [.endpoint, .region, .adminEndpoints]' gateway.json");
    assert_eq!(
        endpoints,
        r#"["https://s3.example.eu","eu-1",["https://192.0.2.1:7581","https://192.0.2.2:7581"]]"#
    );
    let constraint = "<CreateBucketConfiguration><LocationConstraint>eu-1</LocationConstraint></CreateBucketConfiguration>";
    assert_eq!(
        call_s3(&servers[0], 1, &format!("/photos -X PUT -H content-type:text/xml -d '{constraint}'")),
        ""
    );
    assert_eq!(call_s3(&servers[0], 1, "/photos/a -X PUT -H content-type:text/plain -d precious"), "");
    assert_eq!(call_s3(&servers[0], 2, "/photos/a"), "precious");
    assert!(call_s3(&servers[0], 2, "/admin/user?uid=rempart").contains("NoSuchBucket"));
    let create = format!(
        "-X PUT 'https://192.0.2.1:7581/admin/user?access-key=K&display-name=a&secret-key={SECRET}&uid=a'"
    );
    assert!(call(&servers[1], "adminCaCertificate", &create).contains(SECRET));
    await_redundancy(&servers[0], 3);

    let controller = rack.install(4);
    create_accounts_with_a_controller(&controller, &servers[1], &servers[0]);
    guards_of_two_servers_pass_the_tests_of_s3(&servers[0]);
    python(&servers[0], "guard.py PublicUrls LimitedKeys");
    drop(controller);

    // Repeating the command restarts nothing, unless it brings a certificate.
    let process = "systemctl show --value -p MainPID ceph-radosgw@rgw.server-1 rempart-s3-guard";
    let before = servers[0].run(process);
    servers[0].run(&format!("{GATEWAY} >gateway.json"));
    for name in ["other", "s3"] {
        servers[0].run(&format!(
            "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=s3 -addext subjectAltName=DNS:{name}.example.eu \
             -keyout {name}.key -out {name}.pem"
        ));
    }
    assert_refused(
        &servers[0],
        &format!("{GATEWAY} --certificate other.pem --key other.key"),
        "",
        "not valid for s3.example.eu",
    );
    assert_eq!(servers[0].run(process), before);
    servers[0]
        .run(&format!("{GATEWAY} --certificate s3.pem --key s3.key --ca-certificate s3.pem >gateway.json"));
    servers[0].run("jq -j .spec.caCertificate gateway.json | cmp - s3.pem");
    servers[1].run(GATEWAY);
    assert_eq!(call_s3(&servers[0], 1, "/photos/a"), "precious");
    servers[0].run(&format!("[ -z \"$(grep -rl {SECRET} /var/log)\" ]"));

    servers[1].cut_power();
    servers[1].boot();
    servers[1].show_disk(&disks[1], &disks[1]);
    servers[1].until("ss -Htln sport = 443 | grep -q .");
    assert_eq!(call_s3(&servers[0], 2, "/photos/a"), "precious");
    // While its gateway is down, a guard refuses connections, so that clients turn to another server.
    servers[1].run("systemctl stop ceph-radosgw@rgw.server-2");
    assert!(call_s3(&servers[0], 2, "/photos/a").contains("ServiceUnavailable"));
    servers[1].until("! ss -Htln sport = 443 | grep -q .");
    servers[1].run("systemctl start ceph-radosgw@rgw.server-2");
    servers[1].until("ss -Htln sport = 443 | grep -q .");
    let remaining = servers[0].run(&format!("{GATEWAY} --forget server-2 | jq -c .spec.adminEndpoints"));
    assert_eq!(remaining, r#"["https://192.0.2.1:7581"]"#);
}

/// Starts a controller, connects the gateway of `gateway`, and creates the accounts that [`python`] uses on `client`.
fn create_accounts_with_a_controller(controller: &Server, gateway: &Server, client: &Server) {
    let programs = rempart_lab::binary("rempart-controller").expect("it is built").with_file_name("");
    let path = format!("export HOME=/root PATH=$PATH:{}", programs.display());
    controller.run(&format!(
        "{path}
         echo '192.0.2.1 s3.example.eu' >>/etc/hosts
         rempart-controller init --dir /srv/cluster --region local --zones a
         systemd-run $(command -v rempart-controller) run --cluster-dir /srv/cluster --replica-id 1 --data-dir /srv/data \\
             --peers 1=192.0.2.4:7080 --internal-listen 192.0.2.4:7080"
    ));
    controller.until("curl -fsS http://127.0.0.1:8080/readyz");
    let script = format!(
        "{path}
         rempart-controller token --cluster-dir /srv/cluster --subject operator |
             rempart context add operator --server http://127.0.0.1:8080 --token-file - --tenant main --workspace default >&2
         rempart apply -f - >&2
         rempart apply -f - >&2 <<<'{{metadata: {{kind: tenant, name: main}}, spec: {{owners: [operator]}}}}'
         rempart apply -f - >&2 <<<'{{metadata: {{kind: workspace, tenant: main, name: default}}}}'
         bash {}/tests/tests/object_storage/accounts.sh s3-authority.pem",
        rempart_lab::repository().display()
    );
    let variables = controller.run_with(&script, &gateway.run("cat gateway.json"));
    save_account(client, &variables);
}

/// Creates the user `acme$account`, which [`python`] uses on this server.
pub(super) fn create_account(server: &Server) {
    server.run("radosgw-admin user create --uid 'acme$account' --display-name acme --access-key ACME --secret-key secret >/dev/null");
    let variables = "export AWS_ENDPOINT_URL_S3=https://s3.example.eu AWS_CA_BUNDLE=s3-authority.pem
                     export AWS_ACCESS_KEY_ID=ACME AWS_SECRET_ACCESS_KEY=secret AWS_DEFAULT_REGION=eu-1";
    save_account(server, variables);
}

fn save_account(server: &Server, variables: &str) {
    let script = "cat >account.env
                  echo '192.0.2.1 s3.example.eu' >>/etc/hosts
                  jq -r .spec.caCertificate gateway.json >s3-authority.pem";
    server.run_with(script, variables);
}

/// Runs a script of `tests/tests/object_storage` with a current boto3.
pub(super) fn python(server: &Server, script_and_arguments: &str) -> String {
    server.run(&format!(
        ". ./account.env
         export OTHER_GUARD=https://s3.example.eu:444
         {}/test-tools/bin/current-boto3 {}/tests/tests/object_storage/{script_and_arguments}",
        rempart_lab::target_directory().display(),
        rempart_lab::repository().display(),
    ))
}

pub(super) fn guards_of_two_servers_pass_the_tests_of_s3(server: &Server) {
    // The certificate has only one name, so another port stands for the second server.
    server.run(
        "nft 'add table nat; add chain nat out { type nat hook output priority -100; }; add rule nat out tcp dport 444 dnat to 192.0.2.2:443'",
    );
    python(server, "guard.py Transfers Signatures Addresses Calls Conditions VersionedConditions");
}
