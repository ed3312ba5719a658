//! Command failures: one paragraph for the user, and an exit code for scripts.
//!
//! The paragraph states the failed action, the cause (the server's message, if any) and the next step. Untrusted text is sanitised
//! before display: see [`crate::plumbing::untrusted::sanitise`].

use rempart_api::client::ClientError;
use rempart_api::{ErrorCode, Problem, ProblemType, Urn};

use crate::plumbing::kinds::{full_name, word};
use crate::plumbing::untrusted::sanitise;

pub(crate) const NOTHING_CHANGED: &str = "Nothing was changed";

/// Exit codes, as guaranteed in docs/using/cli.md.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The operation was attempted and failed.
    Failed = 1,
    /// The command line, the configuration or a file is invalid. Nothing was changed.
    Usage = 2,
    /// A named resource does not exist.
    NotFound = 3,
    /// The server refused: missing permission, a conflict, or invalid content.
    Refused = 4,
    /// No answer, or not in time.
    Unreachable = 5,
    /// Ctrl-C.
    Interrupted = 130,
}

/// The error of a failed command.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The process's exit code.
    pub(crate) exit: Exit,
    /// The message, without a final full stop. Empty if the reader of our output has gone; then nothing is printed.
    pub(crate) text: String,
    /// Whether the caller is authenticated but lacks permission.
    pub(crate) forbidden: bool,
    /// The server's error code, if it sent one.
    pub(crate) code: Option<ErrorCode>,
}

/// The result of a command.
pub(crate) type Result<T> = std::result::Result<T, Failure>;

impl Failure {
    pub(crate) fn new(exit: Exit, text: impl Into<String>) -> Failure {
        Failure { exit, text: text.into(), forbidden: false, code: None }
    }

    pub(crate) fn failed(text: impl Into<String>) -> Failure {
        Failure::new(Exit::Failed, text)
    }

    pub(crate) fn usage(text: impl Into<String>) -> Failure {
        Failure::new(Exit::Usage, text)
    }

    /// Appends the suggested next step.
    #[must_use]
    pub(crate) fn next(mut self, next: impl AsRef<str>) -> Failure {
        let text = self.text.trim_end_matches('.').len();
        self.text.truncate(text);
        // A question needs no full stop.
        self.text.push_str(if self.text.ends_with('?') { " " } else { ". " });
        self.text.push_str(next.as_ref());
        self
    }

    /// Creates the failure for an I/O error on a user's file.
    pub(crate) fn file(operation: &str, path: &std::path::Path, error: &std::io::Error) -> Failure {
        use std::io::ErrorKind;
        let at = path.display();
        match error.kind() {
            ErrorKind::NotFound => {
                Failure::usage(format!("cannot {operation} {at}: not found")).next("Check the path")
            }
            ErrorKind::PermissionDenied => {
                Failure::usage(format!("cannot {operation} {at}: permission denied"))
                    .next(format!("Check its owner and permissions: ls -ld {at}"))
            }
            ErrorKind::IsADirectory => {
                Failure::usage(format!("cannot {operation} {at}: it is a directory")).next("Specify a file")
            }
            ErrorKind::InvalidData => {
                Failure::usage(format!("cannot {operation} {at}: it is not a text file"))
                    .next("The file must be UTF-8")
            }
            _ => Failure::usage(format!("cannot {operation} {at}: {error}")),
        }
    }

    /// Creates the failure for an API or transport error. `what` names the action ("get instance web-1 in acme/demo").
    pub(crate) fn of_call(operation: &str, error: &ClientError) -> Failure {
        match error {
            ClientError::Problem(problem) => of_problem(operation, problem),
            ClientError::Unexpected { status: 301..=308, url, .. } => Failure::new(
                Exit::Unreachable,
                format!("cannot {operation}: {} redirects to another address", origin(url)),
            )
            .next("Set that address as the context's server; the token is not sent across redirects"),
            ClientError::Unexpected { status: status @ (408 | 429), url, .. } => Failure::new(
                Exit::Unreachable,
                format!("cannot {operation}: a proxy at {} is busy or limits requests (HTTP {status})", origin(url)),
            )
            .next("Try again later"),
            ClientError::Unexpected { status, url, body } => Failure::new(
                if *status >= 500 { Exit::Unreachable } else { Exit::Failed },
                format!(
                    "cannot {operation}: {} returned HTTP {status} with a body that is not from a Rempart controller: {:?}",
                    origin(url),
                    sanitise(body)
                ),
            )
            .next(
                "Check that this is the address of a controller's REST API, not of a proxy or another service",
            ),
            ClientError::Cut { url, why } => Failure::new(
                Exit::Unreachable,
                format!("cannot {operation}: the response from {} is truncated: {}", origin(url), sanitise(why)),
            )
            .next("Check the controller's log and any proxy in between, or try another controller"),
            ClientError::Transport { url, error } => of_transport(operation, url, error),
        }
    }

    /// Creates the failure for applying `verb` to `urn`. If the server's message begins with that URN, "it" replaces the URN.
    pub(crate) fn of_resource(verb: &str, urn: &Urn, error: &ClientError) -> Failure {
        let operation = format!("{verb} {}", full_name(urn));
        let mut failure = Failure::of_call(&operation, error);
        // The server's sentence may begin with the resource, or have it as the heading of a field's fault.
        for (subject, replacement) in [(format!("{urn} "), "it "), (format!("{urn}: "), "")] {
            if let Some(rest) = failure.text.strip_prefix(&format!("cannot {operation}: {subject}")) {
                failure.text = format!("cannot {operation}: {replacement}{rest}");
            }
        }
        failure
    }

    /// States that operator permissions are required, in place of the server's general advice to ask an owner of the tenant.
    #[must_use]
    pub(crate) fn requiring_operator(mut self) -> Failure {
        let Some((action, _)) =
            self.text.split_once(": ").filter(|_| self.code == Some(ErrorCode::PermissionDenied))
        else {
            return self.next("This requires operator permissions");
        };
        self.text = format!("{action}: this requires operator permissions");
        self
    }

    /// Returns whether the missing resource is the workspace, in a list or a create.
    pub(crate) fn is_missing_workspace_of(&self, urn: &Urn) -> bool {
        !urn.workspace().is_empty() && (urn.name().is_empty() || self.code == Some(ErrorCode::ParentNotFound))
    }

    /// Returns whether a later retry may succeed.
    pub(crate) fn is_transient(&self) -> bool {
        self.exit == Exit::Unreachable
    }
}

/// Returns the failure for creating a resource that already exists. The server's own message refers to HTTP headers.
pub(crate) fn exists(urn: &Urn, error: &ClientError) -> Option<Failure> {
    error.problem().filter(|problem| problem.class == ProblemType::PreconditionFailed)?;
    let why = format!("{} already exists and was not changed", full_name(urn));
    let next = format!("To see it: rempart get {} {}", word(urn.kind()), urn.name());
    Some(Failure::new(Exit::Refused, why).next(next))
}

fn of_problem(operation: &str, problem: &Problem) -> Failure {
    let exit = match (problem.class, problem.status) {
        (_, 503 | 504 | 408 | 429) => Exit::Unreachable,
        (ProblemType::ResourceNotFound, _) | (_, 404) => Exit::NotFound,
        (ProblemType::InternalServerError, _) | (_, 500..) => Exit::Failed,
        _ => Exit::Refused,
    };
    let mut text = format!("cannot {operation}: {}", sanitise(problem.detail.trim_end_matches('.')));
    // Fields that the message does not already name.
    let unsaid: Vec<&str> = problem
        .sources
        .iter()
        .map(|source| if source.pointer.is_empty() { &*source.parameter } else { &*source.pointer })
        .filter(|field| !field.is_empty() && !problem.detail.contains(field))
        .collect();
    if !unsaid.is_empty() {
        text.push_str(&format!(" (invalid: {})", sanitise(&unsaid.join(", "))));
    }
    Failure { exit, text, forbidden: problem.class == ProblemType::Forbidden, code: problem.code }
}

/// Returns the scheme, host and port of a URL, or of each in a list.
fn origin(url: &str) -> String {
    let one = |url: &str| {
        let host = url.find("://").map_or(0, |at| at + 3);
        url[host..].find('/').map_or(url, |at| &url[..host + at]).to_owned()
    };
    url.split(", ").map(one).collect::<Vec<_>>().join(", ")
}

fn of_transport(operation: &str, url: &str, error: &dyn TransportError) -> Failure {
    let server = origin(url);
    let cause = error.root_cause();
    let lowercase = cause.to_lowercase();
    let secure = server.starts_with("https:");
    let (why, next) = if error.timed_out() {
        let why = "the request timed out".to_owned();
        (why, "A write may or may not have taken effect: read the resource, or repeat the command")
    } else if lowercase.contains("connection refused") {
        let why = "connection refused".to_owned();
        (
            why,
            "Check the address and that the controller is running, or try another controller of the cluster",
        )
    } else if lowercase.contains("lookup")
        || lowercase.contains("name or service")
        || lowercase.contains("resolve")
    {
        ("its name cannot be resolved (DNS)".to_owned(), "Check the spelling of the server's name")
    } else if ["unknownissuer", "unknown issuer", "causedasendentity"]
        .iter()
        .any(|word| lowercase.contains(word))
    {
        // The last pattern indicates a self-signed certificate.
        let why = "its certificate is signed by an untrusted certificate authority".to_owned();
        (
            why,
            "If it is your own CA, add its certificate to the context: rempart context add NAME --ca-file ca.crt",
        )
    } else if lowercase.contains("not valid for any names") {
        let why = "its certificate has no subjectAltName".to_owned();
        (why, "Reissue it: openssl req -x509 ... -addext subjectAltName=DNS:HOST, or IP:ADDRESS")
    } else if lowercase.contains("certificate") {
        (format!("its certificate is invalid: {cause}"), "Find the cause before you continue")
    } else if secure && (lowercase.contains("invalidcontenttype") || lowercase.contains("corrupt message")) {
        ("the port does not serve HTTPS".to_owned(), "Did you mean http://, or another port?")
    } else if !secure && (lowercase.contains("parse") || lowercase.contains("invalid http")) {
        ("the port does not serve plain HTTP".to_owned(), "Did you mean https://, or another port?")
    } else if lowercase.contains("unreachable") {
        (format!("it is unreachable ({cause})"), "Check your network connection")
    } else {
        (cause, "Check the address and that the controller is running")
    };
    Failure::new(
        Exit::Unreachable,
        format!("cannot {operation}: no response from {server}: {}", sanitise(&why)),
    )
    .next(next)
}

/// The properties of a transport error that messages need.
trait TransportError {
    fn timed_out(&self) -> bool;
    fn root_cause(&self) -> String;
}

/// Covers reqwest's errors without naming reqwest, which is an implementation detail of the API crate.
impl<E: std::error::Error + 'static> TransportError for E {
    fn timed_out(&self) -> bool {
        let mut error: Option<&(dyn std::error::Error + 'static)> = Some(self);
        while let Some(one) = error {
            let is_timeout = one
                .downcast_ref::<std::io::Error>()
                .is_some_and(|io| io.kind() == std::io::ErrorKind::TimedOut);
            let message = one.to_string();
            if is_timeout || message == "operation timed out" || message == "deadline has elapsed" {
                return true;
            }
            error = one.source();
        }
        false
    }

    fn root_cause(&self) -> String {
        let mut message = self.to_string();
        let mut source = self.source();
        while let Some(inner) = source {
            message = inner.to_string();
            source = inner.source();
        }
        message
    }
}

#[cfg(test)]
mod tests;
