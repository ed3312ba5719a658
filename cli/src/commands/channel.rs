//! The verbs of notification channels: `create`, `confirm`, `test` and `history`.

use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_api::notification::{
    ConfirmAddress, DeliveryState, Notification, NotificationChannelStatus, SECRET_PREFIX, SendTest,
};
use rempart_api::workflow::Workflow;
use rempart_api::{Kind, Urn};
use serde_json::json;

use crate::commands::change::merge_fields;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{argument, output, workflow};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The time for a first attempt, which the server ends after 20 seconds.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);

/// Subcommands of `channel`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Send notifications to an e-mail address or a webhook
    #[command(after_help = "\
Examples: rempart channel create ops --email ops@example.eu
          rempart channel create chat --url https://chat.example.eu/hooks/x --topics failover,backups

An address gets a code, which `rempart channel confirm` takes. A webhook gets a new signing secret.")]
    Create(Create),
    /// Confirm an e-mail address with the code that was sent to it
    Confirm {
        /// Name of the channel
        #[arg(value_parser = argument::target)]
        name: String,
        /// The code from the e-mail
        code: String,
    },
    /// Send a test notification, or send the code again to an unconfirmed address
    Test {
        /// Name of the channel
        #[arg(value_parser = argument::target)]
        name: String,
    },
    /// List the notifications of a channel, and their delivery
    History {
        /// Name of the channel
        #[arg(value_parser = argument::target)]
        name: String,
    },
}

/// Arguments of `channel create`.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("destination").required(true))]
pub(crate) struct Create {
    /// Name of the channel
    #[arg(value_parser = argument::target)]
    name: String,
    /// E-mail address
    #[arg(long, value_name = "ADDRESS", group = "destination")]
    email: Option<String>,
    /// URL of the webhook
    #[arg(long, group = "destination")]
    url: Option<String>,
    /// Comma-separated topics (default: all)
    #[arg(long, value_delimiter = ',', value_parser = ["failover", "maintenance", "backups", "budgets", "certificates", "credentials", "quotas"])]
    topics: Option<Vec<String>>,
    /// Language of the messages (default: en)
    #[arg(long, value_parser = ["en", "fr"])]
    language: Option<String>,
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let channel = |name: &str| session.urn(Kind::NotificationChannel, name);
    match command {
        Command::Create(options) => create(session, &channel(&options.name)?, options).await,
        Command::Confirm { name, code } => {
            let (urn, mut request) = (channel(name)?, ConfirmAddress::default());
            request.code.clone_from(code);
            workflow::execute(session, &urn, &Workflow::ConfirmAddress(request)).await?;
            session.screen.note(&format!("Confirmed {}.", full_name(&urn)));
            output::one(session.screen, Kind::NotificationChannel, &session.get(&urn).await?)
        }
        Command::Test { name } => {
            let urn = channel(name)?;
            workflow::execute(session, &urn, &Workflow::SendTest(SendTest::default())).await?;
            output::for_scripts(session.screen, &await_attempt(session, &urn).await?)
        }
        Command::History { name } => {
            let notifications = status(session, &channel(name)?).await?.notifications;
            if !session.screen.shows_tables() {
                return output::value(session.screen, &notifications);
            }
            let rows = Vec::from_iter(notifications.iter().map(row));
            let headings = ["TIME", "EVENT", "ABOUT", "DELIVERY", "ATTEMPTS", "NEXT-ATTEMPT", "ERROR"];
            session.screen.print(&render(session.screen, &headings, &rows))
        }
    }
}

async fn create(session: &Session<'_>, urn: &Urn, options: &Create) -> Result<()> {
    let secret = options.url.as_ref().map(|_| new_secret()).transpose()?;
    let mut spec = json!({});
    merge_fields(
        &mut spec,
        &[
            ("email", json!(options.email.as_deref().map(str::trim))),
            ("url", json!(options.url.as_deref().map(str::trim))),
            ("signingSecret", json!(secret)),
            ("topics", json!(options.topics)),
            ("language", json!(options.language)),
        ],
    );
    let view = session.create(urn, &json!({ "spec": spec })).await?;
    session.screen.note(&format!("Created {}.", full_name(urn)));
    output::one(session.screen, Kind::NotificationChannel, &view)?;
    if options.email.is_some() {
        return await_attempt(session, urn).await.map(drop);
    }
    let name = urn.name();
    session.screen.note(&format!("To read its signing secret: rempart channel show {name} -o yaml"));
    session.screen.note(&format!("To try it: rempart channel test {name}"));
    Ok(())
}

fn new_secret() -> Result<String> {
    let mut key = [0; 32];
    aws_lc_rs::rand::fill(&mut key).map_err(|_| Failure::failed("the system provides no random numbers"))?;
    Ok(format!("{SECRET_PREFIX}{}", STANDARD.encode(key)))
}

async fn status(session: &Session<'_>, urn: &Urn) -> Result<NotificationChannelStatus> {
    let view = session.get(urn).await?;
    view.status_as()
        .map_err(|error| Failure::failed(format!("cannot read the status of {}: {error}", full_name(urn))))
}

/// Waits for the first attempt at the newest test or confirmation, and fails unless that succeeds.
async fn await_attempt(session: &Session<'_>, urn: &Urn) -> Result<Notification> {
    let (_progress, began, name) = (session.screen.progress("sending"), Instant::now(), urn.name());
    let next = format!("The channel is kept. To follow the delivery: rempart channel history {name}");
    while began.elapsed() < ATTEMPT_TIMEOUT {
        let status = status(session, urn).await?;
        match status.notifications.into_iter().find(|one| one.event_type.starts_with("channel.")) {
            Some(Notification { error: Some(error), .. }) => {
                return Err(Failure::failed(format!("the message was not delivered. {}", sanitise(&error)))
                    .next(next));
            }
            Some(sent) if sent.delivery == DeliveryState::Delivered => {
                session.screen.note(&match status.confirmed {
                    true => "The test notification was delivered.".to_owned(),
                    false => format!(
                        "A code was sent to the address. To enter it: rempart channel confirm {name} CODE"
                    ),
                });
                return Ok(sent);
            }
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
    Err(Failure::failed("the message is still waiting, probably for a rate limit").next(next))
}

fn row(notification: &Notification) -> Vec<Cell> {
    let first = notification.resources.first().and_then(|resource| resource.reference.rsplit('/').next());
    let about = match notification.resource_count {
        0 | 1 => first.unwrap_or_default().to_owned(),
        count => format!("{} and {} more", first.unwrap_or_default(), count - 1),
    };
    let cells = [
        notification.at.to_string(),
        notification.event_type.clone(),
        about,
        json!(notification.delivery).as_str().unwrap_or_default().to_owned(),
        notification.attempts.to_string(),
        notification.next_attempt_at.map(|at| at.to_string()).unwrap_or_default(),
        notification.error.clone().unwrap_or_default(),
    ];
    cells.map(|text| Cell::from(sanitise(&text))).into()
}
