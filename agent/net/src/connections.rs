//! The established connections of a network, across changes of its rules and migrations of its guests.

pub(crate) mod transfer;
mod verdict;
