//! Bugs that simulations inject to prove that they detect them. Production builds have none: without the `planted` feature, every
//! check is a constant.

#[cfg(any(test, feature = "planted"))]
thread_local! {
    static PLANTED: std::cell::Cell<Option<&'static str>> = const { std::cell::Cell::new(None) };
}

/// Enables the named bug on this thread.
#[cfg(any(test, feature = "planted"))]
pub fn plant(bug: Option<&'static str>) {
    PLANTED.set(bug);
}

/// Whether this thread has the bug of this name.
#[cfg(any(test, feature = "planted"))]
pub fn planted(bug: &str) -> bool {
    PLANTED.get() == Some(bug)
}

/// Whether this thread has the bug of this name: never.
#[cfg(not(any(test, feature = "planted")))]
#[inline]
pub const fn planted(_: &str) -> bool {
    false
}
