// Translates API messages by their ids. A text without one, such as a stored failure, is matched against the English templates.
// A message is translated entirely or not at all, apart from its quotations.
//
// English templates use `{}` for an argument and `{:?}` for a quoted one. Translations refer to the arguments by index: `{0}` inserts
// a name or number unchanged; `{0!}` translates the argument, which is itself a message; `{0=}` inserts any text unchanged, as a
// quotation; `{0!=}` translates the argument if it can, and otherwise quotes it; and `{0?host:hosts}` selects the singular or plural.

import type { MessageArgument, MessageId } from "rempart-api";

interface Pattern {
  /** Regular expressions that match the arguments lazily, then greedily. */
  texts: readonly RegExp[];
  translation: string;
  /** The length of the literal text. If two templates match, the longer one wins. */
  literalLength: number;
}

const escaped = (text: string) => text.replace(/[.*+?^${}()|[\]\\/]/g, "\\$&");

function pattern(text: string, translation: string): Pattern {
  const parts = text.split(/\{(?::\?)?\}/);
  const quoted = [...text.matchAll(/\{(:\?)?\}/g)].map(([, quoted]) => Boolean(quoted));
  const texts = ["([^]*?)", "([^]*)"].map((any) => {
    const groups = quoted.map((isQuoted) => (isQuoted ? '("(?:[^"\\\\]|\\\\.)*")' : any));
    return new RegExp(`^${parts.map((part, at) => escaped(part) + (groups[at] ?? "")).join("")}$`);
  });
  return { texts: quoted.length > 1 ? texts : texts.slice(1), translation, literalLength: parts.join("").length };
}

/** Matches two words in a row, or a final "is": `{} cordoned` must not take the verb of `is cordoned` for a name. */
const PROSE = /[^,;:\s] \p{Ll}{2,}|\p{Ll}{2,} [^\s]|(?:^| )is$/u;

/** Returns whether a value holds only names, numbers or lists of them, rather than prose. */
const isPlain = (value: string) => !PROSE.test(value.replace(/"(?:[^"\\]|\\.)*"/g, '""'));

export type Translate = (text: string, id?: MessageId) => string | undefined;

/** The punctuation between two messages, with the id of a template that consists of it once its arguments are left out. */
const SEPARATORS = new Map([
  ["; ", "list.semicolon"],
  [": ", "field.invalid"],
]);

/** Message templates by id. */
export type Catalogue = Record<string, string>;

export function translator(english: readonly Catalogue[], translations: Catalogue): Translate {
  const patterns = english
    .flatMap((catalogue) => Object.entries(catalogue))
    .flatMap(([id, text]) => (translations[id] === undefined ? [] : [pattern(text, translations[id])]))
    .sort((a, b) => b.literalLength - a.literalLength);
  const cache = new Map<string, string | undefined>();

  const translateWhole = (text: string): string | undefined => {
    for (const { texts, translation } of patterns) {
      for (const wanted of texts) {
        const args = wanted.exec(text)?.slice(1);
        const filled = args && fill(translation, args);
        if (filled !== undefined) return filled;
        if (!args) break;
      }
    }
    return undefined;
  };

  const fill = (translation: string, args: readonly MessageArgument[]): string | undefined => {
    let complete = true;
    const filled = translation.replace(
      /\{(\d)(!=|[!=])?(?:\?([^:}]*):([^}]*))?\}/g,
      (_, at: string, mark?: string, singular?: string, plural?: string) => {
        const value = args[Number(at)] ?? "";
        if (singular !== undefined) return (Number(value) < 2 ? singular : plural) ?? "";
        if (mark === "!=" && typeof value === "string") return translateArgument(value) ?? value;
        const shown =
          typeof value !== "string" ? translateId(value) : mark === "!" ? translateArgument(value) : mark === "=" || isPlain(value) ? value : undefined;
        complete &&= shown !== undefined;
        return shown ?? "";
      },
    );
    return complete ? filled : undefined;
  };

  /** Translates a sequence of sentences, where one template may cover several of them. */
  const translateSentences = (sentences: readonly string[]): string | undefined => {
    if (!sentences.length) return "";
    for (let length = sentences.length; length > 0; length--) {
      const first = translateWhole(sentences.slice(0, length).join(" "));
      const rest = first === undefined ? undefined : translateSentences(sentences.slice(length));
      if (rest !== undefined) return rest ? `${first} ${rest}` : first;
    }
    return undefined;
  };

  const translateArgument = (value: string): string | undefined => {
    const complete = translate(value);
    if (complete !== undefined || isPlain(value)) return complete ?? value;
    const items = value.split(", ");
    const translation = items.length > 1 ? items.map(translateArgument) : [undefined];
    return translation.includes(undefined) ? undefined : translation.join(", ");
  };

  const translatePiece = (piece: MessageArgument): string | undefined => {
    if (typeof piece !== "string") return translateId(piece);
    const separator = SEPARATORS.get(piece);
    if (separator) return translateId({ id: separator });
    const translation = translateArgument(piece.trim());
    return translation === undefined ? undefined : piece.replace(piece.trim(), () => translation);
  };

  const translateId = ({ id, args = [] }: MessageId): string | undefined => {
    if (id !== "sequence") return translations[id] && fill(translations[id], args);
    const pieces = args.map(translatePiece);
    return pieces.includes(undefined) ? undefined : pieces.join("");
  };

  const translate = (text: string): string | undefined => {
    if (!cache.has(text)) cache.set(text, translateSentences(text.trim().split(/(?<=[.!?]) (?=\p{Lu})/u)));
    return cache.get(text);
  };
  return (text, id) => (id && translateId(id)) ?? translate(text);
}
