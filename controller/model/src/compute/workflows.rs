//! The workflows of instances.

mod cd;
mod delete;
mod launch;
mod nics;
mod rebuild;
mod rescue;
mod restore;
