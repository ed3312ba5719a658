//! The verbs of S3 accounts: their limits, keys, buckets and client settings, and `purge`.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use rempart_api::client::ClientError;
use rempart_api::object_storage::{
    Bucket, CreateAccessKey, CreateBucket, ObjectStorageAccountStatus, PurgeAccount, RevokeAccessKey,
    RotateAccessKey,
};
use rempart_api::workflow::Workflow;
use rempart_api::{ErrorCode, Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::commands::change::{merge_fields, update_fields};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::WaitOptions;
use crate::plumbing::workflow::DryRunOption;
use crate::plumbing::{argument, config, output, quantity, terminal, wait, workflow};

const KIND: Kind = Kind::ObjectStorageAccount;

/// Subcommands of `s3-account`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Create an account with an access key
    #[command(after_help = "\
Examples: rempart s3 create assets
          rempart s3 create archive --quota 2000")]
    Create(Limits),
    /// Change the limits of an account
    Set(Limits),
    /// Print the settings of an S3 client, with the secret key
    #[command(after_help = "\
Examples: eval \"$(rempart s3 settings assets)\"
          rempart s3 settings assets --key website
          rempart s3 settings assets --for aws >>~/.aws/config
          rempart s3 settings assets --for rclone >>~/.config/rclone/rclone.conf

After a rotation, replace the earlier profile or remote instead of appending a second one.")]
    Settings {
        #[command(flatten)]
        account: Account,
        /// Name or ID of the key (default: the newest main key)
        #[arg(long)]
        key: Option<String>,
        /// The client, or `ca` for the endpoint's private certificate authority
        #[arg(long = "for", value_name = "CLIENT", default_value = "env")]
        client: S3Client,
        /// Path at which the client will find that authority (default: save it beside the configuration)
        #[arg(long, value_name = "PATH")]
        authority_path: Option<String>,
    },
    /// List the access keys of an account
    Keys(Account),
    /// Create a key for an application, which reaches objects but cannot change buckets
    #[command(after_help = "\
Examples: rempart s3 create-key assets website --bucket photos
          rempart s3 create-key assets mirror --read-only")]
    CreateKey {
        #[command(flatten)]
        account: Account,
        /// Name of the key
        #[arg(id = "name", value_name = "NAME")]
        key: String,
        /// Limit the key to this bucket
        #[arg(long)]
        bucket: Option<String>,
        /// Let the key only read and list
        #[arg(long)]
        read_only: bool,
        #[command(flatten)]
        wait_options: WaitOptions,
    },
    /// Add a second main key; the first one works until it is revoked
    RotateKey {
        #[command(flatten)]
        account: Account,
        #[command(flatten)]
        wait_options: WaitOptions,
    },
    /// Revoke an access key
    RevokeKey {
        #[command(flatten)]
        account: Account,
        /// The access key or its name, as `keys` lists them
        #[arg(id = "access_key", value_name = "KEY")]
        key: String,
        #[command(flatten)]
        wait_options: WaitOptions,
    },
    /// List the buckets of an account
    Buckets(Account),
    /// Create a private bucket
    CreateBucket {
        #[command(flatten)]
        account: Account,
        /// Name of the bucket
        #[arg(id = "name", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
        bucket: String,
        /// Enable versioning and object lock, which cannot be turned off again
        #[arg(long)]
        object_lock: bool,
    },
    /// Delete an empty bucket
    DeleteBucket {
        #[command(flatten)]
        account: Account,
        /// Name of the bucket
        #[arg(id = "name", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
        bucket: String,
    },
    /// Delete a bucket with all its objects
    PurgeBucket {
        #[command(flatten)]
        account: Account,
        /// Name of the bucket
        #[arg(id = "name", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
        bucket: String,
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
    },
    /// Delete an account with all its buckets and objects
    Purge {
        #[command(flatten)]
        account: Account,
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        dry_run: DryRunOption,
        #[command(flatten)]
        wait_options: WaitOptions,
    },
}

/// The account that a subcommand acts on.
#[derive(Debug, clap::Args)]
pub(crate) struct Account {
    /// Name of the account
    #[arg(id = "account", value_name = "ACCOUNT", value_parser = argument::target)]
    name: String,
}

/// Arguments of `create` and `set`.
#[derive(Debug, clap::Args)]
pub(crate) struct Limits {
    #[command(flatten)]
    account: Account,
    /// Limit on the total size of the objects (100 GB for a new account)
    #[arg(long, value_name = "GB", value_parser = argument::gigabytes)]
    quota: Option<u32>,
    /// Limit on the number of buckets (100 for a new account)
    #[arg(long, value_name = "NUMBER")]
    max_buckets: Option<u32>,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// The form of the settings.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum S3Client {
    /// Environment variables, for the AWS CLI, the AWS SDKs and Terraform
    Env,
    /// A profile of the AWS CLI
    Aws,
    /// A remote of rclone
    Rclone,
    /// The S3 backend of Terraform or OpenTofu
    Terraform,
    /// The certificate authority, in PEM
    Ca,
}

impl Limits {
    fn fields(&self) -> Vec<(&'static str, Value)> {
        let fields = [("quotaGB", self.quota), ("maxBuckets", self.max_buckets)];
        fields.into_iter().filter_map(|(name, limit)| Some((name, json!(limit?)))).collect()
    }
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let urn_of = |account: &Account| session.urn(KIND, &account.name);
    match command {
        Command::Create(limits) => {
            let (urn, mut spec) = (urn_of(&limits.account)?, json!({}));
            merge_fields(&mut spec, &limits.fields());
            session.create(&urn, &json!({ "spec": spec })).await?;
            let view = applied(session, &urn, limits.wait_options).await?;
            session.screen.note(&format!("Created {}.", full_name(&urn)));
            output::one(session.screen, KIND, &view)?;
            session.screen.note(&format!("To use it: rempart s3 settings {}", urn.name()));
            Ok(())
        }
        Command::Set(limits) => {
            let urn = urn_of(&limits.account)?;
            let (verb, _) = update_fields(session, &urn, &limits.fields()).await?;
            let view = applied(session, &urn, limits.wait_options).await?;
            session.screen.note(&format!("{verb} {}.", full_name(&urn)));
            output::one(session.screen, KIND, &view)
        }
        Command::Settings { account, key, client, authority_path } => {
            print_settings(session, &urn_of(account)?, key.as_deref(), *client, authority_path.as_deref())
                .await
        }
        Command::Keys(account) => print_keys(session, &session.get(&urn_of(account)?).await?),
        Command::CreateKey { account, key, bucket, read_only, wait_options } => {
            let urn = urn_of(account)?;
            let request =
                CreateAccessKey { name: key.clone(), read_only: *read_only, bucket: bucket.clone() };
            workflow::execute(session, &urn, &Workflow::CreateAccessKey(request)).await?;
            print_keys(session, &applied(session, &urn, *wait_options).await?)?;
            session.screen.note(&format!("To use it: rempart s3 settings {} --key {key}", urn.name()));
            Ok(())
        }
        Command::RotateKey { account, wait_options } => {
            let urn = urn_of(account)?;
            workflow::execute(session, &urn, &Workflow::RotateAccessKey(RotateAccessKey::default())).await?;
            print_keys(session, &applied(session, &urn, *wait_options).await?)?;
            let name = urn.name();
            session.screen.note(&format!("To get the new key: rempart s3 settings {name}"));
            session
                .screen
                .note(&format!("Once no client uses an older key: rempart s3 revoke-key {name} KEY"));
            Ok(())
        }
        Command::RevokeKey { account, key, wait_options } => {
            let (urn, mut request) = (urn_of(account)?, RevokeAccessKey::default());
            request.access_key.clone_from(key);
            workflow::execute(session, &urn, &Workflow::RevokeAccessKey(request)).await?;
            let view = applied(session, &urn, *wait_options).await?;
            session.screen.note(if wait_options.no_wait {
                "The key is being revoked."
            } else {
                "Revoked the key."
            });
            if status(&view)?.keys.iter().all(|key| key.limits.is_some()) {
                session.screen.note(&format!(
                    "The account has no main key now. To get a new one: rempart s3 rotate-key {}",
                    urn.name()
                ));
            }
            print_keys(session, &view)
        }
        Command::Buckets(account) => {
            let urn = urn_of(account)?;
            let listed = session.client.buckets(&urn).await;
            let buckets = listed.map_err(|error| session.failure("list the buckets of", &urn, &error))?.items;
            if !session.screen.shows_tables() {
                return output::value(session.screen, &buckets);
            }
            let rows = Vec::from_iter(buckets.iter().map(bucket_row));
            session.screen.print(&render(session.screen, &["NAME", "SIZE", "OBJECTS", "AGE"], &rows))
        }
        Command::CreateBucket { account, bucket, object_lock } => {
            let (urn, mut request) = (urn_of(account)?, CreateBucket::default());
            (request.name, request.object_lock) = (bucket.clone(), *object_lock);
            let created = session.client.create_bucket(&urn, &request).await;
            created.map_err(|error| session.failure("create a bucket in", &urn, &error))?;
            session.screen.note(&format!("Created bucket {bucket} in {}.", full_name(&urn)));
            if *object_lock {
                session.screen.note("No object is locked until you set a default retention: aws s3api put-object-lock-configuration");
            }
            output::for_scripts(session.screen, &request)
        }
        Command::DeleteBucket { account, bucket } => {
            let urn = urn_of(account)?;
            let deleted = session.client.delete_bucket(&urn, bucket).await;
            deleted
                .map_err(|error| failure_of_part(session, "delete a bucket of", &urn, "buckets", &error))?;
            session.screen.note(&format!("Deleted bucket {bucket} of {}.", full_name(&urn)));
            output::for_scripts(session.screen, &json!({ "name": bucket }))
        }
        Command::PurgeBucket { account, bucket, yes } => {
            purge_bucket(session, &urn_of(account)?, bucket, *yes).await
        }
        Command::Purge { account, yes, dry_run, wait_options } => {
            let (urn, request) = (urn_of(account)?, Workflow::PurgeAccount(PurgeAccount::default()));
            // Ask only if the purge can begin.
            let plan = workflow::plan(session, &urn, &request).await?;
            if dry_run.dry_run {
                return workflow::print_plan(session, &plan);
            }
            terminal::confirm(session.screen, *yes, &purge_question(session, &urn).await).await?;
            workflow::execute(session, &urn, &request).await?;
            await_purge(session, &urn, *wait_options).await
        }
    }
}

/// Converts the error of a call on one of an account's `parts`, which are `buckets` or `keys`.
fn failure_of_part(
    session: &Session<'_>,
    verb: &str,
    urn: &Urn,
    parts: &str,
    error: &ClientError,
) -> Failure {
    let is_account_missing = matches!(
        error.code(),
        Some(ErrorCode::NotFound | ErrorCode::ParentNotFound | ErrorCode::UnknownRoute)
    );
    if error.status() != Some(404) || is_account_missing {
        return session.failure(verb, urn, error);
    }
    Failure::of_resource(verb, urn, error)
        .next(format!("To list its {parts}: rempart s3 {parts} {}", urn.name()))
}

fn status(view: &ResourceView) -> Result<ObjectStorageAccountStatus> {
    view.status_as().map_err(|error| wait::unreadable_status(view, &error))
}

/// Waits until the gateway has the last change of an account. Returns the account's explanation, unless it has none or is gone.
async fn await_gateway(
    session: &Session<'_>,
    urn: &Urn,
    wait_options: WaitOptions,
) -> Result<Option<String>> {
    let check = async || {
        session.client.gateway_progress(urn).await.map_err(|error| session.failure("explain", urn, &error))
    };
    workflow::note_if_interrupted(session, "change", urn);
    wait::poll(session, &full_name(urn), wait_options.timeout, check).await
}

/// Returns an account once the gateway has its last change.
async fn applied(session: &Session<'_>, urn: &Urn, wait_options: WaitOptions) -> Result<ResourceView> {
    if !wait_options.no_wait {
        await_gateway(session, urn, wait_options).await?;
    }
    session.get(urn).await
}

fn print_keys(session: &Session<'_>, view: &ResourceView) -> Result<()> {
    let keys = status(view)?.keys;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &keys);
    }
    let rows = keys.iter().map(|key| {
        let state = if key.active { "active" } else { "pending" };
        let age = quantity::age(key.created_at, quantity::now_ms());
        let (name, access, bucket) = match &key.limits {
            None => ("", "full", None),
            Some(limits) => (
                &*limits.name,
                if limits.read_only { "read-only" } else { "read-write" },
                limits.bucket.as_deref(),
            ),
        };
        let cells = [&key.access_key, name, access, bucket.unwrap_or("(all)"), state, &age];
        Vec::from(cells.map(|text| Cell::from(sanitise(text))))
    });
    let headings = ["ACCESS-KEY", "NAME", "ACCESS", "BUCKET", "STATE", "AGE"];
    session.screen.print(&render(session.screen, &headings, &Vec::from_iter(rows)))
}

fn bucket_row(bucket: &Bucket) -> Vec<Cell> {
    let age = bucket.created_at.map(|at| quantity::age(at, quantity::now_ms())).unwrap_or_default();
    [sanitise(&bucket.name), quantity::bytes(bucket.bytes), bucket.objects.to_string(), age]
        .map(Cell::from)
        .into()
}

/// Returns the file for the gateway's authority. It is named after the server, because each installation has its own.
fn own_authority_path(session: &Session<'_>) -> Result<PathBuf> {
    let server = session.client.base_url().rsplit('/').next().unwrap_or_default();
    let name = format!("s3-ca-{}.pem", server.replace(|sign: char| !sign.is_ascii_alphanumeric(), "-"));
    let path = config::path(|variable| std::env::var(variable).ok())?.with_file_name(name);
    std::path::absolute(&path).map_err(|error| Failure::file("locate", &path, &error))
}

async fn print_settings(
    session: &Session<'_>,
    urn: &Urn,
    key: Option<&str>,
    client: S3Client,
    authority_path: Option<&str>,
) -> Result<()> {
    let path = authority_path.map_or_else(|| own_authority_path(session), |path| Ok(path.into()))?;
    let settings = session.client.s3_client_settings(urn, key, Some(&path.to_string_lossy())).await;
    let settings =
        settings.map_err(|error| failure_of_part(session, "get the settings of", urn, "keys", &error))?;
    if let (Some(authority), None) = (&settings.ca_certificate, authority_path) {
        config::write_private(&path, authority)?;
    }
    if !session.screen.shows_tables() {
        return output::value(session.screen, &settings);
    }
    session.screen.print(match client {
        S3Client::Env => &settings.env,
        S3Client::Aws => &settings.aws,
        S3Client::Rclone => &settings.rclone,
        S3Client::Terraform => &settings.terraform,
        S3Client::Ca => settings.ca_certificate.as_ref().ok_or_else(|| {
            Failure::failed("the endpoint has no private certificate authority; clients need none")
        })?,
    })
}

async fn purge_bucket(session: &Session<'_>, urn: &Urn, name: &str, is_confirmed: bool) -> Result<()> {
    let failure = |error| failure_of_part(session, "purge a bucket of", urn, "buckets", &error);
    let bucket = session.client.bucket(urn, name).await.map_err(failure)?;
    let size = quantity::bytes(bucket.bytes);
    let question =
        format!("Delete bucket {name} of {} with {size} of objects? This cannot be undone.", full_name(urn));
    terminal::confirm(session.screen, is_confirmed, &question).await?;
    session.client.purge_bucket(urn, &bucket).await.map_err(failure)?;
    session.screen.note(&format!("Purged bucket {name} of {}.", full_name(urn)));
    output::for_scripts(session.screen, &json!({ "name": name }))
}

async fn purge_question(session: &Session<'_>, urn: &Urn) -> String {
    // An operator may purge an account, but not list it.
    let contents = session.client.buckets(urn).await.map_or_else(
        |_| "all its buckets and objects".to_owned(),
        |list| {
            let size = quantity::bytes(list.items.iter().map(|bucket| bucket.bytes).sum());
            format!("{} and {size} of objects", quantity::count(list.items.len(), "bucket"))
        },
    );
    format!("Delete {} with {contents}? This cannot be undone.", full_name(urn))
}

async fn await_purge(session: &Session<'_>, urn: &Urn, wait_options: WaitOptions) -> Result<()> {
    if !wait_options.no_wait {
        if let Some(why) = await_gateway(session, urn, wait_options).await? {
            return Err(Failure::failed(sanitise(&why)));
        }
        session.screen.note(&format!("Purged {}.", full_name(urn)));
    }
    output::deleted(session.screen, std::slice::from_ref(urn), !wait_options.no_wait)
}
