//! Derives a spec's `FieldRules` and its schema extensions from the same attributes, so that the server enforces what clients read.

use quote::{ToTokens as _, quote};
use syn::punctuated::Punctuated;
use syn::{Attribute, Error, Field, Ident, ItemStruct, Token, parse_quote};

pub(crate) fn expand(mut spec: ItemStruct) -> syn::Result<proc_macro::TokenStream> {
    let (mut links, mut comparisons) = (Vec::new(), Vec::new());
    let (mut secrets, mut declared, mut removals) = (Vec::new(), Vec::new(), Vec::new());
    for field in &mut spec.fields {
        let (name, pointer) = (field.ident.clone(), format!("/spec/{}", json_name(field)));
        // A type that merely contains a reference declares the extensions on its own field.
        let type_name = field.ty.to_token_stream().to_string();
        let is_reference = type_name.split([' ', '<', '>']).any(|word| word == "Reference");
        let mut extensions = Vec::new();
        if let Some(attribute) = take(field, "reference") {
            let words = attribute.parse_args_with(Punctuated::<Ident, Token![,]>::parse_terminated)?;
            let [kind, strength, options @ ..] = &Vec::from_iter(words)[..] else {
                return Err(Error::new_spanned(attribute, "name a Kind and a LinkStrength"));
            };
            let value =
                if type_name.starts_with("Option") { quote!(&self.#name) } else { quote!(Some(&self.#name)) };
            links.push(quote!(if let Some(value) = #value {
                value.visit(#pointer.into(), &mut |pointer, target| {
                    links.push(Link::new(pointer, target, crate::Kind::#kind, LinkStrength::#strength)#(.#options())*);
                });
            }));
            let has = |option: &str| is_reference && options.iter().any(|own| own == option);
            extensions.extend(is_reference.then(|| quote!("x-reference" = [crate::Kind::#kind.info().name])));
            extensions.extend(has("exclusive").then(|| quote!("x-exclusive" = true)));
            extensions.extend(has("fixed").then(|| quote!("x-immutable" = true)));
        } else if is_reference && !field.to_token_stream().to_string().contains("\"x-reference\"") {
            return Err(Error::new_spanned(name, "declare the target: #[reference(KIND, STRENGTH)]"));
        } else if take(field, "immutable").is_some() {
            comparisons.push(quote!((self.#name != old.#name).then_some(#pointer)));
            extensions.push(quote!("x-immutable" = true));
        }
        if let Some(attribute) = take(field, "secret") {
            let audience: Ident = attribute.parse_args()?;
            let is_sealed = audience != "CapabilityUrl";
            let (audience, key) = (quote!(crate::fields::Secrecy::#audience), json_name(field));
            // Any other type is a wrapper that keeps the text out of logs.
            let text = if type_name.contains("Box") { quote!(value) } else { quote!(&mut value.0) };
            secrets.extend(is_sealed.then(|| quote!(self.#name.as_mut().map(|value| (#key, #text)))));
            declared.push(quote!(self.#name.is_some().then_some((#key, #audience))));
            removals.push(quote!(if name == #key { self.#name = None; }));
            extensions.push(quote!("x-secret" = #audience));
        }
        field.attrs.extend(extensions.iter().map(|one| parse_quote!(#[schemars(extend(#one))])));
    }
    let name = &spec.ident;
    let expanded = quote! {
        #spec

        #[allow(unused)]
        impl crate::fields::FieldRules for #name {
            fn declared_links(&self) -> Vec<crate::fields::Link<'_>> {
                use crate::fields::{Link, LinkStrength, References as _};
                let mut links = Vec::new();
                #(#links)*
                links
            }

            fn forbidden_changes(&self, old: &Self) -> Vec<&'static str> {
                [None #(, #comparisons)*].into_iter().flatten().collect()
            }

            fn secrets(&self) -> Vec<(&'static str, crate::fields::Secrecy)> {
                [None #(, #declared)*].into_iter().flatten().collect()
            }

            fn secrets_mut(&mut self) -> Vec<(&'static str, &mut Box<str>)> {
                [None #(, #secrets)*].into_iter().flatten().collect()
            }

            fn remove_secret(&mut self, name: &str) {
                #(#removals)*
            }
        }
    };
    Ok(expanded.into())
}

fn take(field: &mut Field, name: &str) -> Option<Attribute> {
    let position = field.attrs.iter().position(|attribute| attribute.path().is_ident(name))?;
    Some(field.attrs.remove(position))
}

/// Returns the name that serde gives a field: its `rename`, or else its own in camel case.
fn json_name(field: &Field) -> String {
    let mut serde = field.attrs.iter().filter(|attribute| attribute.path().is_ident("serde"));
    let renamed = serde.find_map(|attribute| {
        let text: String = attribute.to_token_stream().to_string().split_whitespace().collect();
        Some(text.split_once("rename=\"")?.1.split_once('"')?.0.to_owned())
    });
    renamed.unwrap_or_else(|| {
        let name = field.ident.to_token_stream().to_string();
        let words = name.trim_start_matches("r#").split_terminator('_').map(str::to_owned);
        words.reduce(|name, word| name + &word[..1].to_uppercase() + &word[1..]).unwrap_or_default()
    })
}
