//! Extended attributes of RADOS objects. Unlike RBD's metadata, they take values from standard input, and need no image.

use crate::tool::ToolCall;
use crate::{CephError, CephPool};

impl CephPool {
    /// Returns an attribute; `None` if it or its object does not exist.
    pub fn attribute(&self, object: &str, name: &str) -> Result<Option<String>, CephError> {
        or_missing(self.rados(&["getxattr", object, name]).run())
    }

    /// Sets an attribute, creating its object if necessary, or removes it if `value` is `None`.
    pub fn set_attribute(&self, object: &str, name: &str, value: Option<&str>) -> Result<(), CephError> {
        match value {
            Some(value) => self.rados(&["setxattr", object, name]).input(value).run().map(drop),
            None => or_missing(self.rados(&["rmxattr", object, name]).run()).map(drop),
        }
    }

    /// Removes an object with its attributes, if it exists. Unlike a change of an attribute, this works in a full pool.
    pub fn remove_object(&self, object: &str) -> Result<(), CephError> {
        or_missing(self.rados(&["rm", "--force-full", object]).run()).map(drop)
    }

    pub(crate) fn rados(&self, arguments: &[&str]) -> ToolCall {
        self.access().call("rados", &["--pool", &self.pool]).arguments(arguments)
    }
}

/// Turns ENOENT and ENODATA into `None`. `rados` exits with 1 for every failure, and prints the errno.
fn or_missing(outcome: Result<String, CephError>) -> Result<Option<String>, CephError> {
    match outcome {
        Err(CephError::Failed { errno: Some(_), message, .. })
            if message.contains(": (2) ") || message.contains(": (61) ") =>
        {
            Ok(None)
        }
        outcome => outcome.map(Some),
    }
}
