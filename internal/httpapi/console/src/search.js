// Searches for a part of a name, in any case and in any script.

/** A character takes up to 16 bytes of a pattern, and the server accepts 1,024. */
const MAX_PATTERN_CHARACTERS = 60;

const utf8 = (text) => [...new TextEncoder().encode(text)];
const percentEncoded = (byte) => `%${byte.toString(16).padStart(2, "0")}`;

/** It compares upper case, because the lower case of a Greek sigma depends on its position. */
export const contains = (name, text) => name.toUpperCase().includes(text.toUpperCase());

/**
 * Returns a glob pattern for the names that contain text. It can match other names too, so check them with contains.
 *
 * A pattern matches bytes, and so needs parts of characters, which a string cannot hold. It is therefore percent-encoded.
 */
export function encodedPattern(text) {
  return `*${[...text].slice(0, MAX_PATTERN_CHARACTERS).map(patternFor).join("")}*`;
}

function patternFor(character) {
  const upper = character.toUpperCase();
  const atEndOfWord = `A${upper}`.toLowerCase().slice(1);
  const cases = [...new Set([character, character.toLowerCase(), upper, atEndOfWord])].map(utf8);
  if (cases.some((bytes) => bytes.length !== cases[0].length)) return "*";

  const patternAt = (i) => {
    const choices = [...new Set(cases.map((bytes) => percentEncoded(bytes[i])))];
    return choices.length > 1 ? `%5B${choices.join("")}%5D` : `%5C${choices[0]}`; // [ab] or \a
  };
  return cases[0].map((_, i) => patternAt(i)).join("");
}
