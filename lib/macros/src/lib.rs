//! The procedural macros of the API and the model.

mod field_rules;
mod message;

use proc_macro::TokenStream;

/// Turns `(callback!) id "{a} {:?}" (b)` into `callback!(@expanded id "{a} {:?}" "{}" a "{:?}" (b))`.
#[proc_macro]
pub fn with_arguments(input: TokenStream) -> TokenStream {
    message::with_arguments(input)
}

/// Marks a spec type, above its `#[derive]`. `api/src/fields/rules.rs` lists the attributes of its fields.
#[proc_macro_attribute]
pub fn field_rules(_arguments: TokenStream, spec: TokenStream) -> TokenStream {
    syn::parse(spec).and_then(field_rules::expand).unwrap_or_else(|error| error.into_compile_error().into())
}
