//! The workflows of instances.

mod cd;
mod delete;
mod launch;
mod nics;
mod profile;
mod rebuild;
mod rescue;
mod restore;
