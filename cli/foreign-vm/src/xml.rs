//! A minimal XML tree, sufficient for virtual machine definitions and for the responses of vSphere. External entities are never resolved.

use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};

/// Maximum nesting depth.
const DEPTH: usize = 64;
/// Maximum number of attributes of an element, which are searched linearly.
const MAX_ATTRIBUTES: usize = 256;

/// An XML element.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct Element {
    /// The name, without its namespace prefix.
    pub name: String,
    attributes: Vec<(String, String)>,
    /// The text, without surrounding white space.
    pub text: String,
    /// The child elements.
    pub children: Vec<Element>,
}

impl Element {
    /// Parses `text`, and returns its root element.
    pub fn parse(text: &str) -> Result<Element, String> {
        let mut reader = Reader::from_str(text);
        let mut open = vec![Element::default()];
        loop {
            let close = |open: &mut Vec<Element>, done: Element| match open.last_mut() {
                Some(parent) => parent.children.push(done),
                None => open.push(done),
            };
            match reader.read_event().map_err(|error| error.to_string())? {
                Event::Start(_) if open.len() > DEPTH => return Err("it is nested too deeply".to_owned()),
                Event::Start(start) => open.push(Element::begin(&start)?),
                Event::Empty(start) => {
                    let done = Element::begin(&start)?;
                    close(&mut open, done);
                }
                Event::End(_) => {
                    let mut done = open.pop().unwrap_or_default();
                    done.text = done.text.trim().to_owned();
                    close(&mut open, done);
                }
                Event::Text(text) => {
                    if let Some(inner) = open.last_mut() {
                        inner.text.push_str(&text);
                    }
                }
                Event::CData(text) => {
                    if let Some(inner) = open.last_mut() {
                        inner.text.push_str(&text);
                    }
                }
                Event::GeneralRef(name) => {
                    let entity = format!("&{};", &*name);
                    let text = quick_xml::escape::unescape(&entity).map_err(|error| error.to_string())?;
                    if let Some(inner) = open.last_mut() {
                        inner.text.push_str(&text);
                    }
                }
                Event::Eof => break,
                _ => {}
            }
        }
        let root = open.pop().filter(|_| open.is_empty()).and_then(|mut all| all.children.pop());
        root.ok_or_else(|| "it is truncated".to_owned())
    }

    fn begin(start: &BytesStart<'_>) -> Result<Element, String> {
        let mut element = Element { name: local_name(start.name().as_ref()), ..Element::default() };
        for attribute in start.attributes() {
            if element.attributes.len() == MAX_ATTRIBUTES {
                return Err(format!("one of its elements has more than {MAX_ATTRIBUTES} attributes"));
            }
            let attribute = attribute.map_err(|error| error.to_string())?;
            let value = quick_xml::escape::unescape(&attribute.value).map_err(|error| error.to_string())?;
            element.attributes.push((local_name(attribute.key.as_ref()), value.into_owned()));
        }
        Ok(element)
    }

    /// Returns an attribute; empty if it is absent.
    pub fn attribute(&self, name: &str) -> &str {
        self.attributes.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value)
    }

    /// Returns the first child of that name.
    pub fn child(&self, name: &str) -> Option<&Element> {
        self.children.iter().find(|child| child.name == name)
    }

    /// Returns the children of that name.
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Element> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// Returns the text of the first child of that name; empty if there is none.
    pub fn text_of(&self, name: &str) -> &str {
        self.child(name).map_or("", |child| &child.text)
    }

    /// Returns all elements of that name below this one, in document order.
    pub fn descendants(&self, name: &str) -> Vec<&Element> {
        let (mut found, mut open) = (Vec::new(), self.children.iter().rev().collect::<Vec<_>>());
        while let Some(next) = open.pop() {
            found.extend(Some(next).filter(|next| next.name == name));
            open.extend(next.children.iter().rev());
        }
        found
    }

    /// Returns an attribute of the first child of that name; empty if either is absent.
    pub fn of_child(&self, name: &str, attribute: &str) -> &str {
        self.child(name).map_or("", |child| child.attribute(attribute))
    }
}

/// Removes the namespace prefix, which each producer of OVF chooses differently.
fn local_name(name: &str) -> String {
    name.rsplit(':').next().unwrap_or(name).to_owned()
}
