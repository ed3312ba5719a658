//! The workflows of instances.

mod delete;
mod launch;
mod nics;
mod rebuild;
mod restore;
