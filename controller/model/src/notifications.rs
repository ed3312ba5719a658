//! Notification channels. Each stores its own queue and history, so a new leader continues the deliveries of the old one.
//!
//! Features report events with `Tx::notify`, in the transaction that causes them. Lasting conditions are found by `crate::alerts`.

mod channels;
pub(crate) mod queue;

#[cfg(test)]
mod tests;
