//! Reads and writes the XML documents of requests and responses.

use quick_xml::Reader;
use quick_xml::events::Event;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::calls::{Names, is_listed};
use crate::error::{Result, S3Error};

pub(crate) fn malformed() -> S3Error {
    S3Error::invalid("MalformedXML", "The body is not the XML document that this call needs.")
}

/// Refuses a document with an element that the gateway would ignore.
pub(crate) fn check_elements(call: &str, document: &[u8], known: Names) -> Result<()> {
    let mut reader = Reader::from_reader(document);
    loop {
        match reader.read_event().map_err(|_| malformed())? {
            Event::Start(element) | Event::Empty(element) => {
                // The gateway does not resolve prefixes, so a name with one is unknown to it.
                let name = element.name();
                if !is_listed(known, name.as_ref()) {
                    return Err(S3Error::unsupported(&format!("the element {} in {call}", name.as_ref())));
                }
            }
            // An entity could hide an element.
            Event::DocType(_) => return Err(malformed()),
            Event::Eof => return Ok(()),
            _ => {}
        }
    }
}

pub(crate) fn parse<T: DeserializeOwned>(document: &[u8]) -> Result<T> {
    quick_xml::de::from_reader(document).map_err(|_| malformed())
}

/// Returns a document whose root element has the name of `T`.
pub(crate) fn write<T: Serialize>(document: &T) -> Result<String> {
    quick_xml::se::to_string(document).map_err(S3Error::unavailable)
}
