/** The three forms of RFC 9110, 5.6.7. Every other one counts as no date, though `Date.parse` would read it. */
const forms = [
  /^[a-z]{3}, \d\d [a-z]{3} \d{4} \d\d:\d\d:\d\d GMT$/i,
  /^[a-z]{6,9}, \d\d-[a-z]{3}-\d\d \d\d:\d\d:\d\d GMT$/i,
  /^[a-z]{3} [a-z]{3} [ \d]\d \d\d:\d\d:\d\d \d{4}$/i,
]

/** Milliseconds since 1970, or `undefined` where the text is no date of HTTP. */
export function parseHttpDate(text: string): number | undefined {
  if (!forms.some((form) => form.test(text))) return undefined
  const withCentury = text.replace(/-(\d\d) /, (_, year: string) => `-${year < '70' ? 20 : 19}${year} `)
  const ms = Date.parse(/GMT$/i.test(text) ? withCentury : `${text} GMT`)
  return Number.isNaN(ms) ? undefined : ms
}

/** As `Sun, 06 Nov 1994 08:49:37 GMT`. */
export function formatHttpDate(wallMs: number): string {
  return new Date(wallMs).toUTCString()
}
