//! OpenAPI paths of invitations, passkeys, sessions, logins, members and their access.

use rempart_api::access::{AccessPolicy, AccessReport, INSTALLATION_ACCESS, TENANT_ACCESS};
use rempart_api::member::{
    self, InvitationInfo, InvitationSecret, InviteMember, MemberInvitation, TenantMemberList,
};
use rempart_api::session::device::{
    self, BeginLogin, LoginDecision, LoginResult, PendingLogin, PollLogin, StartedLogin,
};
use rempart_api::session::{SESSION_BY_ID, SESSIONS, SessionList, SignInLink};
use rempart_api::user::{
    BeginCeremony, CEREMONIES, CONFIRMATIONS, CREDENTIALS, Ceremony, ChangeCredentials, CredentialsResult,
    FinishCeremony, INVITATION, Invite, ONBOARDING, Onboarding, PASSKEYS, PasskeySupport,
};
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::{path_parameter, responses};

/// Describes an operation that needs no token, and that answers with `Response`.
fn operation<Response: JsonSchema>(
    schemas: &mut SchemaGenerator,
    name: &str,
    summary: &str,
    status: &str,
) -> Value {
    let _ = schemas.subschema_for::<Response>();
    let responses = responses(&[(status, "The result", Some(Response::schema_name().into_owned()))]);
    json!({ "operationId": name, "tags": ["session"], "summary": summary, "security": [], "responses": responses })
}

fn with_body<Request: JsonSchema>(schemas: &mut SchemaGenerator, mut operation: Value) -> Value {
    let schema = schemas.subschema_for::<Request>().to_value();
    operation["requestBody"] =
        json!({ "required": true, "content": { "application/json": { "schema": schema } } });
    operation
}

/// Describes an operation that needs a credential, and that answers with no content.
fn action(name: &str, summary: &str) -> Value {
    json!({ "operationId": name, "tags": ["session"], "summary": summary, "responses": responses(&[("204", "Done", None)]) })
}

fn authenticated(mut operation: Value) -> Value {
    operation.as_object_mut().map(|operation| operation.remove("security"));
    operation
}

fn of_identity(mut operation: Value) -> Value {
    operation["tags"] = json!(["rempart.identity"]);
    authenticated(operation)
}

fn confirmed(mut operation: Value) -> Value {
    operation["description"] = json!(format!(
        "A built-in account that changes its credentials or approves a login must add the member `confirmation` to the body: the \
         `FinishCeremony` for a ceremony from {CONFIRMATIONS}."
    ));
    operation
}

fn add_sessions(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    let list = operation::<SessionList>(schemas, "listSessions", "List the caller's sessions", "200");
    let end_others = action("endOtherSessions", "End the caller's other sessions");
    paths.insert(SESSIONS.to_owned(), json!({ "get": authenticated(list), "delete": end_others }));
    let end = action("endSession", "End one of the caller's sessions");
    paths
        .insert(SESSION_BY_ID.to_owned(), json!({ "parameters": [path_parameter("id", 36)], "delete": end }));
    let confirm = operation::<Ceremony>(
        schemas,
        "beginConfirmation",
        "Begin to confirm a request with a passkey",
        "200",
    );
    paths.insert(CONFIRMATIONS.to_owned(), json!({ "post": authenticated(confirm) }));

    let begin = operation::<StartedLogin>(schemas, "beginLogin", "Begin the login of a program", "200");
    paths.insert(device::LOGINS.to_owned(), json!({ "post": with_body::<BeginLogin>(schemas, begin) }));
    let poll =
        operation::<LoginResult>(schemas, "pollLogin", "Collect the token of an approved login", "200");
    paths.insert(device::TOKENS.to_owned(), json!({ "post": with_body::<PollLogin>(schemas, poll) }));
    let show =
        authenticated(operation::<PendingLogin>(schemas, "getLogin", "Describe a pending login", "200"));
    let decide =
        with_body::<LoginDecision>(schemas, confirmed(action("decideLogin", "Approve or deny a login")));
    let code = json!({ "name": "code", "in": "path", "required": true, "schema": { "type": "string" } });
    paths.insert(
        device::LOGIN_BY_CODE.to_owned(),
        json!({ "parameters": [code], "get": show, "post": decide }),
    );
}

fn add_members(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    let summary = "Create an account, its tenant and its invitation link (operators)";
    let onboard = of_identity(operation::<SignInLink>(schemas, "onboard", summary, "201"));
    paths.insert(ONBOARDING.to_owned(), json!({ "post": with_body::<Onboarding>(schemas, onboard) }));
    let show = operation::<InvitationInfo>(
        schemas,
        "describeInvitation",
        "Describe the invitation of a link",
        "200",
    );
    paths.insert(
        member::INVITATIONS.to_owned(),
        json!({ "post": with_body::<InvitationSecret>(schemas, show) }),
    );
    let join = authenticated(operation::<InvitationInfo>(
        schemas,
        "joinTenant",
        "Accept a tenant's invitation as the caller",
        "200",
    ));
    paths.insert(
        member::MEMBERSHIPS.to_owned(),
        json!({ "post": with_body::<InvitationSecret>(schemas, join) }),
    );

    let list = of_identity(operation::<TenantMemberList>(
        schemas,
        "listMembers",
        "List the members of a tenant",
        "200",
    ));
    let invite = of_identity(operation::<MemberInvitation>(
        schemas,
        "inviteMember",
        "Invite a person to a tenant (owners)",
        "201",
    ));
    let invite = with_body::<InviteMember>(schemas, invite);
    let mut remove = of_identity(action("removeMember", "Take away all roles of a member (owners)"));
    remove["parameters"] =
        json!([{ "name": "subject", "in": "query", "required": true, "schema": { "type": "string" } }]);
    let parameters = [path_parameter("tenant", 64)];
    paths.insert(
        member::MEMBERS.to_owned(),
        json!({ "parameters": parameters, "get": list, "post": invite, "delete": remove }),
    );
}

fn add_access(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    for (path, name, place, writers) in [
        (INSTALLATION_ACCESS, "Installation", "the installation", "operators"),
        (TENANT_ACCESS, "Tenant", "a tenant", "owners"),
    ] {
        let summary = format!("Report who has access to {place}, and when they last used it");
        let report =
            of_identity(operation::<AccessReport>(schemas, &format!("get{name}Access"), &summary, "200"));
        let summary = format!("Set who needs a second factor in {place} ({writers})");
        let set = of_identity(action(&format!("set{name}AccessPolicy"), &summary));
        paths.insert(
            path.to_owned(),
            json!({ "get": report, "post": with_body::<AccessPolicy>(schemas, set) }),
        );
    }
    paths[TENANT_ACCESS]["parameters"] = json!([path_parameter("tenant", 64)]);
}

pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    add_sessions(paths, schemas);
    add_members(paths, schemas);
    add_access(paths, schemas);
    let support = operation::<PasskeySupport>(
        schemas,
        "getPasskeySupport",
        "Get the origin at which passkeys work",
        "200",
    );
    let begin = operation::<Ceremony>(
        schemas,
        "beginCeremony",
        "Begin to sign in with a passkey, or to register one",
        "200",
    );
    paths.insert(
        CEREMONIES.to_owned(),
        json!({ "get": support, "post": with_body::<BeginCeremony>(schemas, confirmed(begin)) }),
    );
    let finish = operation::<CredentialsResult>(
        schemas,
        "finishCeremony",
        "Finish a ceremony, and start a session",
        "200",
    );
    paths.insert(PASSKEYS.to_owned(), json!({ "post": with_body::<FinishCeremony>(schemas, finish) }));
    let summary = "Change the credentials of the signed-in account";
    let change = operation::<CredentialsResult>(schemas, "changeCredentials", summary, "200");
    paths.insert(
        CREDENTIALS.to_owned(),
        json!({ "post": with_body::<ChangeCredentials>(schemas, confirmed(change)) }),
    );

    let summary = "Create the invitation link of an account, valid once and for seven days (operators)";
    let invite = of_identity(operation::<SignInLink>(schemas, "inviteUser", summary, "201"));
    let parameters = [path_parameter("name", 128)];
    paths.insert(
        INVITATION.to_owned(),
        json!({ "parameters": parameters, "post": with_body::<Invite>(schemas, invite) }),
    );
}
