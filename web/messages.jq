# Turns the calls of `message!` in the Rust sources, separated by NUL, into English templates by id.

split("\u0000")
| map(capture("\"(?<key>[^\"]+)\",\\s*(?<value>\"[\\s\\S]*)")
    | .value |= (gsub("\\\\\n\\s*"; "") | fromjson | ltrimstr(" ") | gsub("\\{\\w*(?<quoted>:\\?)?[^}]*\\}"; "{\(.quoted // "")}")))
| from_entries
