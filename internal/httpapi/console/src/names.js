// Clients choose the names of semaphores, holders and groups, so a name can contain any character.

/** Characters that change the writing direction, control characters, and white space at either end. */
const HIDDEN = /[\p{Bidi_Control}\p{Cc}]|^\s|\s$/gu;

const FIRST_STRONG_ISOLATE = "\u2068";
const POP_DIRECTIONAL_ISOLATE = "\u2069";

const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;

/** Escapes what a reader could not see. Otherwise a label could reverse the text after it, or a link could be empty. */
export const visible = (name) => name.replace(HIDDEN, escaped);

/** Quotes a name for a sentence. A name in a right-to-left script does not reorder the words and numbers around it. */
export function quote(name) {
  const text = visible(name);
  const isASCII = /^\p{ASCII}*$/u.test(text);
  return isASCII ? `“${text}”` : `“${FIRST_STRONG_ISOLATE}${text}${POP_DIRECTIONAL_ISOLATE}”`;
}
