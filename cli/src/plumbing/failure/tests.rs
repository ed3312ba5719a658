use super::*;
use rempart_api::ProblemSource;

fn problem(class: ProblemType, status: u16, detail: &str, pointer: &str) -> ClientError {
    ClientError::Problem(Box::new(Problem {
        instance: "/".to_owned(),
        sources: vec![ProblemSource { pointer: pointer.to_owned(), parameter: String::new() }],
        ..Problem::new(class, status, detail)
    }))
}

#[test]
fn problem_type_determines_the_exit_code() {
    let check = |class, status, exit| {
        let failure = Failure::of_call("x", &problem(class, status, "why", ""));
        assert_eq!(failure.exit, exit, "{class:?} {status}");
    };
    check(ProblemType::ResourceNotFound, 404, Exit::NotFound);
    check(ProblemType::ResourceNotFound, 412, Exit::NotFound);
    check(ProblemType::Unauthorized, 401, Exit::Refused);
    check(ProblemType::Forbidden, 403, Exit::Refused);
    check(ProblemType::ValidationError, 412, Exit::Refused);
    check(ProblemType::ResourceConflict, 409, Exit::Refused);
    check(ProblemType::PreconditionFailed, 412, Exit::Refused);
    check(ProblemType::InvalidRequest, 400, Exit::Refused);
    check(ProblemType::InternalServerError, 500, Exit::Failed);
    check(ProblemType::InternalServerError, 503, Exit::Unreachable);
}

#[test]
fn invalid_fields_appear_once_and_control_characters_are_replaced() {
    let text = |detail, pointer| {
        Failure::of_call("put it", &problem(ProblemType::ValidationError, 422, detail, pointer)).text
    };
    assert_eq!(text("/spec/zone: is none.", "/spec/zone"), "cannot put it: /spec/zone: is none");
    assert_eq!(text("is none", "/spec/zone"), "cannot put it: is none (invalid: /spec/zone)");
    assert_eq!(text("a\u{1b}[31mb\nc", ""), "cannot put it: a\u{fffd}[31mb c");
}

#[test]
fn resource_is_named_once() {
    let urn: Urn = "seca.compute/v1/tenants/t/workspaces/w/instances/web".parse().unwrap();
    let text = |detail: String| {
        Failure::of_resource("get", &urn, &problem(ProblemType::ResourceNotFound, 404, &detail, "")).text
    };
    assert_eq!(
        text(format!("{urn} does not exist")),
        "cannot get instance \"web\" in t/w: it does not exist"
    );
    assert!(text(format!("{urn}-2 does not exist")).ends_with("instances/web-2 does not exist"));
}

#[test]
fn operator_permissions_replace_only_the_general_advice() {
    let text = |code| Failure { code, ..Failure::usage("cannot x: why") }.requiring_operator().text;
    assert_eq!(text(Some(ErrorCode::PermissionDenied)), "cannot x: this requires operator permissions");
    assert_eq!(text(None), "cannot x: why. This requires operator permissions");
}

#[test]
fn next_step_follows_a_single_full_stop() {
    assert_eq!(Failure::usage("a.").next("Do b").text, "a. Do b");
    assert_eq!(Failure::usage("a").next("Do b").text, "a. Do b");
    assert_eq!(Failure::usage("a?").next("Do b").text, "a? Do b");
}

#[test]
fn origin_drops_the_path() {
    assert_eq!(origin("http://a:1/providers/x"), "http://a:1");
    assert_eq!(origin("http://a"), "http://a");
}

#[test]
fn transport_errors_have_specific_advice() {
    let check = |url: &str, cause: &str, expected: &str| {
        let error = std::io::Error::other(cause.to_owned());
        let failure = of_transport("list x", url, &error);
        assert!(failure.text.contains(expected), "{}", failure.text);
        assert_eq!(failure.exit, Exit::Unreachable);
    };
    check("http://h/x", "Connection refused (os error 111)", "the controller is running");
    check("https://h/x", "invalid peer certificate: UnknownIssuer", "--ca-file");
    check("https://h/x", "received corrupt message of type InvalidContentType", "mean http://");
    check("http://h/x", "invalid HTTP version parsed", "mean https://");
    check(
        "http://h/x",
        "failed to lookup address information: Name or service not known",
        "Check the spelling",
    );
    let timeout = std::io::Error::new(std::io::ErrorKind::TimedOut, "late");
    assert!(of_transport("x", "http://h", &timeout).text.contains("timed out"));
}

#[test]
fn a_busy_proxy_is_a_transient_failure() {
    for (status, is_transient) in [(408, true), (429, true), (502, true), (403, false)] {
        let error =
            ClientError::Unexpected { status, url: "https://cloud.example/x".into(), body: "<html>".into() };
        assert_eq!(Failure::of_call("sign in", &error).is_transient(), is_transient, "{status}");
    }
}
