// Removes the values from SQL statements, so that spans record no user data.
const maxLength = 2_000
const comment = String.raw`--.*|/\*[^]*?(?:\*/|$)`
const number = String.raw`(?<![\w$])(?:\d[\w.]*|true\b|false\b)`
/** Matches a quoted literal with backslash escapes. One that was cut off reaches to the end of the text. */
const escaped = (quote: string): string =>
  String.raw`${quote}(?:[^${quote}\\]|\\[^]?|${quote}${quote})*(?:${quote}|$)`

/**
 * Matches a quoted name (group 1), a comment (group 2), or a value: a string in any of its forms, a parameter such as
 * `$1`, a number or a boolean.
 */
const postgresTokens = new RegExp(
  String.raw`("[^"]*")|(${comment})|\be${escaped("'")}|'(?:[^']|'')*(?:'|$)|(\$(?:[a-z_]\w*)?\$)[^]*?(?:\3|$)|\$\d+|${number}`,
  'gi',
)
/** The same for MySQL, which quotes names with backticks. */
const mysqlTokens = new RegExp(
  `(\`[^\`]*\`)|(${comment}|#.*)|${escaped("'")}|${escaped('"')}|${number}`,
  'gi',
)

/** Replaces literals with `?`, and drops comments. Lists of any length become the same text. */
export function withoutValues(statement: string, system: unknown): string {
  return statement
    .slice(0, maxLength)
    .replace(
      system === 'postgresql' ? postgresTokens : mysqlTokens,
      (_, name?: string, note?: string) => name ?? (note === undefined ? '?' : ' '),
    )
    .replace(/\s+/g, ' ')
    .replace(/\?(?: ?, ?\?)+/g, '?')
    .replace(/\(\?\)(?: ?, ?\(\?\))+/g, '(?)')
    .trim()
}
