//! The client side of a console: requesting access, opening the WebSocket, and its read and write halves.
//!
//! The WebSocket runs over a connection of the typed client, so certificates are verified the same way. The token goes into a
//! header, never into the URL. Deliberately absent: terminal handling and reconnecting.

use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use reqwest::header;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::{client::generate_key, derive_accept_key};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig, frame::coding};
use tokio_tungstenite::tungstenite::{Bytes, Error, Message};

use super::{ConsoleAccess, ConsoleKind, MAX_LOG_BYTES, SUBPROTOCOL, TOKEN_PREFIX, path};
use crate::Urn;
use crate::client::{Client, ClientError};

/// Size of the largest message that the server sends.
const MAX_MESSAGE_BYTES: usize = 1 << 20;

type Socket = WebSocketStream<reqwest::Upgraded>;

/// The reason why a console session ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConsoleEnd {
    /// The server closed the session with a reason; see [`super::CloseCode`].
    #[error("{reason} (code {code})")]
    Closed {
        /// Status code of the close frame.
        code: u16,
        /// Human-readable reason.
        reason: String,
    },
    /// The connection broke without a close reason.
    #[error("the connection to the controller was lost: {0}")]
    Broken(String),
}

/// The output half of a console.
#[derive(Debug)]
pub struct ConsoleReader(SplitStream<Socket>);

/// The input half of a console.
#[derive(Debug)]
pub struct ConsoleWriter(SplitSink<Socket, Message>);

impl Client {
    /// Requests access to a console of `instance`, to be opened within a minute by [`Client::open_console`].
    ///
    /// # Errors
    /// 409 when the instance is off; 403 when the caller does not own its tenant.
    pub async fn console(&self, instance: &Urn, kind: ConsoleKind) -> Result<ConsoleAccess, ClientError> {
        self.console_at(format!("{}{}", self.base_url(), path(instance, kind))).await
    }

    /// Like [`Client::console`], for a connection to the gateway in the instance of a model endpoint.
    ///
    /// # Errors
    /// As for [`Client::console`].
    pub async fn gateway_console(&self, instance: &Urn) -> Result<ConsoleAccess, ClientError> {
        self.console_at(format!("{}{}", self.base_url(), path(instance, ConsoleKind::Http))).await
    }

    async fn console_at(&self, url: String) -> Result<ConsoleAccess, ClientError> {
        let (status, body) = self.send(reqwest::Method::POST, &url, None, None).await?;
        let body = body.unwrap_or_default();
        serde_json::from_value(body).map_err(|error| ClientError::Unexpected {
            status,
            url,
            // The body contains a token, so report only the parse error.
            body: error.to_string(),
        })
    }

    /// Opens a console; `access` is single-use. Either half keeps it open. Keep reading even if only writing matters, or the
    /// connection is considered lost.
    ///
    /// # Errors
    /// 401 for a used or expired token; 409 when the instance is off or has too many consoles; 429 when the caller has too many; 503
    /// when the host is temporarily unreachable.
    pub async fn open_console(
        &self,
        access: &ConsoleAccess,
    ) -> Result<(ConsoleReader, ConsoleWriter), ClientError> {
        // ws becomes http, wss https.
        let url =
            access.url.strip_prefix("ws").map_or_else(|| access.url.clone(), |rest| format!("http{rest}"));
        let unexpected = |status: u16, why: &str| ClientError::Unexpected {
            status,
            url: url.clone(),
            body: why.to_owned(),
        };
        let key = generate_key();
        let protocols = format!("{SUBPROTOCOL}, {TOKEN_PREFIX}{}", access.token);
        let mut protocols = header::HeaderValue::try_from(protocols)
            .map_err(|_| unexpected(0, "the token contains characters that are invalid in a header"))?;
        protocols.set_sensitive(true);
        // The console token suffices; the caller's bearer token is not sent.
        let request = self
            .request(reqwest::Method::GET, &url)
            .header(header::CONNECTION, "upgrade")
            .header(header::UPGRADE, "websocket")
            .header(header::SEC_WEBSOCKET_VERSION, "13")
            .header(header::SEC_WEBSOCKET_KEY, &key)
            .header(header::SEC_WEBSOCKET_PROTOCOL, protocols);
        let response = self.send_checked(request, &url).await?;
        let status = response.status().as_u16();
        let header_text = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
        if status != 101
            || header_text(header::SEC_WEBSOCKET_ACCEPT) != Some(&derive_accept_key(key.as_bytes()))
        {
            return Err(unexpected(status, "the server did not open a WebSocket"));
        }
        if header_text(header::SEC_WEBSOCKET_PROTOCOL) != Some(SUBPROTOCOL) {
            return Err(unexpected(status, "the server selected an unsupported WebSocket subprotocol"));
        }
        let transport = |error| ClientError::Transport { url: url.clone(), error };
        let upgraded = response.upgrade().await.map_err(transport)?;
        let config = WebSocketConfig::default()
            .max_message_size(Some(MAX_MESSAGE_BYTES))
            .max_frame_size(Some(MAX_MESSAGE_BYTES));
        let socket = Socket::from_raw_socket(upgraded, Role::Client, Some(config)).await;
        let (writer, reader) = socket.split();
        Ok((ConsoleReader(reader), ConsoleWriter(writer)))
    }

    /// Returns the last `tail_bytes` (at most [`MAX_LOG_BYTES`]) of an instance's serial log. Also works while the instance is off.
    ///
    /// # Errors
    /// 403 when the caller does not own its tenant; 503 when the host is temporarily unreachable.
    pub async fn serial_log(&self, instance: &Urn, tail_bytes: u32) -> Result<String, ClientError> {
        let path = path(instance, ConsoleKind::Serial);
        let url = format!("{}{path}/log?tailBytes={}", self.base_url(), tail_bytes.min(MAX_LOG_BYTES));
        let request = self.authenticate(self.request(reqwest::Method::GET, &url));
        let response = self.send_checked(request, &url).await?;
        response.text().await.map_err(|error| ClientError::Transport { url, error })
    }
}

impl ConsoleReader {
    /// Returns the next bytes of console output.
    ///
    /// # Errors
    /// When the session has ended; no output follows.
    pub async fn next(&mut self) -> Result<Bytes, ConsoleEnd> {
        loop {
            match self.0.next().await {
                Some(Ok(Message::Binary(bytes))) => return Ok(bytes),
                Some(Ok(Message::Text(text))) => return Ok(text.into()),
                Some(Ok(Message::Close(Some(CloseFrame { code, reason })))) => {
                    return Err(ConsoleEnd::Closed { code: code.into(), reason: reason.as_str().to_owned() });
                }
                // The WebSocket library answers pings while reading.
                Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => {}
                Some(Err(error)) => return Err(connection_lost(&error)),
                Some(Ok(Message::Close(None))) | None => {
                    return Err(ConsoleEnd::Broken("closed without a reason".to_owned()));
                }
            }
        }
    }
}

impl ConsoleWriter {
    /// Sends input to the console. Waits while the guest is not accepting input.
    ///
    /// # Errors
    /// When the session has ended; the reader returns the reason.
    pub async fn send(&mut self, bytes: impl Into<Bytes>) -> Result<(), ConsoleEnd> {
        self.0.send(Message::Binary(bytes.into())).await.map_err(|error| connection_lost(&error))
    }

    /// Closes the session. The reader receives the server's reply.
    pub async fn close(&mut self) {
        let frame = CloseFrame { code: coding::CloseCode::Normal, reason: "".into() };
        // An error means that the session has already ended.
        let _ = self.0.send(Message::Close(Some(frame))).await;
    }
}

fn connection_lost(error: &Error) -> ConsoleEnd {
    ConsoleEnd::Broken(error.to_string())
}
