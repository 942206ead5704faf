// Formats JSON. It works on the text, because parsing would round large numbers and reorder names.

/**
 * @param {string} text
 * @returns {string | null} The indented text, or null unless it is a JSON object or array.
 */
export function indented(text) {
  try {
    if (!(JSON.parse(text) instanceof Object)) return null;
  } catch {
    return null;
  }
  let depth = 0;
  const newline = () => `\n${'  '.repeat(Math.min(depth, 32))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === '{' || token === '[') depth += 1;
    if (token === '}' || token === ']') {
      depth -= 1;
      return newline() + token;
    }
    if (['{', '[', ','].includes(token)) return token + newline();
    return token === ':' ? ': ' : token.trim();
  });
}

/**
 * Removes the white space between tokens. Throws unless the text is JSON.
 * @param {string} text
 */
export function compact(text) {
  JSON.parse(text);
  return text.replace(/("(?:[^"\\]|\\.)*")|\s+/g, '$1');
}
