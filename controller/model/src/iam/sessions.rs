//! Sessions, and the check that a credential has not been revoked.
//!
//! Invariant: a session holds only while its object exists, and the credential that started it holds. Expiry is enforced by the session's
//! token; the objects of expired sessions are removed as new ones start.

use rempart_api::session::{SessionClient, SessionSpec};
use rempart_api::{Kind, Timestamp, Urn};
use uuid::Uuid;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::sessions::{NewSession, SessionCommand};
use crate::core::object::{Detail, Object, Proof, SessionDetail};
use crate::core::refusal::{Faults as _, FieldError, Refusal, RefusalClass};
use crate::core::spec::{Spec, SpecRules, without};
use crate::core::state::State;
use crate::core::tx::{CREATED_PHASES, Tx};

/// Beyond this number the oldest session ends. A refusal instead would lock the user out.
const MAX_SESSIONS_PER_SUBJECT: usize = 50;
/// The number of expired sessions that one entry removes.
const MAX_SWEPT: usize = 16;

impl SpecRules for SessionSpec {
    without!(zone, admit, usage, meters, status, explain, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        faults
            .add("/spec", message!("session.only-by-sign-in", "a session can be started only by signing in"));
    }
}

impl Object {
    /// Returns both parts of a session.
    pub fn session(&self) -> Option<(&SessionSpec, &SessionDetail)> {
        match (&self.spec, &self.detail) {
            (Spec::Session(spec), Detail::Session(detail)) => Some((spec, detail)),
            _ => None,
        }
    }
}

impl State {
    /// Returns whether a credential of `subject`, whose signature and expiry are valid, has not been revoked.
    pub fn accepts_proof(&self, subject: &str, proof: &Proof) -> bool {
        // Issue times are in seconds, so tokens issued in the second of the revocation are revoked too.
        let is_unrevoked = |issued_unix_s: u64| {
            self.revoked_until(subject).is_none_or(|until| {
                i64::try_from(issued_unix_s).is_ok_and(|issued| issued > until.unix_ms().div_euclid(1000))
            })
        };
        match proof {
            Proof::Passkey { uid, generation, issued_unix_s } => {
                let credentials =
                    self.user_of(subject).filter(|user| user.uid == *uid).and_then(Object::credentials);
                credentials.is_some_and(|credentials| credentials.generation == *generation)
                    && is_unrevoked(*issued_unix_s)
            }
            Proof::Foreign | Proof::Vouched => true,
            Proof::Provider { signed_in_unix_s, .. } => signed_in_unix_s.is_none_or(is_unrevoked),
            // A built-in token never proves the subject of an account. Otherwise an operator could issue one for it, unnoticed.
            Proof::Own { issued_unix_s } | Proof::Emergency { issued_unix_s } => {
                self.user_of(subject).is_none() && is_unrevoked(*issued_unix_s)
            }
            Proof::Account { tenant, name, kid, x } => {
                self.account_key(tenant, name, kid).is_some_and(|key| key.x == *x)
            }
            Proof::Session { id } => {
                self.by_uid(*id).is_some_and(|session| self.is_session_of(subject, session))
            }
        }
    }

    fn is_session_of(&self, subject: &str, session: &Object) -> bool {
        // This also ends the sessions in a restored backup, whose users may have signed out since.
        Some(session.created_at) > self.revoked_until(subject)
            && session.session().is_some_and(|(spec, detail)| {
                spec.subject == subject && self.accepts_proof(subject, &detail.proof)
            })
    }

    /// Returns the sessions of a subject that hold at `now`, oldest first.
    pub fn sessions_of<'a>(&'a self, subject: &'a str, now: Timestamp) -> impl Iterator<Item = &'a Object> {
        self.stored_sessions(subject).filter(move |session| {
            self.is_session_of(subject, session)
                && session.session().is_some_and(|(spec, _)| spec.expires_at > now)
        })
    }

    fn stored_sessions<'a>(&'a self, subject: &str) -> impl Iterator<Item = &'a Object> + use<'a> {
        let keys = self.sessions.range((subject.into(), Uuid::nil())..=(subject.into(), Uuid::max()));
        keys.filter_map(|(_, id)| self.by_uid(*id)).map(|session| &**session)
    }
}

impl Tx {
    pub(crate) fn change_sessions(&mut self, command: &SessionCommand) -> Outcome {
        let own: Vec<Uuid> = self.state.stored_sessions(&self.actor).map(|session| session.uid).collect();
        match command {
            SessionCommand::Start(new) => self.start_session(new)?,
            SessionCommand::End(id) if own.contains(id) => self.end_session(*id),
            SessionCommand::End(_) => {
                return Err(Refusal::new(
                    RefusalClass::NotFound,
                    message!("session.unknown", "you have no such session; it may already have ended"),
                ));
            }
            SessionCommand::EndOthers(kept) => {
                own.into_iter().filter(|id| Some(*id) != *kept).for_each(|id| self.remove_session(id))
            }
        }
        Ok(Answer::Accepted)
    }

    fn start_session(&mut self, new: &NewSession) -> Result<(), Refusal> {
        let subject = &new.spec.subject;
        if !self.state.accepts_proof(subject, &new.proof) {
            return Err(Refusal::conflict(message!(
                "auth.session-ended",
                "the session has ended; sign in again"
            )));
        }
        self.check_fresh(new.id)?;
        let source = new.proof.session_id();
        let inherited =
            source.and_then(|id| self.state.by_uid(id)?.session()).map(|(_, detail)| &detail.proof);
        let detail = SessionDetail {
            proof: inherited.unwrap_or(&new.proof).clone(),
            is_direct: new.is_direct,
            // The CLI stays signed in when the browser that approved its login signs out.
            parent: source.filter(|_| new.spec.client == SessionClient::Browser),
        };
        new.replaces.into_iter().for_each(|id| self.end_session(id));
        self.sweep_sessions(subject);
        let urn = Urn::global(Kind::Session, &new.id.to_string());
        let session = self.new_object(urn, new.id, new.spec.clone().into(), &CREATED_PHASES);
        self.write(Object { detail: Detail::Session(Box::new(detail)), ..session });
        Ok(())
    }

    /// Removes some expired sessions of anyone, and those of `subject` that no longer hold or that leave no place for another.
    fn sweep_sessions(&mut self, subject: &str) {
        let live: Vec<Uuid> = self.state.sessions_of(subject, self.now).map(|session| session.uid).collect();
        let kept = &live[live.len().saturating_sub(MAX_SESSIONS_PER_SUBJECT - 1)..];
        let own =
            self.state.stored_sessions(subject).map(|session| session.uid).filter(|id| !kept.contains(id));
        let expired =
            self.state.session_expiries.iter().take_while(|(at, _)| *at <= self.now).take(MAX_SWEPT);
        let swept: Vec<Uuid> = own.chain(expired.map(|(_, id)| *id)).collect();
        swept.into_iter().for_each(|id| self.remove_session(id));
    }

    /// Removes a session, and those that its links have started.
    fn end_session(&mut self, id: Uuid) {
        let Some((spec, _)) = self.state.by_uid(id).and_then(|session| session.session()) else { return };
        let is_child = |other: &&Object| other.session().is_some_and(|(_, detail)| detail.parent == Some(id));
        let children: Vec<Uuid> =
            self.state.stored_sessions(&spec.subject).filter(is_child).map(|child| child.uid).collect();
        self.remove_session(id);
        children.into_iter().for_each(|child| self.end_session(child));
    }

    fn remove_session(&mut self, id: Uuid) {
        self.remove(&Urn::global(Kind::Session, &id.to_string()));
    }
}

#[cfg(test)]
mod tests;
