/** The three date formats of RFC 9110, 5.6.7. Any other is invalid, even if `Date.parse` would read it. */
const formats = [
  /^[a-z]{3}, \d\d [a-z]{3} \d{4} \d\d:\d\d:\d\d GMT$/i,
  /^[a-z]{6,9}, \d\d-[a-z]{3}-\d\d \d\d:\d\d:\d\d GMT$/i,
  /^[a-z]{3} [a-z]{3} [ \d]\d \d\d:\d\d:\d\d \d{4}$/i,
]

/** Returns milliseconds since 1970, or `undefined` if the text is not an HTTP date. */
export function parseHttpDate(text: string): number | undefined {
  if (!formats.some((format) => format.test(text))) return undefined
  const withCentury = text.replace(/-(\d\d) /, (_, year: string) => `-${year < '70' ? 20 : 19}${year} `)
  const ms = Date.parse(/GMT$/i.test(text) ? withCentury : `${text} GMT`)
  return Number.isNaN(ms) ? undefined : ms
}

/** Formats a time like `Sun, 06 Nov 1994 08:49:37 GMT`. */
export function formatHttpDate(wallMs: number): string {
  return new Date(wallMs).toUTCString()
}
