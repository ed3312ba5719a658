//! The part of the model's `message!` that `macro_rules!` cannot do: it finds the variables that a template names, as in `{urn}`.

use proc_macro::{Delimiter, Group, Ident, Literal, TokenStream, TokenTree};

pub(crate) fn with_arguments(input: TokenStream) -> TokenStream {
    let mut input = input.into_iter();
    let (Some(TokenTree::Group(callback)), Some(id), Some(template)) =
        (input.next(), input.next(), input.next())
    else {
        panic!("use this macro only through message!")
    };
    let (text, span) = (template.to_string(), template.span());
    let mut expanded: TokenStream = "@expanded".parse().unwrap_or_default();
    expanded.extend([id, template]);
    for rest in text.split('{').skip(1) {
        let Some((placeholder, _)) = rest.split_once('}') else {
            panic!("a template cannot contain a literal brace")
        };
        let (name, format) = placeholder.split_at(placeholder.find(':').unwrap_or(placeholder.len()));
        // With the span of the template, a name resolves where the template was written.
        let value = if name.is_empty() { input.next() } else { Some(Ident::new(name, span).into()) };
        let Some(value) = value else { panic!("the template has more placeholders than arguments") };
        expanded.extend([Literal::string(&format!("{{{format}}}")).into(), value]);
    }
    assert!(input.next().is_none(), "the template has fewer placeholders than arguments");
    callback.stream().into_iter().chain([Group::new(Delimiter::Parenthesis, expanded).into()]).collect()
}
