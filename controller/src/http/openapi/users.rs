//! OpenAPI paths of invitations and passkeys.

use rempart_api::session::SignInLink;
use rempart_api::user::{
    BeginCeremony, CEREMONIES, CREDENTIALS, Ceremony, ChangeCredentials, CredentialsResult, FinishCeremony,
    INVITATION, Invite, PASSKEYS, PasskeySupport,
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

pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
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
        json!({ "get": support, "post": with_body::<BeginCeremony>(schemas, begin) }),
    );
    let finish = operation::<CredentialsResult>(
        schemas,
        "finishCeremony",
        "Finish a ceremony, and start a session",
        "200",
    );
    paths.insert(PASSKEYS.to_owned(), json!({ "post": with_body::<FinishCeremony>(schemas, finish) }));
    let summary = "Change the credentials of the account that has just signed in with a passkey";
    let change = operation::<CredentialsResult>(schemas, "changeCredentials", summary, "200");
    paths.insert(CREDENTIALS.to_owned(), json!({ "post": with_body::<ChangeCredentials>(schemas, change) }));

    let summary = "Create the invitation link of an account, valid once and for seven days (operators)";
    let mut invite = operation::<SignInLink>(schemas, "inviteUser", summary, "201");
    invite["tags"] = json!(["rempart.identity"]);
    invite.as_object_mut().map(|invite| invite.remove("security"));
    let parameters = [path_parameter("name", 128)];
    paths.insert(
        INVITATION.to_owned(),
        json!({ "parameters": parameters, "post": with_body::<Invite>(schemas, invite) }),
    );
}
