//! The session with a server, and its SOAP calls.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use quick_xml::escape::escape;
use rempart_foreign_vm::xml::Element;
use reqwest::header::{CONTENT_TYPE, COOKIE, SET_COOKIE};
use reqwest::{Client, RequestBuilder, Response, Url};

use crate::{Error, Result, ServerAddress, Thumbprint, trust};

/// Maximum size of a response. The configuration of a guest has about 50 KiB.
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// Number of objects in one response.
const PAGE_SIZE: usize = 50;
/// Maximum number of responses to one query.
const MAX_PAGES: usize = 2000;

/// A managed object: its type and its id.
pub(crate) type Reference<'a> = (&'a str, &'a str);

/// The properties of an object, by their paths.
pub(crate) type Properties = BTreeMap<String, Element>;

/// A session with a vCenter or ESXi server.
pub struct Server {
    pub(crate) address: ServerAddress,
    pub(crate) http: Client,
    password: String,
    /// The server's version, and the ids of its managers.
    pub(crate) content: Element,
    cookie: Mutex<String>,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(to, "Server({})", self.address)
    }
}

/// Returns an element whose content is a reference.
pub(crate) fn reference(element: &str, (kind, id): Reference<'_>) -> String {
    format!("<{element} type=\"{kind}\">{}</{element}>", escape(id))
}

/// Returns the text of a property; empty if it is unset.
pub(crate) fn text<'a>(properties: &'a Properties, path: &str) -> &'a str {
    properties.get(path).map_or("", |value| &value.text)
}

/// Reads a body of at most `max_bytes`.
pub(crate) async fn read_body(mut response: Response, max_bytes: usize) -> Result<Vec<u8>> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > max_bytes {
            return Err(Error::Unexpected(format!("a response is larger than {} MiB", max_bytes >> 20)));
        }
    }
    Ok(body)
}

/// Returns the error for the `detail` of a fault.
fn fault(detail: Option<&Element>, message: &str) -> Error {
    let kind = detail
        .map_or("", |own| Some(own.attribute("type")).filter(|kind| !kind.is_empty()).unwrap_or(&own.name));
    let (kind, privilege) =
        (kind.trim_end_matches("Fault").to_owned(), detail.map_or("", |own| own.text_of("privilegeId")));
    let message = match (kind.as_str(), message) {
        ("NoPermission", _) => format!("the account lacks the privilege {privilege}"),
        ("InvalidLogin", _) => "the user name or the password is wrong".to_owned(),
        (_, "") => format!("the server reports the fault {kind}"),
        _ => message.to_owned(),
    };
    Error::Fault { kind, message }
}

impl Server {
    /// Checks that a trusted vSphere server answers. Call [`Server::log_in`] next.
    pub async fn connect(address: ServerAddress, pinned: Option<Thumbprint>) -> Result<Server> {
        let (http, password, cookie) = (trust::client(pinned)?, String::new(), Mutex::default());
        let mut server = Server { address, http, password, content: Element::default(), cookie };
        server.content = match server
            .call_once("RetrieveServiceContent", ("ServiceInstance", "ServiceInstance"), "")
            .await
        {
            Err(Error::Unreachable(why)) if why.contains("certificate") => {
                return Err(trust::presented_by(server.url("/"))
                    .await
                    .map_or(Error::Unreachable(why), Error::Untrusted));
            }
            content => content?,
        };
        Ok(server)
    }

    /// Opens the session. The password stays in memory, because a session expires during a long transfer.
    pub async fn log_in(mut self, password: String) -> Result<Server> {
        self.password = password;
        self.renew_session().await?;
        Ok(self)
    }

    /// Ends the session, which would otherwise count against the server's limit for half an hour.
    pub async fn log_out(&self) {
        // The session expires anyway.
        let _ = self.call_once("Logout", self.session_manager(), "").await;
    }

    fn session_manager(&self) -> Reference<'_> {
        ("SessionManager", self.content.text_of("sessionManager"))
    }

    pub(crate) async fn renew_session(&self) -> Result<()> {
        self.cookie.lock().clear();
        let (user, password) = (escape(&self.address.user), escape(&self.password));
        let arguments = format!("<userName>{user}</userName><password>{password}</password>");
        self.call_once("Login", self.session_manager(), &arguments).await.map(drop)
    }

    pub(crate) fn url(&self, path: &str) -> Url {
        let mut url = self.address.url.clone();
        url.set_path(path);
        url
    }

    /// Adds the session to a request for this server.
    pub(crate) fn authenticate(&self, request: RequestBuilder) -> RequestBuilder {
        match self.cookie.lock().clone() {
            cookie if cookie.is_empty() => request,
            cookie => request.header(COOKIE, cookie),
        }
    }

    /// Calls a method, after a new login if the session has expired, and returns its result.
    pub(crate) async fn call(&self, method: &str, this: Reference<'_>, arguments: &str) -> Result<Element> {
        match self.call_once(method, this, arguments).await {
            Err(Error::Fault { kind, .. }) if kind == "NotAuthenticated" => {
                self.renew_session().await?;
                self.call_once(method, this, arguments).await
            }
            result => result,
        }
    }

    async fn call_once(&self, method: &str, this: Reference<'_>, arguments: &str) -> Result<Element> {
        let body = format!(
            "<Envelope xmlns=\"http://schemas.xmlsoap.org/soap/envelope/\" xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\">\
             <Body><{method} xmlns=\"urn:vim25\">{}{arguments}</{method}></Body></Envelope>",
            reference("_this", this)
        );
        // A server leaves out the properties that are newer than the requested version.
        let version = self.content.child("about").map_or("6.0", |about| about.text_of("apiVersion"));
        let request = self.http.post(self.url("/sdk")).header(CONTENT_TYPE, "text/xml; charset=utf-8");
        let response = self
            .authenticate(request.header("soapaction", format!("urn:vim25/{version}")))
            .body(body)
            .send()
            .await?;
        let mut cookies = response
            .headers()
            .get_all(SET_COOKIE)
            .iter()
            .filter_map(|value| value.to_str().ok()?.split(';').next());
        if let Some(cookie) = cookies.find(|cookie| cookie.starts_with("vmware_soap_session=")) {
            cookie.clone_into(&mut self.cookie.lock());
        }
        let status = response.status();
        let envelope =
            Element::parse(&String::from_utf8_lossy(&read_body(response, MAX_RESPONSE_BYTES).await?));
        let body =
            envelope.ok().and_then(|envelope| envelope.children.into_iter().find(|part| part.name == "Body"));
        let Some(answer) = body.and_then(|body| body.children.into_iter().next()) else {
            let why = format!("it answers with HTTP {status}, and not as a vCenter or ESXi server does");
            return Err(if status.is_server_error() {
                Error::Unreachable(why)
            } else {
                Error::Unexpected(why)
            });
        };
        if answer.name == "Fault" {
            return Err(fault(
                answer.child("detail").and_then(|detail| detail.children.first()),
                answer.text_of("faultstring"),
            ));
        }
        // A query without a session succeeds, and reports the fault for each property.
        let mut faults =
            answer.descendants("missingSet").into_iter().flat_map(|missing| missing.descendants("fault"));
        if let Some(expired) = faults.find(|fault| fault.attribute("type") == "NotAuthenticated") {
            return Err(fault(Some(expired), ""));
        }
        Ok(answer.children.into_iter().next().unwrap_or_default())
    }

    /// Returns properties of one object.
    pub(crate) async fn properties(&self, object: Reference<'_>, paths: &[&str]) -> Result<Properties> {
        let mut found = Properties::new();
        self.retrieve(object.0, paths, &reference("obj", object), |_, properties| found = properties).await?;
        Ok(found)
    }

    /// Passes every object of a type to `take`, with its id and these properties.
    pub(crate) async fn each(
        &self,
        kind: &str,
        paths: &[&str],
        take: impl FnMut(&str, Properties),
    ) -> Result<()> {
        let root = reference("container", ("Folder", self.content.text_of("rootFolder")));
        let arguments = format!("{root}<type>{kind}</type><recursive>true</recursive>");
        // The view belongs to the session, and ends with it.
        let view = self
            .call("CreateContainerView", ("ViewManager", self.content.text_of("viewManager")), &arguments)
            .await?;
        let members =
            "<selectSet xsi:type=\"TraversalSpec\"><type>ContainerView</type><path>view</path></selectSet>";
        let objects =
            format!("{}<skip>true</skip>{members}", reference("obj", ("ContainerView", &view.text)));
        self.retrieve(kind, paths, &objects, take).await
    }

    async fn retrieve(
        &self,
        kind: &str,
        paths: &[&str],
        objects: &str,
        mut take: impl FnMut(&str, Properties),
    ) -> Result<()> {
        let collector = ("PropertyCollector", self.content.text_of("propertyCollector"));
        let paths = Vec::from_iter(paths.iter().map(|path| format!("<pathSet>{path}</pathSet>"))).concat();
        let query = format!(
            "<specSet><propSet><type>{kind}</type>{paths}</propSet><objectSet>{objects}</objectSet></specSet>\
             <options><maxObjects>{PAGE_SIZE}</maxObjects></options>"
        );
        let mut page = self.call("RetrievePropertiesEx", collector, &query).await?;
        for _ in 0..MAX_PAGES {
            for object in page.all("objects") {
                let property =
                    |own: &Element| Some((own.text_of("name").to_owned(), own.child("val")?.clone()));
                take(object.text_of("obj"), object.all("propSet").filter_map(property).collect());
            }
            let Some(token) = page.child("token").filter(|token| !token.text.is_empty()) else {
                return Ok(());
            };
            let token = format!("<token>{}</token>", escape(&token.text));
            page = self.call("ContinueRetrievePropertiesEx", collector, &token).await?;
        }
        Err(Error::Unexpected(format!(
            "it has more than {} objects of the type {kind}",
            MAX_PAGES * PAGE_SIZE
        )))
    }
}
