import { utcText } from '../../../core/base/time-text.ts'

const days = ['Sun', 'Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat']
const months = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec']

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
  const [date = '', time = ''] = utcText(wallMs).split(' ')
  const [year, month, day] = date.split('-')
  const weekday = days[(Math.floor(wallMs / 86_400_000) + 4) % 7]
  return `${weekday}, ${day} ${months[Number(month) - 1]} ${year} ${time} GMT`
}
