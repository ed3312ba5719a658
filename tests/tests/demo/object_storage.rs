//! Tests S3 from inside a Debian guest of the demo, whose gateway has a private address like a server's.

use rempart_lab::built_image;
use rempart_tests::{WAIT_TIMEOUT, until};

use super::{Demo, script, shell};

/// Packs rclone and boto3 for the guest, which has the same Debian release but no way to its packages.
const PACK_CLIENTS: &str = "tar -cz -C /usr/bin rclone -C $PWD/tests/tests/object_storage s3.py \
    -C /usr/lib/python3/dist-packages --exclude=__pycache__ boto3 botocore s3transfer jmespath dateutil urllib3 six.py";

#[tokio::test]
async fn guest_uses_s3_but_cannot_reach_the_admin_api() {
    let image = built_image("debian").expect("an image");
    let demo = Demo::new();
    demo.spawn_up(&["--storage", "ceph"]).finish();
    let dir = demo.dir.display();
    let run = |commands: &[&str]| shell(&script(&[&[&*format!(". {dir}/env")], commands].concat()));
    let ssh = format!("rempart ssh client --via-controllers -i {dir}/alice --");
    run(&[
        &format!("rempart --context operator image upload {} --name debian --boot bios", image.display()),
        &format!("rempart run client --image debian --size-gb 4 --ssh-key {dir}/alice.pub"),
        "rempart s3 create assets",
    ]);
    let is_up = || run(&[&format!("{ssh} echo up || true")]).contains("up");
    until("the guest to accept logins", WAIT_TIMEOUT * 4, is_up).await;
    let settings = "rempart s3 settings assets --authority-path ca.pem --for";
    run(&[
        &format!("{PACK_CLIENTS} | {ssh} tar -xz"),
        &format!(
            "for pair in env:env rclone:rclone.conf ca:ca.pem; do {settings} ${{pair%:*}} | {ssh} \"cat >${{pair#*:}}\"; done"
        ),
    ]);
    let in_guest = |commands: &str| run(&[&format!("{ssh} sh -e <<'END'\n{commands}\nEND")]);
    let stored = in_guest(
        r#". ./env
        python3 s3.py "s3.create_bucket(Bucket='photos') and put('photos', 'a', 9_000_000)" "size('admin', 'user')"
        env -u AWS_CA_BUNDLE ./rclone --config rclone.conf --ca-cert ca.pem cat assets:photos/a | wc -c"#,
    );
    assert_eq!(Vec::from_iter(stored.lines()), ["stored", "NoSuchBucket", "9000000"]);
    assert!(run(&["rempart s3 buckets assets"]).contains("photos"));

    // The router forwards all of these ports, as the test from the external network shows.
    let admin_port =
        run(&[&format!("jq -r '.spec.adminEndpoints[0] | split(\":\")[2]' {dir}/object-gateway.json")]);
    for port in [admin_port.trim(), "3300"] {
        let connect =
            format!("timeout 5 bash -c ': </dev/tcp/192.168.71.100/{port}' && echo open || echo closed");
        assert_eq!(run(&[&format!("rempart-demo shell -- {connect}")]).trim(), "open");
        assert_eq!(in_guest(&connect).trim(), "closed");
    }

    // Hosts back up into the gateway, for the operator and for the tenant, although its address and its authority are private.
    let destination = |kind: &str, context: &str| {
        let spec = r#"{place: "s3://photos/\($kind)", endpoint: env.AWS_ENDPOINT_URL_S3, accessKeyId: env.AWS_ACCESS_KEY_ID,
            secretAccessKey: env.AWS_SECRET_ACCESS_KEY, sameDisk: true}"#;
        format!(
            "jq -n --arg kind {kind} '{{metadata: {{kind: $kind, name: \"s3\"}}, spec: {spec}}}' | rempart --context {context} apply -f -"
        )
    };
    run(&[
        r#"eval "$(rempart s3 settings assets)""#,
        &destination("backup-target", "operator"),
        &destination("backup-bucket", "alice"),
        "rempart backup create first --instance web-2 --target s3",
        "rempart backup create second --instance web-2 --bucket s3",
        "rempart backup restore first from-target",
        "rempart backup restore second from-bucket --start",
    ]);
    for command in ["rempart get backup-bucket s3", "rempart --context operator status || true"] {
        assert!(run(&[command]).contains("same Ceph cluster"), "{command}");
    }
}
