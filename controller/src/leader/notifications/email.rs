//! Sends e-mail through the operator's SMTP server. This is the only user of lettre.

use std::str::FromStr;

use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, Message};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Tokio1Executor};
use percent_encoding::percent_decode_str;
use reqwest::Url;

use super::DeliveryError;

/// The enhanced status codes (RFC 3463) by which a server refuses the recipient. Any other refusal may concern the operator's sender,
/// credentials or address, even in reply to `RCPT TO`, where Postfix reports all of them.
const RECIPIENT_REFUSALS: [&str; 6] = ["5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10", "5.2.1"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Encryption {
    Implicit,
    StartTls,
    None,
}

/// The setting `smtp-url`. `Debug` omits the password.
#[derive(Debug, Clone)]
pub struct SmtpServer {
    host: String,
    port: u16,
    encryption: Encryption,
    credentials: Option<Credentials>,
}

impl FromStr for SmtpServer {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<SmtpServer, &'static str> {
        const FORM: &str = "must be smtp://USER:PASSWORD@HOST:PORT for STARTTLS, smtps://... for TLS, or smtp://HOST:PORT?tls=none; \
                            percent-encode special characters in the user and the password";
        let url = Url::parse(text)
            .ok()
            .filter(|url| url.path().len() <= 1 && url.fragment().is_none())
            .ok_or(FORM)?;
        let (encryption, default_port) = match (url.scheme(), url.query()) {
            ("smtps", None) => (Encryption::Implicit, 465),
            ("smtp", None) => (Encryption::StartTls, 587),
            ("smtp", Some("tls=none")) => (Encryption::None, 25),
            _ => return Err(FORM),
        };
        let decode = |part: &str| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let credentials = match (url.username(), url.password()) {
            ("", None) => None,
            _ if encryption == Encryption::None => {
                return Err("must not send a password without TLS; remove ?tls=none");
            }
            (user, password) => Some(Credentials::new(decode(user), decode(password.ok_or(FORM)?))),
        };
        let host = url.host_str().ok_or(FORM)?.trim_matches(['[', ']']).to_owned();
        Ok(SmtpServer { host, port: url.port().unwrap_or(default_port), encryption, credentials })
    }
}

/// The setting `smtp-from`.
#[derive(Debug, Clone)]
pub struct Sender(Mailbox);

impl FromStr for Sender {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Sender, &'static str> {
        text.parse()
            .map(Sender)
            .map_err(|_| "must be an address, or a name and an address: Example Cloud <cloud@example.eu>")
    }
}

pub(crate) struct Mailer {
    pub(crate) server: SmtpServer,
    pub(crate) sender: Sender,
}

impl Mailer {
    pub(super) async fn send(
        &self,
        to: &str,
        id: &str,
        subject: String,
        body: String,
    ) -> Result<(), DeliveryError> {
        let Sender(from) = &self.sender;
        let message = Message::builder()
            .from(from.clone())
            .to(Mailbox::new(None, to.parse().map_err(|_| DeliveryError::InvalidChannel)?))
            // Most mail programs show only one of several messages with the same id.
            .message_id(Some(format!("<{id}@{}>", from.email.domain())))
            .raw_header(HeaderValue::new(
                HeaderName::new_from_ascii_str("Auto-Submitted"),
                "auto-generated".to_owned(),
            ))
            .raw_header(HeaderValue::new(HeaderName::new_from_ascii_str("MIME-Version"), "1.0".to_owned()))
            .header(ContentType::TEXT_PLAIN)
            .subject(subject);
        let message = message.body(body).map_err(|_| DeliveryError::InvalidChannel)?;
        self.submit(message).await.map_err(|error| {
            tracing::warn!(%error, host = self.server.host, "the mail server did not accept a notification");
            let reply = std::error::Error::source(&error).map(ToString::to_string).unwrap_or_default();
            let enhanced_code = reply.split_whitespace().next().unwrap_or_default();
            match error.status() {
                Some(code) if RECIPIENT_REFUSALS.contains(&enhanced_code) => {
                    DeliveryError::MailRefused(code.into())
                }
                _ => DeliveryError::MailUnavailable,
            }
        })
    }

    async fn submit(&self, message: Message) -> Result<(), lettre::transport::smtp::Error> {
        let SmtpServer { host, port, encryption, credentials } = &self.server;
        let tls = match encryption {
            Encryption::Implicit => Tls::Wrapper(TlsParameters::new(host.clone())?),
            Encryption::StartTls => Tls::Required(TlsParameters::new(host.clone())?),
            Encryption::None => Tls::None,
        };
        let mut transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host)
            .port(*port)
            .tls(tls)
            .hello_name(ClientId::Domain(self.sender.0.email.domain().to_owned()));
        if let Some(credentials) = credentials {
            transport = transport.credentials(credentials.clone());
        }
        transport.build::<Tokio1Executor>().send(message).await.map(drop)
    }
}

#[test]
fn smtp_url_requires_tls_unless_it_says_otherwise() {
    let parsed = |text: &str| text.parse::<SmtpServer>().map(|server| (server.port, server.encryption));
    assert_eq!(parsed("smtp://a%40b.eu:p@mail.example"), Ok((587, Encryption::StartTls)));
    assert_eq!(parsed("smtps://mail.example/"), Ok((465, Encryption::Implicit)));
    assert_eq!(parsed("smtp://[::1]:2525?tls=none"), Ok((2525, Encryption::None)));
    for invalid in [
        "mail.example:25",
        "smtp://a:p@mail.example?tls=none",
        "smtp://a@b",
        "smtp://a:1/2@b",
        "smtp://b?tls=no",
    ] {
        assert!(parsed(invalid).is_err(), "{invalid}");
    }
    assert!(!format!("{:?}", "smtp://a:canary@b".parse::<SmtpServer>()).contains("canary"));
}
