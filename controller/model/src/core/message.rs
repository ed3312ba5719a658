//! Messages for users: an English text, with the id and the arguments by which the web console translates it.
//!
//! Invariants: ids are never stored, and never affect a comparison; an argument shows nothing that the text does not.

use std::fmt::{self, Display};
use std::sync::Arc;

use rempart_api::message::MessageArgument::{Message as Nested, Text};
use rempart_api::message::{MessageId, SEQUENCE};
#[doc(hidden)]
pub use rempart_macros::with_arguments;

/// Creates a [`Message`] from an id, and from a template and arguments as for `format!`. An argument may be a message itself.
///
/// `web/src/messages` has the translation of each id, which counts the placeholders from left to right. A template that only joins
/// other messages needs no id; write `_` for it.
#[macro_export]
macro_rules! message {
    ($id:tt, $template:tt $(, $argument:expr)* $(,)?) => {
        $crate::messages::with_arguments!(($crate::message!) $id $template $(($argument))*)
    };
    (@expanded $id:literal $template:tt) => { $crate::Message::fixed(&[$id, $template]) };
    (@expanded $id:tt $template:tt $($format:tt $value:tt)+) => {
        $crate::Message::fill($crate::message!(@id $id), $template, &[$($crate::message!(@argument $format $value)),+])
    };
    (@id _) => { rempart_api::message::SEQUENCE };
    (@id $id:literal) => { $id };
    (@argument "{}" $value:tt) => {{
        #[allow(unused_imports)]
        use $crate::messages::Displayed as _;
        $crate::messages::Argument(&$value).to_message()
    }};
    (@argument $format:tt $value:tt) => { $crate::Message::from(format!($format, $value)) };
}

/// A text for users. It behaves like a string, but `format!` and conversions to `String` drop its id.
#[derive(Clone)]
pub struct Message(Content);

#[derive(Clone)]
enum Content {
    /// The id and the text of a message without arguments, which can be a constant.
    Fixed(&'static [&'static str; 2]),
    /// A text, its id and its arguments. Most messages are only compared or shown, so their [`MessageId`] is built on demand.
    Filled(Arc<(String, &'static str, Vec<Message>)>),
    /// A plain text, or the message of another controller.
    Given(Arc<(String, Option<MessageId>)>),
}

impl Message {
    #[doc(hidden)]
    pub const fn fixed(id_and_text: &'static [&'static str; 2]) -> Message {
        Message(Content::Fixed(id_and_text))
    }

    #[doc(hidden)]
    pub fn fill(id: &'static str, template: &str, arguments: &[Message]) -> Message {
        let mut literals = template.split(['{', '}']).step_by(2);
        let first = literals.next().unwrap_or_default();
        let rest = arguments.iter().zip(literals);
        if id == SEQUENCE {
            let rest = rest.flat_map(|(argument, literal)| [argument.clone(), literal.into()]);
            return Message::join([first.into()].into_iter().chain(rest), "");
        }
        let text =
            rest.fold(first.to_owned(), |text, (argument, literal)| text + argument.as_str() + literal);
        Message(Content::Filled(Arc::new((text, id, arguments.to_vec()))))
    }

    /// Reassembles a message that another controller has sent.
    pub fn with_id(text: String, id: Option<MessageId>) -> Message {
        Message(Content::Given(Arc::new((text, id))))
    }

    /// Joins messages with a separator that has no words.
    pub fn join(items: impl IntoIterator<Item = impl Into<Message>>, separator: &str) -> Message {
        let separator = Message::from(separator);
        let pieces = items.into_iter().flat_map(|item| [separator.clone(), item.into()]).skip(1);
        let pieces = Vec::from_iter(pieces.filter(|piece| !piece.as_str().is_empty()));
        if let [only] = &pieces[..] {
            return only.clone();
        }
        Message(Content::Filled(Arc::new((pieces.iter().map(Message::as_str).collect(), SEQUENCE, pieces))))
    }

    /// Returns this message and `next`, with a space between them unless one is empty.
    #[must_use]
    pub fn followed_by(&self, next: impl Into<Message>) -> Message {
        Message::join([self.clone(), next.into()].into_iter().filter(|part| !part.is_empty()), " ")
    }

    /// Returns the English text.
    pub fn as_str(&self) -> &str {
        match &self.0 {
            Content::Fixed([_, text]) => text,
            Content::Filled(filled) => &filled.0,
            Content::Given(given) => &given.0,
        }
    }

    /// Returns the id with its arguments; `None` for a plain text.
    pub fn id(&self) -> Option<MessageId> {
        match &self.0 {
            Content::Fixed([id, _]) => Some(MessageId { id: (*id).to_owned(), args: Vec::new() }),
            Content::Filled(filled) => {
                let (_, id, arguments) = &**filled;
                let argument = |own: &Message| own.id().map_or_else(|| Text(own.to_string()), Nested);
                let args = Vec::from_iter(arguments.iter().map(argument));
                let has_id = *id != SEQUENCE || args.iter().any(|piece| matches!(piece, Nested(_)));
                has_id.then(|| MessageId { id: (*id).to_owned(), args })
            }
            Content::Given(given) => given.1.clone(),
        }
    }
}

/// An argument of [`message!`]. Its own `to_message` exists only for messages, so other types fall back to that of [`Displayed`].
#[doc(hidden)]
pub struct Argument<'a, Value: ?Sized>(pub &'a Value);

impl<Value: AsRef<Message> + ?Sized> Argument<'_, Value> {
    pub fn to_message(&self) -> Message {
        self.0.as_ref().clone()
    }
}

#[doc(hidden)]
pub trait Displayed {
    fn to_message(&self) -> Message;
}

impl<Value: Display + ?Sized> Displayed for Argument<'_, Value> {
    fn to_message(&self) -> Message {
        self.0.to_string().into()
    }
}

impl AsRef<Message> for Message {
    fn as_ref(&self) -> &Message {
        self
    }
}

impl Default for Message {
    fn default() -> Message {
        String::new().into()
    }
}

impl From<String> for Message {
    fn from(text: String) -> Message {
        Message::with_id(text, None)
    }
}

impl From<&str> for Message {
    fn from(text: &str) -> Message {
        text.to_owned().into()
    }
}

impl From<Message> for String {
    fn from(message: Message) -> String {
        message.as_str().to_owned()
    }
}

impl From<&Message> for Message {
    fn from(message: &Message) -> Message {
        message.clone()
    }
}

impl std::ops::Deref for Message {
    type Target = str;

    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl Display for Message {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(to)
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), to)
    }
}

impl<Text: AsRef<str> + ?Sized> PartialEq<Text> for Message {
    fn eq(&self, other: &Text) -> bool {
        self.as_str() == other.as_ref()
    }
}

impl AsRef<str> for Message {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

impl std::borrow::Borrow<str> for Message {
    fn borrow(&self) -> &str {
        self.as_str()
    }
}

impl Eq for Message {}

impl PartialOrd for Message {
    fn partial_cmp(&self, other: &Message) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Message {
    fn cmp(&self, other: &Message) -> std::cmp::Ordering {
        self.as_str().cmp(other.as_str())
    }
}

#[cfg(test)]
mod tests;
