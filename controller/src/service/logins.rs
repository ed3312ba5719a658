//! The leader's table of logins that await a user's decision.
//!
//! Anyone can begin a login, so the table is bounded and is not in the log. Losing an entry only causes a delay, because each poll
//! announces its login again.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::auth::{LoginRequest, unix_s};

const CAPACITY: usize = 16_384;

/// A use of the table.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum LoginCall {
    /// Makes a login known under its code.
    Announce(Box<LoginRequest>),
    /// Returns the login with this code.
    Find(String),
}

#[derive(Default)]
pub(super) struct PendingLogins(Mutex<BTreeMap<String, LoginRequest>>);

impl PendingLogins {
    pub(super) fn answer(&self, call: &LoginCall) -> Option<LoginRequest> {
        let mut by_code = self.0.lock();
        match call {
            LoginCall::Find(code) => {
                by_code.get(code).filter(|login| unix_s() < login.expires_unix_s()).cloned()
            }
            LoginCall::Announce(login) => {
                if by_code.len() >= CAPACITY && !by_code.contains_key(&login.code) {
                    // Codes are random, so the next one is an entry that a flood of requests cannot choose.
                    let next = by_code.range(login.code.clone()..).next().or(by_code.first_key_value());
                    let next = next.map(|(code, _)| code.clone())?;
                    by_code.remove(&next);
                }
                by_code.entry(login.code.clone()).or_insert_with(|| (**login).clone());
                None
            }
        }
    }
}

#[test]
fn a_flood_does_not_grow_the_table_and_an_expired_login_is_not_found() {
    let (table, id) = (PendingLogins::default(), uuid::Uuid::nil());
    let is_found = |code: String, requested_unix_s| {
        let login = LoginRequest {
            id,
            collection_id: id,
            code: code.clone(),
            device: String::new(),
            address: None,
            requested_unix_s,
        };
        table.answer(&LoginCall::Announce(Box::new(login)));
        table.answer(&LoginCall::Find(code)).is_some()
    };
    assert!((0..CAPACITY + 100).all(|code| is_found(code.to_string(), unix_s())));
    assert!(!is_found("late".into(), unix_s() - 600));
    assert_eq!(table.0.lock().len(), CAPACITY);
}
