// Converts between plain text and escaped text. Arguments and replies are escaped, as redis-cli reads them in double quotes.

/** @type {Record<string, string>} */
const ESCAPES = { '\\': '\\\\', '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/**
 * Plain text as an argument.
 * @param {string} text
 */
export const escaped = (text) =>
  text.replace(/[\\\p{Cc}]/gu, (character) => ESCAPES[character] ?? encodeURIComponent(character).toLowerCase().replaceAll('%', '\\x'));

/**
 * The plain text of a reply. Throws unless it is valid UTF-8.
 * @param {string} text
 */
export function unescaped(text) {
  return text.replace(/(?:\\x[0-9a-f]{2})+|\\[\\nrt]/g, (escape) =>
    escape[1] === 'x' ? decodeURIComponent(escape.replaceAll('\\x', '%')) : JSON.parse(`"${escape}"`));
}

/**
 * The plain text of a reply, or null if it is binary. Text is what a text field can hold without loss: UTF-8 whose only
 * control characters are tabs and one kind of line break.
 * @param {string} reply
 */
export function asText(reply) {
  try {
    const text = unescaped(reply);
    return text.split(text.includes('\r') ? '\r\n' : '\n').some((line) => /(?!\t)\p{Cc}/u.test(line)) ? null : text;
  } catch {
    return null;
  }
}

/**
 * Text that was typed with escapes, as an argument.
 * @param {string} typed
 */
export function fromEscapes(typed) {
  if (typed.replace(/\\(x[0-9a-fA-F]{2}|[\\nrt])/g, '').includes('\\')) throw new Error('a backslash must be doubled');
  return typed.replace(/\p{Cc}/gu, escaped);
}

/**
 * Removes the beginning of a character or of a line break from the end of a reply.
 * @param {string} reply
 * @returns {{text: string, cut: number}} `cut` counts the removed bytes.
 */
export function withoutPartial(reply) {
  const [tail = ''] = /(?:\\r|\\x[c-f].|\\x[ef].\\x[89ab].|\\xf.(?:\\x[89ab].){2})$/.exec(reply.replaceAll('\\\\', '_')) ?? [];
  return { text: reply.slice(0, reply.length - tail.length), cut: tail.split('\\').length - 1 };
}

/**
 * Restores the line breaks of a report, such as that of INFO. Other escapes stay.
 * @param {string} text
 */
export const withLineBreaks = (text) => text.replace(/\\\\|(\\r)?\\n/g, (escape) => (escape === '\\\\' ? escape : '\n'));

/**
 * A typed glob pattern as an argument. It may hold the escapes of displayed keys; other backslashes belong to the glob.
 * @param {string} pattern
 */
export const glob = (pattern) => pattern.replace(/\\(x[0-9a-f]{2}|[nrt])|\\.?/g, (escape, known) => (known ? escape : escaped(escape)));

/** @param {string} pattern */
export const hasWildcard = (pattern) => /[*?[]/.test(pattern.replace(/\\./g, ''));

/**
 * The keys that a typed pattern may name, as arguments: with its escapes, or exactly as typed.
 * @param {string} pattern
 */
export function namesOf(pattern) {
  const displayed = pattern.replace(/\\(?:x[0-9a-f]{2}|[\\nrt]|(.)|$)/g, (escape, literal) => literal ?? (escape === '\\' ? '\\\\' : escape));
  return [...new Set([displayed, escaped(pattern)])];
}
