//! Tests that accounts converge after outages, elections and restores, and that no failure costs objects.

use rempart_api::workflow::{Batch, BatchWrite, Mode};
use rustix::process::Signal;

use super::*;
use crate::restore::Operator;

async fn await_answer(settings: &str, expected: &str) {
    until(expected, WAIT_TIMEOUT, || boto3(settings, &["size('photos', 'a')"]) == [expected]).await;
}

impl Fixture {
    /// Creates an account whose bucket `photos` has the object `a` of five bytes.
    fn create_with_object(&self, name_and_scope: &str) -> String {
        let settings = self.create(name_and_scope);
        assert_eq!(
            boto3(&settings, &["s3.create_bucket(Bucket='photos') and put('photos', 'a')"]),
            ["stored"]
        );
        settings
    }

    fn status(&self) -> String {
        String::from_utf8_lossy(&self.command("operator", "status").output().expect("it runs").stdout)
            .into_owned()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_settings_of_the_gateway_are_named() {
    let fixture = Fixture::start(1).await;
    let (s3, admin) = (&fixture.gateway_spec["endpoint"], &fixture.gateway_spec["adminEndpoints"][0]);
    let closed = format!("{}0", s3.as_str().expect("a URL").trim_end_matches("580"));
    for (changes, health, expected) in [
        (json!({ "secretAccessKey": "wrong" }), "unavailable", "check accessKeyId and secretAccessKey"),
        (json!({ "adminCaCertificate": null }), "unavailable", "check its certificate"),
        (json!({ "adminEndpoints": [s3] }), "unavailable", "needs admin in rgw_enable_apis"),
        (json!({ "adminEndpoints": [admin, s3] }), "degraded", "also serves the admin API"),
        (json!({ "adminEndpoints": [closed, admin] }), "degraded", "Connection refused"),
    ] {
        fixture.connect(&changes, health).await;
        let status = fixture.status().split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(
            status.contains(&format!("Object storage is {health}")) && status.contains(expected),
            "{status}"
        );
    }
    // Only the internal endpoint is contacted. The public one is opened unless those daemons serve the admin API.
    for (internal, health, open) in
        [(s3, "healthy", json!(["192.0.2.9:443"])), (admin, "degraded", Value::Null)]
    {
        let status = fixture
            .connect(&json!({ "endpoint": "https://192.0.2.9", "internalEndpoint": internal }), health)
            .await;
        assert_eq!(status["openEndpoints"], open);
    }
    // That daemon has no guard either, so an account gets no key until the gateway has one.
    fixture.rempart("s3 create early --quota 1 --no-wait");
    let is_refused = |problem: &Value| {
        problem.as_str().is_some_and(|text| text.contains("early") && text.contains("has no guard"))
    };
    fixture
        .gateway_status(|status| status["problems"].as_array().is_some_and(|all| all.iter().any(is_refused)))
        .await;
    assert!(!fixture.users().contains("$account") && fixture.status().contains("rempart-s3-guard"));
    fixture.connect(&json!({ "adminEndpoints": [closed, admin] }), "degraded").await;
    until("the account", WAIT_TIMEOUT, || fixture.users().contains("$account")).await;
    // The second admin endpoint is enough.
    fixture.create_with_object("assets");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bucket_without_statistics_is_not_taken_for_missing() {
    let fixture = Fixture::start(1).await;
    fixture.create_with_object("assets");
    let index = ["--pool", "default.rgw.buckets.index"];
    let shards = fixture.ceph.run("rados", &[&index[..], &["ls"]].concat()).expect("a list");
    let remove = [&index[..], &["rm"], &Vec::from_iter(shards.lines())].concat();
    fixture.ceph.run("rados", &remove).expect("removed");
    fixture.fails("alice", "s3 buckets assets", "try again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_converge_after_an_outage_an_election_and_a_restore() {
    let mut fixture = Fixture::start(3).await;
    let first = fixture.create_with_object("assets");

    fixture.ceph.signal("rgw-admin", Signal::STOP).expect("it runs");
    fixture.rempart("s3 rotate-key assets --no-wait");
    fixture.rempart(&format!("s3 revoke-key assets {} --no-wait", key_of(&first)));
    fixture.gateway_status(|status| status["health"] == "unavailable").await;
    assert!(fixture.rempart("s3 show assets").contains("is not responding"));
    assert_eq!(boto3(&first, &["size('photos', 'a')"]), ["5"], "S3 does not depend on the admin API");
    let operators = [1, 2, 3].map(|id| fixture.cluster.client(id, "operator").expect("a client"));
    let leader = fixture.cluster.leader(&operators).await;
    fixture.cluster.kill(leader);
    let survivor = leader % 3 + 1;
    fixture.operator = operators[survivor - 1].clone();
    fixture.ceph.signal("rgw-admin", Signal::CONT).expect("it runs");
    await_answer(&first, "InvalidAccessKeyId").await;
    fixture.rempart("s3 set assets --max-buckets 1");
    let second = fixture.rempart("s3 settings assets");
    fixture.fails("alice", "s3 create-bucket assets more", "limit of buckets");

    fixture.rempart("s3 create-key assets early");
    let early = fixture.rempart("s3 settings assets --key early");

    // The backup has a key that is revoked afterwards, and lacks its successor and another account.
    let backup = Operator::with_backup(&fixture.cluster.layout, survivor);
    fixture.rempart("s3 rotate-key assets");
    fixture.rempart(&format!("s3 revoke-key assets {}", key_of(&second)));
    fixture.rempart("s3 revoke-key assets early");
    fixture.rempart("s3 create-key assets reader --read-only --bucket photos");
    let reader = fixture.rempart("s3 settings assets --key reader");
    let (third, later) = (fixture.rempart("s3 settings assets"), fixture.create_with_object("later"));
    (fixture.operator, _) = backup.replace_controllers(&mut fixture.cluster).await;
    fixture.rempart("s3 set assets --max-buckets 2");
    assert_eq!(secret_of(&fixture.rempart("s3 settings assets")), secret_of(&third));
    assert_eq!([&second, &early].map(|key| boto3(key, &["buckets()"])), [["InvalidAccessKeyId"]; 2]);
    assert_eq!(secret_of(&fixture.rempart("s3 settings assets --key reader")), secret_of(&reader));
    assert_eq!(
        boto3(&reader, &["size('photos', 'a')", "s3.delete_object(Bucket='photos', Key='a')"]),
        ["5", "AccessDenied"]
    );
    // The lab's daemon for the admin API also serves S3, without a guard.
    let unguarded = fixture.gateway_spec["adminEndpoints"][0].as_str().expect("a URL");
    assert_eq!(
        boto3(&format!("{reader}\nAWS_ENDPOINT_URL_S3={unguarded}"), &["buckets()"]),
        ["SignatureDoesNotMatch"]
    );
    let status = fixture.gateway_status(|status| status["unknownAccounts"].is_array()).await;
    assert!(fixture.status().contains(status["unknownAccounts"][0].as_str().expect("a user")));

    let info =
        fixture.ceph.run("radosgw-admin", &["user", "info", "--access-key", key_of(&third)]).expect("a user");
    let quota = &serde_json::from_str::<Value>(&info).expect("JSON")["user_quota"];
    assert_eq!([&quota["max_size"], &quota["max_objects"]], [1 << 30, 1 << 18]);

    // A change behind Rempart's back is undone.
    let user = boto3(&third, &["s3.list_buckets()['Owner']['ID']"]).remove(0);
    fixture.ceph.run("radosgw-admin", &["user", "suspend", "--uid", &user]).expect("suspended");
    await_answer(&third, "5").await;
    assert_eq!(boto3(&later, &["size('photos', 'a')"]), ["5"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_of_an_account_or_a_tenant_keeps_the_objects() {
    let fixture = Fixture::start(1).await;
    let (own, other) =
        (fixture.create_with_object("assets"), fixture.create_with_object("assets --tenant globex"));

    // A batch is not checked against the gateway, like a deletion that races with the creation of a bucket.
    let (alice, mut write, mut batch) =
        (fixture.cluster.client(1, "alice").expect("a client"), BatchWrite::default(), Batch::default());
    (write.path, write.delete) =
        (format!("/providers/seca.objectstorage/v1beta1/{}", account("acme", "assets").path()), true);
    batch.writes.push(write);
    alice.batch(&batch, &Mode::Run).await.expect("it is accepted");
    until("the deletion to wait", WAIT_TIMEOUT, || {
        fixture.rempart("s3 show assets").contains("still has buckets")
    })
    .await;

    // With the admin API frozen, the purge is accepted, and only the leader finds the lock.
    let lock = "s3.create_bucket(Bucket='vault', ObjectLockEnabledForBucket=True) and put('vault', 'deed', ObjectLockLegalHoldStatus='ON')";
    assert_eq!(boto3(&own, &[lock]), ["stored"]);
    fixture.ceph.signal("rgw-admin", Signal::STOP).expect("it runs");
    fixture.rempart("s3 purge assets --yes --no-wait");
    fixture.ceph.signal("rgw-admin", Signal::CONT).expect("it runs");
    until("the purge to stop", WAIT_TIMEOUT, || fixture.rempart("s3 show assets").contains("was not purged"))
        .await;
    await_answer(&own, "5").await;
    assert_eq!(boto3(&own, &["size('vault', 'deed')"]), ["5"]);

    let versions = [
        "s3.put_bucket_versioning(Bucket='photos', VersioningConfiguration={'Status': 'Enabled'}) and put('photos', 'a')",
        "put('photos', 'b') and s3.delete_object(Bucket='photos', Key='b') and 1",
        "s3.create_multipart_upload(Bucket='photos', Key='c') and 1",
    ];
    assert_eq!(boto3(&other, &versions), ["stored", "1", "1"]);
    let upload = "s3.create_bucket(Bucket='parts') and s3.upload_part(Bucket='parts', Key='a', PartNumber=1, Body=b'x', \
                  UploadId=s3.create_multipart_upload(Bucket='parts', Key='a')['UploadId']) and 1";
    assert_eq!(boto3(&other, &[upload]), ["1"]);
    fixture.fails("alice", "s3 delete-bucket assets parts --tenant globex", "unfinished uploads");
    fixture.fails("alice", "s3 purge assets --tenant globex", "with 2 buckets and");
    let purge = "s3 purge assets --yes --tenant globex";
    for (is_suspended, answer) in [(true, "UserSuspended"), (false, "5"), (true, "UserSuspended")] {
        fixture.set_suspended("globex", is_suspended).await;
        await_answer(&other, answer).await;
        fixture.fails("operator", purge, "permission");
    }
    let globex = Urn::global(Kind::Tenant, "globex");
    fixture.operator.delete(&globex).await.expect("it is accepted");
    until("the finding", WAIT_TIMEOUT, || fixture.status().contains("globex/w/assets")).await;
    fixture.fails("alice", purge, "suspended");
    assert_eq!(
        fixture.ceph.run("radosgw-admin", &["bucket", "list"]).expect("a list").matches("/photos").count(),
        2
    );
    stdout_of(&mut fixture.command("operator", purge));
    until_some("the tenant to be gone", WAIT_TIMEOUT, || async {
        fixture
            .operator
            .get(&globex)
            .await
            .err()
            .filter(|error| error.status() == Some(404))
            .ok_or_else(String::new)
    })
    .await;
}
