// Removes the values from SQL statements, so that spans record no user data.
const maxLength = 2_000
const comment = String.raw`--.*|/\*[^]*?(?:\*/|$)`
const number = String.raw`(?<![\w$])(?:\d[\w.]*|true\b|false\b)`
/** Matches a quoted literal with backslash escapes. One that was cut off reaches to the end of the text. */
const escaped = (quote: string): string =>
  String.raw`${quote}(?:[^${quote}\\]|\\[^]?|${quote}${quote})*(?:${quote}|$)`

/** The first group is a quoted name, and the second a comment. */
const postgresTokens = new RegExp(
  String.raw`("[^"]*")|(${comment})|\be${escaped("'")}|'(?:[^']|'')*(?:'|$)|(\$(?:[a-z_]\w*)?\$)[^]*?(?:\3|$)|\$\d+|${number}`,
  'gi',
)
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
