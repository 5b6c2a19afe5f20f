// Searches for a part of a name, in any case and in any script. A text without accents also finds names with them.

/** A character takes up to 16 bytes of a pattern, and the server accepts 1,024. */
const MAX_PATTERN_CHARACTERS = 60;

const utf8 = (text) => [...new TextEncoder().encode(text)];
const percentEncoded = (byte) => `%${byte.toString(16).padStart(2, "0")}`;

const withoutAccents = (text) =>
  text
    .normalize("NFD")
    .replace(/[\u0300-\u036f]/g, "")
    .normalize();
const hasAccents = (text) => withoutAccents(text) !== text.normalize();

/** It compares upper case, because the lower case of a Greek sigma depends on its position. */
export function contains(name, text) {
  const comparable = hasAccents(text) ? name.normalize() : withoutAccents(name);
  return comparable.toUpperCase().includes(text.normalize().toUpperCase());
}

/**
 * Returns glob patterns for the names that contain text. They can match other names too, so check them with contains.
 * The first one finds all such names. The second, if there is one, ignores those with accents, but matches fewer others.
 *
 * A pattern matches bytes, and so needs parts of characters, which a string cannot hold. It is therefore percent-encoded.
 */
export function encodedPatterns(text) {
  const characters = [...text].slice(0, MAX_PATTERN_CHARACTERS);
  const strict = `*${characters.map(patternFor).join("")}*`;
  const loose = `*${characters.map(patternWithAccents).join("")}*`;
  return hasAccents(text) || loose === strict ? [strict] : [loose, strict];
}

/** In UTF-8, a Latin letter with accents starts with the plain letter, with a byte from C3 to C8, or with E1. */
function patternWithAccents(character) {
  if (/[a-z]/i.test(character)) return `%5B${character.toLowerCase()}${character.toUpperCase()}%c3-%c8%e1%5D*`;
  return /\p{Cased}/u.test(character) ? "*" : patternFor(character);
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
