//! The code that commands share: the session, input and output, waiting, workflows and failures.

pub(crate) mod addresses;
pub(crate) mod argument;
pub(crate) mod atomic_file;
pub(crate) mod catalogue;
pub(crate) mod columns;
pub(crate) mod config;
pub(crate) mod credential;
pub(crate) mod failure;
pub(crate) mod host_status;
pub(crate) mod input;
pub(crate) mod kinds;
pub(crate) mod listing;
pub(crate) mod missing;
pub(crate) mod output;
pub(crate) mod preflight;
pub(crate) mod quantity;
pub(crate) mod scope_options;
pub(crate) mod screen;
pub(crate) mod session;
pub(crate) mod table;
pub(crate) mod terminal;
pub(crate) mod untrusted;
pub(crate) mod wait;
pub(crate) mod wording;
pub(crate) mod workflow;
