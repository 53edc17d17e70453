/** Matches what a terminal obeys, and line ends: control characters, direction marks, U+2028 and U+2029. */
const unseen = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu
/** Matches a backslash that could be mistaken for one of our escapes. */
const lookalike = /\\(?=x[0-9a-f]{2}|u\{[0-9a-f]+\})/g

/**
 * Escapes text for one line of a terminal: ESC becomes `\x1b`, a line end `\x0a`, and U+202E `\u{202e}`. A backslash
 * that looks like such an escape becomes `\x5c`, so no two texts look the same. JSON keeps its own `\n`.
 */
export function visibleText(text: string): string {
  return text.replace(lookalike, '\\x5c').replace(unseen, (char) => {
    const hex = char.charCodeAt(0).toString(16)
    return hex.length > 2 ? `\\u{${hex}}` : `\\x${hex.padStart(2, '0')}`
  })
}

/** Like {@link visibleText}, but keeps line ends and tabs, for a text that is shown by itself. */
export function visibleLines(text: string): string {
  return text
    .split(/(\r?\n|\t)/)
    .map((part, i) => (i % 2 === 0 ? visibleText(part) : part))
    .join('')
}

/** Escapes the terminal controls that `JSON.stringify` leaves in strings. Line ends between values stay. */
export function visibleJson(json: string): string {
  // A bare tab is white space, such as the mark of a date.
  return json
    .replace(/(?<! ) *\t/g, '')
    .replace(unseen, (char) =>
      char === '\n' ? char : `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
    )
}
