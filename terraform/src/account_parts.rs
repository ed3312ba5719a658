//! The buckets and limited keys of S3 accounts. They are not kinds of the API, so they have a small lifecycle of their own.
//!
//! Invariants: a create never adopts an existing bucket or key; a state does not own a later one of the same name; an update changes
//! only the state.

mod bucket;
mod key;

use rempart_api::client::{Client, ClientError};
use rempart_api::{ErrorCode, Kind, Reference, Urn};
use tokio::sync::watch;

use crate::diagnostics::{at, error, full_name, path};
use crate::lifecycle::{Outcome, recreated};
use crate::plan::Plan;
use crate::protocol::Diagnostic;
use crate::schema::{Attribute, Presence, Type};
use crate::session::Session;
use crate::value::{Object, Value};

const ACCOUNT: Kind = Kind::ObjectStorageAccount;

/// A resource type for something in an S3 account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccountPart {
    /// A bucket.
    Bucket,
    /// A limited key.
    Key,
}

/// One bucket or key, with the client that reaches it.
struct Located<'a> {
    client: &'a Client,
    part: AccountPart,
    account: Urn,
    name: String,
}

impl AccountPart {
    /// All resource types.
    pub const ALL: [AccountPart; 2] = [AccountPart::Bucket, AccountPart::Key];

    /// Returns `bucket` or `key`.
    pub fn noun(self) -> &'static str {
        match self {
            AccountPart::Bucket => "bucket",
            AccountPart::Key => "key",
        }
    }

    /// Returns the name of the resource type.
    pub fn type_name(self) -> String {
        format!("rempart_object_storage_{}", self.noun())
    }

    /// Looks up a resource type by its name.
    pub fn by_type_name(type_name: &str) -> Option<AccountPart> {
        AccountPart::ALL.into_iter().find(|part| part.type_name() == type_name)
    }

    /// Returns all attributes of the resource.
    pub fn attributes(self) -> Vec<Attribute> {
        let id = format!("The account's URN, followed by `/{}s/NAME`.", self.noun());
        let account = "The S3 account: its `id`, or its name in the provider's workspace. Another account forces replacement.";
        let mut all = vec![
            Attribute::new("id", Type::Text, Presence::Computed, &id),
            Attribute::new("account", Type::Reference, Presence::Required, account),
            Attribute::new("name", Type::Text, Presence::Required, "Name, unique within the account.")
                .immutable(),
        ];
        all.extend(match self {
            AccountPart::Bucket => bucket::attributes(),
            AccountPart::Key => key::attributes(),
        });
        all
    }

    fn id(self, account: &Urn, name: &str) -> Value {
        Value::Text(format!("{account}/{}s/{name}", self.noun()))
    }

    /// Splits `ACCOUNT/buckets/NAME` or `ACCOUNT/keys/NAME`. An account without a workspace is in that of `scope`.
    fn parse_id(self, id: &str, scope: &Urn) -> Option<(Urn, String)> {
        let (account, name) = id.rsplit_once(&format!("/{}s/", self.noun()))?;
        Some((Reference::new(account).resolve(ACCOUNT, scope, "").ok()?, name.to_owned()))
    }

    fn locate<'a>(self, session: &'a Session, state: &Object) -> Result<Located<'a>, Diagnostic> {
        let parsed = self.parse_id(text(state, "id").unwrap_or_default(), &session.default_scope(ACCOUNT));
        let (account, name) = parsed.ok_or_else(|| error("The resource's identity is not known yet", ""))?;
        Ok(Located { client: session.client()?, part: self, account, name })
    }

    /// Returns the state of an import, whose other attributes Terraform reads next.
    ///
    /// # Errors
    /// When `id` has the wrong form.
    pub fn import(self, session: &Session, id: &str) -> Result<Object, Diagnostic> {
        let Some((account, name)) = self.parse_id(id.trim(), &session.default_scope(ACCOUNT)) else {
            let detail =
                format!("Use ACCOUNT/{}s/NAME, where ACCOUNT is the account's name or URN.", self.noun());
            return Err(error(format!("Invalid import ID {id:?}"), detail));
        };
        let mut state: Object = self.attributes().into_iter().map(|one| (one.name, one.default)).collect();
        state.insert("id".to_owned(), self.id(&account, &name));
        state.insert("account".to_owned(), Value::Text(account.to_string()));
        state.insert("name".to_owned(), Value::Text(name));
        Ok(state)
    }

    /// Plans the change from `prior`, if any, to `config`.
    ///
    /// # Errors
    /// When the account or the name is invalid.
    pub fn plan(
        self,
        session: &Session,
        prior: Option<&Object>,
        config: &Object,
    ) -> Result<Plan, Diagnostic> {
        if self == AccountPart::Bucket {
            bucket::check_name(config)?;
        }
        let mut plan = Plan::default();
        for attribute in self.attributes() {
            let name = attribute.name.as_str();
            let before = prior.and_then(|prior| prior.get(name));
            let value = match (config.get(name).cloned().unwrap_or_default(), attribute.presence) {
                _ if name == "id" => self.plan_id(session, prior, config)?,
                (Value::Null, Presence::Computed) => before.cloned().unwrap_or(Value::Unknown),
                // Omitting it must not replace an imported bucket.
                (Value::Null, _) if name == bucket::OBJECT_LOCK => {
                    before.unwrap_or(&attribute.default).clone()
                }
                (Value::Null, _) => attribute.default.clone(),
                (configured, _) => configured,
            };
            if (attribute.is_immutable() || name == "id") && before.is_some_and(|before| *before != value) {
                plan.replacing.push(path(&[name]));
            }
            plan.state.insert(attribute.name, value);
        }
        if let Some(prior) = prior
            && !plan.replacing.is_empty()
        {
            bucket::check_lock_is_stated(prior, config)?;
        }
        Ok(plan)
    }

    fn plan_id(
        self,
        session: &Session,
        prior: Option<&Object>,
        config: &Object,
    ) -> Result<Value, Diagnostic> {
        let (Some(account), Some(name)) = (text(config, "account"), text(config, "name")) else {
            return Ok(Value::Unknown);
        };
        // As for other resources, a change of the provider's default workspace moves nothing.
        let default = session.default_scope(ACCOUNT);
        let earlier = prior.and_then(|prior| self.parse_id(text(prior, "id")?, &default));
        let scope = earlier.map_or(default, |(account, _)| account);
        match Reference::new(account).resolve(ACCOUNT, &scope, "") {
            Ok(account) => Ok(self.id(&account, name)),
            Err(_) if session.client.is_none() => Ok(Value::Unknown),
            Err(why) => {
                let detail =
                    "Use the account's id. Its name alone needs the provider's tenant and workspace.";
                Err(at("account", error(format!("Invalid account {account:?}: {why}"), detail)))
            }
        }
    }

    /// Checks a plan that destroys `prior`, or replaces it by `successor`. Returns a warning or an error.
    pub async fn check_deletion(
        self,
        session: &Session,
        prior: &Object,
        successor: Option<&Object>,
    ) -> Option<Diagnostic> {
        let located = self.locate(session, prior).ok().filter(|_| self == AccountPart::Bucket)?;
        let successor = successor.map(|planned| (self.locate(session, planned).ok(), planned));
        bucket::check_deletion(&located, prior, successor).await.unwrap_or_else(Some)
    }

    /// Reads the resource; returns none if it is gone.
    pub async fn read(self, session: &Session, known: Object) -> Outcome {
        let found = match (self.locate(session, &known), self) {
            (Ok(located), AccountPart::Bucket) => bucket::read(&located, &known).await,
            (Ok(located), AccountPart::Key) => key::read(&located, &known).await,
            (Err(fault), _) => Err(fault),
        };
        found.unwrap_or_else(|fault| (Some(known), vec![fault]))
    }

    /// Creates, updates or deletes the resource. Its waits end when `stopping` becomes true.
    pub async fn apply(
        self,
        session: &Session,
        prior: Option<Object>,
        planned: Option<Object>,
        stopping: watch::Receiver<bool>,
    ) -> Outcome {
        match (prior, planned) {
            (None, Some(mut state)) => {
                state
                    .values_mut()
                    .filter(|value| **value == Value::Unknown)
                    .for_each(|value| *value = Value::Null);
                if let Err(fault) = self.create(session, &state).await {
                    return (None, vec![fault]);
                }
                // The resource exists now, so Terraform must get a state even if the rest fails.
                let waited = unless_stopped(self.await_creation(session, &state), stopping).await;
                let (found, mut diagnostics) = self.read(session, state.clone()).await;
                diagnostics.extend(waited.err());
                (found.or(Some(state)), diagnostics)
            }
            (Some(prior), None) => match unless_stopped(self.delete(session, &prior), stopping).await {
                Ok(()) => (None, Vec::new()),
                Err(fault) => (Some(prior), vec![fault]),
            },
            (_, planned) => (planned, Vec::new()),
        }
    }

    async fn create(self, session: &Session, planned: &Object) -> Result<(), Diagnostic> {
        let located = self.locate(session, planned)?;
        match self {
            AccountPart::Bucket => bucket::create(&located, planned).await,
            AccountPart::Key => key::create(&located, planned).await,
        }
    }

    async fn await_creation(self, session: &Session, state: &Object) -> Result<(), Diagnostic> {
        match self {
            AccountPart::Bucket => Ok(()),
            AccountPart::Key => key::await_gateway(&self.locate(session, state)?).await,
        }
    }

    async fn delete(self, session: &Session, prior: &Object) -> Result<(), Diagnostic> {
        let located = self.locate(session, prior)?;
        match self {
            AccountPart::Bucket => bucket::delete(&located, prior).await,
            AccountPart::Key => key::delete(&located, prior).await,
        }
    }
}

async fn unless_stopped(
    work: impl Future<Output = Result<(), Diagnostic>>,
    mut stopping: watch::Receiver<bool>,
) -> Result<(), Diagnostic> {
    tokio::select! {
        biased;
        outcome = work => outcome,
        _ = stopping.wait_for(|stopping| *stopping) => {
            Err(error("Terraform was interrupted", "The operation may continue on the server."))
        }
    }
}

impl Located<'_> {
    fn describe(&self) -> String {
        format!("{} {:?} of {}", self.part.noun(), self.name, full_name(&self.account))
    }

    fn failure(&self, verb: &str, failure: &ClientError) -> Diagnostic {
        let detail = failure.problem().map_or_else(|| failure.to_string(), |problem| problem.detail.clone());
        error(format!("Cannot {verb} {}", self.describe()), detail)
    }

    /// Returns the result of a call, or none if the account or the bucket does not exist.
    fn unless_gone<T>(&self, verb: &str, result: Result<T, ClientError>) -> Result<Option<T>, Diagnostic> {
        match result {
            Err(gone) if gone.status() == Some(404) && gone.code() != Some(ErrorCode::UnknownRoute) => {
                Ok(None)
            }
            result => result.map(Some).map_err(|failure| self.failure(verb, &failure)),
        }
    }

    /// Returns the result of a read that has found another resource under the same name.
    fn recreated(&self) -> Outcome {
        let id = format!("{}/{}s/{}", self.account, self.part.noun(), self.name);
        (None, vec![recreated(&format!("The {}", self.describe()), &id)])
    }
}

fn text<'a>(object: &'a Object, name: &str) -> Option<&'a str> {
    object.get(name)?.text()
}

fn is_set(object: &Object, name: &str) -> bool {
    object.get(name) == Some(&Value::Bool(true))
}

/// Returns an attribute that is false by default.
fn flag(name: &str, description: &str) -> Attribute {
    Attribute {
        default: Value::Bool(false),
        ..Attribute::new(name, Type::Bool, Presence::Defaulted, description)
    }
}
