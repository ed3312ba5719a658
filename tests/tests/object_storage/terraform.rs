//! Buckets and limited keys in the Terraform provider, with Terraform itself.

use super::*;

const RESOURCES: &str = r#"
resource "rempart_object_storage_account" "assets" { name = "assets" }
resource "rempart_object_storage_bucket" "photos" {
  account = rempart_object_storage_account.assets.id
  name    = "photos"
}
resource "rempart_object_storage_key" "app" {
  count     = 6
  account   = rempart_object_storage_account.assets.id
  name      = "app-${count.index}"
  bucket    = rempart_object_storage_bucket.photos.name
  read_only = count.index > 0
}
output "secret" {
  value     = rempart_object_storage_key.app[0].secret_key
  sensitive = true
}
# more
"#;

const VAULT: &str = r#"
resource "rempart_object_storage_bucket" "vault" {
  account       = "assets"
  name          = "vault"
  force_destroy = true
}
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bucket_loses_its_objects_only_to_an_applied_force_destroy() {
    if !has_terraform() {
        return;
    }
    let fixture = Fixture::start(1).await;
    let cli = TerraformCli::for_cluster(&fixture.cluster, &fixture.dir.path().join("terraform"), RESOURCES);
    let applied = cli.succeeds("apply -auto-approve");
    let [main, writer, reader] =
        ["", "--key app-0", "--key app-1"].map(|key| fixture.rempart(&format!("s3 settings assets {key}")));
    assert!(
        !applied.contains(secret_of(&writer))
            && cli.succeeds("output -raw secret").contains(secret_of(&writer))
    );
    assert_eq!(boto3(&writer, &["put('photos', 'a')"]), ["stored"]);
    assert_eq!(
        boto3(&reader, &["size('photos', 'a')", "s3.put_object(Bucket='photos', Key='b')"]),
        ["5", "AccessDenied"]
    );
    let fill = [
        // Clients such as rclone repeat this, which must not look like a new bucket.
        "s3.create_bucket(Bucket='photos') and 1",
        "s3.put_bucket_versioning(Bucket='photos', VersioningConfiguration={'Status': 'Enabled'}) and 1",
        r"all(put('photos', f'\x01 {number % 600}') for number in range(1100)) and 1",
        "s3.delete_object(Bucket='photos', Key='\\x01 1') and s3.create_multipart_upload(Bucket='photos', Key='u') and 1",
    ];
    assert_eq!(boto3(&main, &fill), ["1"; 4]);
    cli.assert_empty_plan();

    // Another spelling of the account replaces nothing.
    cli.edit(
        "account = rempart_object_storage_account.assets.id",
        "account = rempart_object_storage_account.assets.name",
    );
    assert!(cli.succeeds("apply -auto-approve").contains("0 added, 1 changed, 0 destroyed"));
    cli.edit("name    = \"photos\"", "name = \"images\"\nforce_destroy = true");
    assert!(cli.succeeds("plan").contains("is not empty"));
    cli.fails("apply -auto-approve", "delete its objects");
    assert_eq!(boto3(&main, &["size('photos', 'a')"]), ["5"]);
    cli.edit("\"images\"", "\"photos\"");
    cli.succeeds("apply -auto-approve");
    assert_eq!(boto3(&reader, &["buckets()"]), ["InvalidAccessKeyId"], "it was replaced with the bucket");

    // A replacement that must fail, or that contradicts its configuration, ends before it has deleted anything.
    fixture.rempart("s3 create-bucket assets taken");
    let forced = "\"photos\"\nforce_destroy = true";
    for (change, expected) in [
        ("\"Bad_Name\"\nforce_destroy = true", "Invalid bucket name"),
        ("\"taken\"\nforce_destroy = true", "Choose another name"),
        ("\"images\"", "still has force_destroy"),
    ] {
        cli.edit(forced, change);
        cli.fails("apply -auto-approve", expected);
        cli.edit(change, forced);
    }
    cli.edit("rempart_object_storage_account.assets.name", "\"asets\"");
    cli.fails("apply -auto-approve", "does not exist");
    cli.edit("\"asets\"", "rempart_object_storage_account.assets.name");
    assert_eq!(boto3(&main, &["size('photos', 'a')"]), ["5"]);
    fixture.rempart("s3 delete-bucket assets taken");

    existing_bucket_is_imported_and_keeps_its_lock(&fixture, &cli, &main);
    let destroyed = cli.succeeds("destroy -auto-approve");
    assert!(destroyed.contains("This plan deletes the objects in bucket \"photos\""), "{destroyed}");
    assert!(!fixture.users().contains("$account"));
}

fn existing_bucket_is_imported_and_keeps_its_lock(fixture: &Fixture, cli: &TerraformCli, main: &str) {
    fixture.rempart("s3 create-bucket assets vault --object-lock");
    assert_eq!(boto3(main, &["put('vault', 'deed')"]), ["stored"]);
    cli.edit("# more", VAULT);
    cli.fails("apply -auto-approve", "already has a bucket");
    cli.fails("import rempart_object_storage_bucket.vault vault", "ACCOUNT/buckets/NAME");
    cli.succeeds("import rempart_object_storage_bucket.vault assets/buckets/vault");
    assert!(cli.succeeds("apply -auto-approve").contains("0 added, 1 changed, 0 destroyed"));
    cli.edit("= \"vault\"", "= \"safe\"");
    cli.fails("plan", "needs object_lock");
    cli.edit(&VAULT.replace("= \"vault\"", "= \"safe\""), "");
    cli.fails("apply -auto-approve", "has object lock");

    // A saved plan spares the bucket that has taken the name since.
    cli.succeeds("plan -out saved");
    let delete = "s3.delete_object(Bucket='vault', Key='deed', VersionId=s3.head_object(Bucket='vault', Key='deed')['VersionId']) and 1";
    let again =
        "s3.delete_bucket(Bucket='vault') and s3.create_bucket(Bucket='vault') and put('vault', 'new')";
    assert_eq!(boto3(main, &[delete, again]), ["1", "stored"]);
    cli.succeeds("apply saved");
    assert_eq!(boto3(main, &["size('vault', 'new')"]), ["5"]);
    fixture.fails("alice", "s3 purge-bucket assets vault", "--yes");
    fixture.rempart("s3 purge-bucket assets vault --yes");
    fixture.fails("alice", "s3 purge-bucket assets vault --yes", "no bucket of that name");
    assert!(fixture.rempart("audit").contains("purge-bucket"));
}
