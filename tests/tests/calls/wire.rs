//! Sends calls over HTTP and compares the responses with the expected ones.

use std::collections::BTreeMap;

use rempart_api::Kind;
use rempart_api::{Problem, ResourceList};
use rempart_tests::Cluster;
use serde_json::{Value, json};

use crate::calls::callers::Token;
use crate::calls::model::{Expected, ExpectedError};
use crate::calls::plan::{Call, Operation};

/// A server's URL and all callers' tokens.
pub(crate) struct HttpDriver {
    http: reqwest::Client,
    pub(crate) url: String,
    tokens: BTreeMap<&'static str, Token>,
    /// Whether the server uses the specification's status table.
    pub(crate) by_spec: bool,
}

/// An HTTP response.
struct HttpResponse {
    status: u16,
    has_location: bool,
    body: Value,
}

impl HttpDriver {
    pub(crate) fn new(cluster: &Cluster, tokens: &[(&'static str, Token)], by_spec: bool) -> HttpDriver {
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        HttpDriver { http, url: cluster.layout.url(1), tokens: tokens.iter().cloned().collect(), by_spec }
    }

    fn path(call: &Call) -> String {
        let item = format!("/providers/{}/{}", call.urn.kind().info().provider.id(), call.urn.path());
        match &call.operation {
            Operation::List { .. } => {
                item.rsplit_once('/').map(|(collection, _)| collection.to_owned()).expect("a path")
            }
            Operation::Action(action) => format!("{item}/{action}"),
            Operation::Unsupported { subpath: beneath, .. } => format!("{item}{beneath}"),
            _ => item,
        }
    }

    async fn send(&self, call: &Call, query: &[(&str, &str)]) -> Result<HttpResponse, String> {
        let path = HttpDriver::path(call);
        let method = match &call.operation {
            Operation::Get | Operation::List { .. } => "GET",
            Operation::Put(_) | Operation::Create(_) => "PUT",
            Operation::Delete => "DELETE",
            Operation::Action(_) => "POST",
            Operation::Unsupported { method, .. } => method,
        };
        let method = reqwest::Method::from_bytes(method.as_bytes()).expect("a method");
        let mut request = self.http.request(method, format!("{}{path}", self.url));
        request = request.bearer_auth(&self.tokens[call.caller].text).query(query);
        if let Some(version) = call.version {
            request = request.header("if-unmodified-since", version);
        }
        if let Operation::Create(_) = &call.operation {
            request = request.header("if-none-match", "*");
        }
        if let Operation::Put(text) | Operation::Create(text) = &call.operation {
            request = request.header("content-type", "application/json").body(text.clone());
        }
        let answer = request.send().await.map_err(|error| format!("no answer: {error}"))?;
        let status = answer.status().as_u16();
        let header =
            |name: &str| answer.headers().get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
        let (kind, id) = (header("content-type").unwrap_or_default(), header("x-request-id"));
        let located = header("location").is_some();
        let bytes = answer.bytes().await.map_err(|error| format!("half an answer: {error}"))?;
        if id.is_none() {
            return Err("an answer without an x-request-id".to_owned());
        }
        let body: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        if status < 300 {
            return Ok(HttpResponse { status, has_location: located, body });
        }
        let problem: Problem = serde_json::from_value(body.clone())
            .map_err(|error| format!("{status} with an invalid problem document ({error}): {body}"))?;
        if kind != "application/problem+json"
            || problem.status != status
            || problem.title != problem.class.title()
        {
            return Err(format!("{status} as {kind}, but the problem is {problem:?}"));
        }
        let instance: String = path.chars().take(256).collect();
        if problem.instance != instance {
            return Err(format!("a problem of {}, not of {path}", problem.instance));
        }
        Ok(HttpResponse { status, has_location: located, body })
    }

    /// Sends a call, and returns an error describing any difference from `expected`.
    pub(crate) async fn check_response(&self, call: &Call, expected: &Expected) -> Result<(), String> {
        if let (Operation::List { limit, labels }, Expected::Pages(pages)) = (&call.operation, expected) {
            return self.check_pages(call, *limit, labels, pages).await;
        }
        let query = match &call.operation {
            Operation::List { labels, .. } => vec![("labels", *labels)],
            _ => Vec::new(),
        };
        let got = self.send(call, &query).await?;
        match expected {
            Expected::Shown { created, view } => {
                let status = if *created { 201 } else { 200 };
                compare("status", &json!(got.status), &json!(status), &got.body)?;
                compare(
                    "whether there is a location",
                    &json!(got.has_location),
                    &json!(*created),
                    &got.body,
                )?;
                compare("the view", &normalise(&got.body), &normalise(view), &Value::Null)
            }
            Expected::Accepted => compare("status", &json!(got.status), &json!(202), &got.body),
            Expected::Refused(no) => self.check_error(&got, no),
            Expected::Pages(_) => unreachable!("a list's alone"),
        }
    }

    fn check_error(&self, got: &HttpResponse, no: &ExpectedError) -> Result<(), String> {
        let status = if no.soft && !self.by_spec { 412 } else { no.status };
        compare("status", &json!(got.status), &json!(status), &got.body)?;
        compare("type", &got.body["type"], &json!(no.class), &got.body)?;
        if let Some(detail) = &no.detail {
            compare("detail", &normalise(&got.body["detail"]), &normalise(&json!(detail)), &Value::Null)?;
        }
        if let Some(pointers) = &no.pointers {
            let sources = got.body["sources"].as_array().cloned().unwrap_or_default();
            let got: Vec<&Value> = sources.iter().map(|source| &source["pointer"]).collect();
            compare("fields at fault", &json!(got), &json!(pointers), &Value::Null)?;
        }
        Ok(())
    }

    async fn check_pages(
        &self,
        call: &Call,
        limit: usize,
        labels: &str,
        pages: &[Vec<Value>],
    ) -> Result<(), String> {
        let limit = limit.to_string();
        let mut token: Option<String> = None;
        for (number, page) in (1..).zip(pages) {
            let mut query = vec![("limit", limit.as_str()), ("labels", labels)];
            query.extend(token.as_deref().map(|token| ("skipToken", token)));
            let got = self.send(call, &query).await?;
            compare("status", &json!(got.status), &json!(200), &got.body)?;
            let list: ResourceList =
                serde_json::from_value(got.body.clone()).map_err(|error| format!("no list: {error}"))?;
            let description = format!("page {number} of {}", pages.len());
            compare(&description, &normalise(&got.body["items"]), &normalise(&json!(page)), &Value::Null)?;
            token = list.metadata.skip_token;
            compare(
                "whether there are more",
                &json!(token.is_some()),
                &json!(number < pages.len()),
                &Value::Null,
            )?;
        }
        Ok(())
    }
}

fn compare(description: &str, got: &Value, expected: &Value, around: &Value) -> Result<(), String> {
    if got == expected {
        return Ok(());
    }
    Err(format!("{description}:\n  got      {got}\n  expected {expected}\n  {around}"))
}

/// Strips nondeterministic values: timestamps and random ids.
fn normalise(value: &Value) -> Value {
    match value {
        Value::String(text) => json!(mask_random_name(text)),
        Value::Array(items) => items.iter().map(normalise).collect(),
        Value::Object(members) => {
            let member = |(key, value): (&String, &Value)| {
                let moment =
                    value.is_string() && (key.ends_with("At") || key.ends_with("Since") || key == "since");
                let normalised = match key.as_str() {
                    _ if moment => json!("a moment"),
                    // The keys are random, and the leader finds the gateway unavailable at some time in the background.
                    // It also raises alerts, such as an exceeded budget, and fails to deliver them.
                    "status" if members.get("metadata").is_some_and(changes_by_itself) => {
                        value["state"].clone()
                    }
                    "macAddress" => json!("a MAC address"),
                    "serial" => json!("a serial"),
                    _ => normalise(value),
                };
                (key.clone(), normalised)
            };
            Value::Object(members.iter().map(member).collect())
        }
        other => other.clone(),
    }
}

fn changes_by_itself(metadata: &Value) -> bool {
    [Kind::ObjectGateway, Kind::ObjectStorageAccount, Kind::NotificationChannel, Kind::WorkspaceKey]
        .iter()
        .any(|kind| metadata["kind"] == kind.info().name)
}

/// Masks the name of the role assignment created with a workspace, which depends on the workspace's incarnation.
fn mask_random_name(text: &str) -> String {
    const MARK: &str = "-creator-";
    let mut rest = text;
    let mut normalised = String::new();
    while let Some((before, after)) = rest.split_once(MARK) {
        normalised.push_str(before);
        normalised.push_str(MARK);
        rest = after.trim_start_matches(|one: char| one.is_ascii_hexdigit());
    }
    normalised + rest
}
