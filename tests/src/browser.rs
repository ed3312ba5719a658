//! A browser as seen by the server: it keeps cookies and sends the headers that identify a request's origin.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use rempart_lab::sha256_of;

/// A simulated browser, with or without a session.
#[derive(Clone)]
pub struct Browser {
    http: reqwest::Client,
    url: String,
    cookies: BTreeMap<String, String>,
}

/// An HTTP response.
#[derive(Debug)]
pub struct BrowserResponse {
    /// The HTTP status; 0 if there was no answer.
    pub status: u16,
    /// The complete value of each `set-cookie` header.
    pub cookies: Vec<String>,
    /// The redirect target.
    pub location: String,
    /// The body as JSON, or as a string if it is not JSON.
    pub body: Value,
}

impl BrowserResponse {
    /// Returns the `detail` of a problem response.
    pub fn detail(&self) -> &str {
        self.body["detail"].as_str().unwrap_or_default()
    }
}

const CSRF_HEADER: (&str, &str) = ("x-rempart-web", "1");

impl Browser {
    /// Creates a browser without a session for the controller at `url`.
    ///
    /// # Panics
    /// If the HTTP client cannot be built.
    pub fn new(url: &str) -> Browser {
        let http = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
        Browser { http: http.build().expect("a client"), url: url.to_owned(), cookies: BTreeMap::new() }
    }

    /// Switches to another controller. Cookies are kept, because they are not scoped by port.
    pub fn switch_controller(&mut self, url: &str) {
        url.clone_into(&mut self.url);
    }

    fn request(&self, method: &str, path: &str) -> reqwest::RequestBuilder {
        let method = reqwest::Method::from_bytes(method.as_bytes()).expect("a method");
        let url = if path.starts_with('/') { format!("{}{path}", self.url) } else { path.to_owned() };
        let request = self.http.request(method, url);
        let cookies: Vec<String> =
            self.cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
        if cookies.is_empty() { request } else { request.header("cookie", cookies.join("; ")) }
    }

    async fn response(request: reqwest::RequestBuilder) -> BrowserResponse {
        let answer = match request.send().await {
            Ok(answer) => answer,
            Err(error) => {
                let (cookies, location) = (Vec::new(), String::new());
                return BrowserResponse { status: 0, cookies, location, body: json!(error.to_string()) };
            }
        };
        let all = |name: &str| {
            let values = answer.headers().get_all(name).iter().filter_map(|value| value.to_str().ok());
            values.map(str::to_owned).collect::<Vec<_>>()
        };
        let (status, cookies) = (answer.status().as_u16(), all("set-cookie"));
        let location = all("location").pop().unwrap_or_default();
        let text = answer.text().await.unwrap_or_default();
        let body = serde_json::from_str(&text).unwrap_or(Value::String(text));
        BrowserResponse { status, cookies, location, body }
    }

    /// Sends a GET as the web console does.
    pub async fn get(&self, path: &str) -> BrowserResponse {
        Browser::response(self.request("GET", path).header("sec-fetch-site", "same-origin")).await
    }

    /// Sends a PUT as the web console does.
    pub async fn put(&self, path: &str, body: &Value) -> BrowserResponse {
        Browser::response(self.request("PUT", path).header(CSRF_HEADER.0, CSRF_HEADER.1).json(body)).await
    }

    /// Sends a POST as the web console does.
    pub async fn post(&mut self, path: &str, body: &Value) -> BrowserResponse {
        self.send("POST", path, &[CSRF_HEADER], Some(body)).await
    }

    /// Sends a DELETE as the web console does.
    pub async fn delete(&mut self, path: &str) -> BrowserResponse {
        self.send("DELETE", path, &[CSRF_HEADER], None).await
    }

    /// Sends a request with only the given headers and the cookies, and stores the cookies that the response sets.
    pub async fn send(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<&Value>,
    ) -> BrowserResponse {
        let mut request = self.request(method, path);
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        let answer = Browser::response(request).await;
        for cookie in &answer.cookies {
            let (name, value) =
                cookie.split(';').next().and_then(|pair| pair.split_once('=')).unwrap_or_default();
            match value {
                "" => _ = self.cookies.remove(name),
                _ => _ = self.cookies.insert(name.to_owned(), value.to_owned()),
            }
        }
        answer
    }

    /// Signs in with a sign-in link.
    pub async fn sign_in(&mut self, link: &str) -> BrowserResponse {
        let own = [CSRF_HEADER, ("sec-fetch-site", "same-origin")];
        self.send("POST", "/session", &own, Some(&json!({ "link": link }))).await
    }

    /// Uploads volume content as the web console does.
    pub async fn upload(&self, path: &str, bytes: &[u8]) -> BrowserResponse {
        let path = format!("{path}?format=raw&sha256={}", sha256_of(bytes));
        Browser::response(
            self.request("PUT", &path).header(CSRF_HEADER.0, CSRF_HEADER.1).body(bytes.to_vec()),
        )
        .await
    }

    /// Returns the events of a watch up to the `current` event.
    ///
    /// # Panics
    /// If the watch fails to start or the stream breaks.
    pub async fn first_events(&self, path: &str) -> String {
        let mut answer = self.request("GET", path).send().await.expect("an answer");
        let mut received = String::new();
        while !received.contains("event: current") {
            let Some(more) = answer.chunk().await.expect("more") else { break };
            received.push_str(&String::from_utf8_lossy(&more));
        }
        received
    }
}
