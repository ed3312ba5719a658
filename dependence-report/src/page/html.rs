//! An injection-safe HTML builder: markup is always static, and untrusted input is escaped as text.

use crate::Language;

/// Start tag of the embedded JSON, which programs read back.
pub(super) const START: &str = "<script type=\"application/json\" id=\"report\">";
pub(super) const END: &str = "</script>";

/// A page under construction.
#[derive(Debug, Default)]
pub struct Html(String);

/// Builds a self-contained, script-free page that prints on A4. It contains both languages and opens in `language`. `content` adds
/// the body below the title, and `json` is embedded for programs.
pub fn document(
    title: fn(Language) -> &'static str,
    language: Language,
    json: &str,
    content: impl Fn(&mut Html, Language),
) -> String {
    let mut page = Html::default();
    page.raw("<!DOCTYPE html>\n<html lang=\"")
        .raw(language.choose("en", "fr"))
        .raw("\">\n<head>\n<meta charset=\"utf-8\">\n");
    page.raw("<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n");
    page.raw("<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n<title>");
    page.text(title(language))
        .raw("</title>\n<style>\n")
        .raw(include_str!("style.css"))
        .raw("</style>\n</head>\n<body>\n");
    let checked = |own: Language| if own == language { " checked" } else { "" };
    page.raw("<input type=\"radio\" name=\"language\" id=\"fr\"").raw(checked(Language::French));
    page.raw("> <label for=\"fr\" lang=\"fr\">Français</label>\n");
    page.raw("<input type=\"radio\" name=\"language\" id=\"en\"").raw(checked(Language::English));
    page.raw("> <label for=\"en\" lang=\"en\">English</label>\n");
    for own in [Language::French, Language::English] {
        page.raw("<main lang=\"")
            .raw(own.choose("en", "fr"))
            .raw("\">\n<h1>")
            .text(title(own))
            .raw("</h1>\n");
        content(&mut page, own);
        page.raw("</main>\n");
    }
    page.raw(START).data(json).raw(END).raw("\n</body>\n</html>\n");
    page.done()
}

impl Html {
    /// Appends trusted, static markup.
    pub fn raw(&mut self, markup: &'static str) -> &mut Html {
        self.0.push_str(markup);
        self
    }

    /// Appends escaped text.
    pub fn text(&mut self, text: &str) -> &mut Html {
        // French typography requires a no-break space before these signs.
        let text = text.replace(" :", "\u{a0}:").replace(" ;", "\u{a0};").replace(" %", "\u{a0}%");
        for letter in text.chars() {
            match letter {
                '&' => self.0.push_str("&amp;"),
                '<' => self.0.push_str("&lt;"),
                '>' => self.0.push_str("&gt;"),
                '"' => self.0.push_str("&quot;"),
                '\'' => self.0.push_str("&#39;"),
                letter if letter.is_control() => self.0.push(' '),
                letter => self.0.push(letter),
            }
        }
        self
    }

    /// Appends a number for use inside markup.
    pub fn number(&mut self, number: f64) -> &mut Html {
        self.0.push_str(&format!("{number:.2}"));
        self
    }

    /// Appends JSON, escaped so that a browser neither runs nor displays it.
    pub fn data(&mut self, json: &str) -> &mut Html {
        self.0.push_str(&json.replace('<', "\\u003c"));
        self
    }

    pub(crate) fn done(self) -> String {
        self.0
    }
}
