//! The settings for tenants' notifications.

use rempart_daemon::settings::value;

use crate::leader::notifications::{Sender, SmtpServer};

/// Settings for notifications. Only the leader uses them, so all controllers need the same.
#[derive(Debug, Clone, clap::Args)]
pub struct NotificationOptions {
    /// Mail server for tenants' notifications: `smtp://USER:PASSWORD@HOST:PORT` with STARTTLS, `smtps://...` with TLS, or
    /// `smtp://HOST:PORT?tls=none`. Without it, tenants can use only webhooks.
    #[arg(long, env = "REMPART_SMTP_URL", hide_env_values = true)]
    pub smtp_url: Option<SmtpServer>,
    /// Sender of the e-mails, such as `Example Cloud <cloud@example.eu>`; required with smtp-url.
    #[arg(long, env = "REMPART_SMTP_FROM")]
    pub smtp_from: Option<Sender>,
    /// Number of e-mails that one tenant can cause in an hour; further ones wait.
    #[arg(long, env = "REMPART_EMAILS_PER_HOUR", default_value_t = 30, value_parser = value::number::<u32>(1..=100_000))]
    pub emails_per_hour: u32,
    /// Comma-separated networks that webhooks may reach, with or without TLS, in addition to public addresses. Every tenant can make a
    /// controller send POST requests to them.
    #[arg(long, env = "REMPART_WEBHOOK_NETWORKS", value_delimiter = ',')]
    pub webhook_networks: Vec<ipnet::IpNet>,
}
