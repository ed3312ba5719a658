//! The hardware items of a guest in one deployment option.

use std::collections::BTreeMap;

use super::Envelope;
use crate::xml::Element;

/// A device or a resource, such as the memory.
#[derive(Debug, Default)]
pub(super) struct Item<'a> {
    /// The texts of its elements by their names in lower case, because version 0.9 spells some differently.
    fields: BTreeMap<String, &'a str>,
    /// Whether it is limited to some deployment options.
    is_optional: bool,
}

impl<'a> Item<'a> {
    fn of(element: &'a Element) -> Item<'a> {
        let field = |child: &'a Element| match &*child.name {
            "Config" => (child.attribute("key").to_lowercase(), child.attribute("value")),
            name => (name.to_lowercase(), &*child.text),
        };
        let fields = element.children.iter().map(field).collect();
        Item { fields, is_optional: !element.attribute("configuration").is_empty() }
    }

    /// Returns a field; empty if it is absent.
    pub(super) fn get(&self, name: &str) -> &'a str {
        self.fields.get(name).copied().unwrap_or_default()
    }

    /// Returns the first of these fields that is not empty.
    pub(super) fn first(&self, names: &[&str]) -> &'a str {
        names.iter().map(|name| self.get(name)).find(|text| !text.is_empty()).unwrap_or_default()
    }

    /// Returns the number of its kind in `CIM_ResourceAllocationSettingData`.
    pub(super) fn kind(&self) -> &'a str {
        self.get("resourcetype")
    }
}

/// Returns the items of a `<VirtualHardwareSection>` that the chosen option has.
///
/// An item of an option overrides the fields of the general item with the same id. Other items stay separate even if their ids are
/// the same, which happens in descriptors that are written by hand.
pub(super) fn select<'a>(envelope: &Envelope<'_>, section: &'a Element) -> Vec<Item<'a>> {
    // The items with a bound give the range within which a user may choose a value.
    let applies = |element: &&Element| {
        envelope.includes(element) && !["min", "max"].contains(&element.attribute("bound"))
    };
    let (mut items, mut positions) = (Vec::<Item<'a>>::new(), BTreeMap::<_, usize>::new());
    for mut item in
        section.children.iter().filter(applies).map(Item::of).filter(|item| !item.kind().is_empty())
    {
        let key = (item.get("instanceid"), item.kind());
        match positions.get(&key).map(|position| &mut items[*position]).filter(|_| !key.0.is_empty()) {
            Some(earlier) if item.is_optional => earlier.fields.extend(item.fields),
            Some(earlier) if earlier.is_optional => {
                item.fields.retain(|name, _| !earlier.fields.contains_key(name));
                earlier.fields.extend(item.fields);
            }
            _ => {
                positions.insert(key, items.len());
                items.push(item);
            }
        }
    }
    items
}
