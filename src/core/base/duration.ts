/** A length of time: milliseconds, or a string such as `'250ms'`, `'30s'`, `'5 min'`, `'1h30m'` or `'7 days'`. */
export type Duration = number | string

/** Describes a valid {@link Duration} in error messages. */
export const durationForm = "a length of time such as '500ms', '30s', '5 min' or '1h30m'"

/** The units, from longest to shortest. */
const unitMs: Readonly<Record<string, number>> = {
  w: 604_800_000,
  d: 86_400_000,
  h: 3_600_000,
  m: 60_000,
  s: 1_000,
  ms: 1,
}

const unitNames: Readonly<Record<string, RegExp>> = {
  w: /^(w|weeks?)$/i,
  d: /^(d|days?)$/i,
  h: /^(h|hrs?|hours?)$/i,
  // A capital M alone could be months.
  m: /^(m|[Mm](in|ins|inute|inutes)|MINS?|MINUTES?)$/,
  s: /^(s|secs?|seconds?)$/i,
  ms: /^(ms|msecs?|millis|milliseconds?)$/i,
}

const amountWithUnit = /(\d+(?:\.\d+)?|\.\d+) ?([a-z]+) ?/gi
/** The fast path: nearly all durations look like `'30s'`, and many are parsed on every call. */
const shortForm = /^(\d{1,6})(ms|[smhdw])$/

/** Returns the milliseconds, or `undefined` if invalid or negative. Units must descend, and may not repeat. */
export function parseDurationMs(duration: Duration): number | undefined {
  if (typeof duration === 'number') return Number.isFinite(duration) && duration >= 0 ? duration : undefined
  if (typeof duration !== 'string') return undefined
  const short = shortForm.exec(duration)
  if (short !== null) return Number(short[1]) * (unitMs[short[2] as string] as number)
  const text = duration.trim()
  const parts = [...text.matchAll(amountWithUnit)]
  if (text === '' || parts.map(([all]) => all).join('') !== text) return undefined
  let ms = 0
  let formerUnitMs = Number.POSITIVE_INFINITY
  for (const [, amount, name = ''] of parts) {
    const unit = Object.keys(unitNames).find((each) => unitNames[each]?.test(name))
    const size = unitMs[unit ?? '']
    if (size === undefined || size >= formerUnitMs) return undefined
    formerUnitMs = size
    ms += Number(amount) * size
  }
  // 1.1 minutes are 66,000 ms, not 66,000.00000000001.
  return Number(ms.toFixed(3))
}

/** Formats a duration for people: `850ms`, `1.5s`, `3m 20s`, `2h 5m`, `4d 1h`. {@link parseDurationMs} reads it. */
export function formatDurationMs(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)}ms`
  if (ms < 60_000) return `${Math.round(ms / 100) / 10}s`
  const units = Object.entries(unitMs).filter(([name]) => name !== 'w')
  for (let i = 0; i < units.length - 1; i++) {
    const [name, size] = units[i] as [string, number]
    const [nextName, nextSize] = units[i + 1] as [string, number]
    if (ms < size) continue
    const rest = Math.floor((ms % size) / nextSize)
    return `${Math.floor(ms / size)}${name}${rest > 0 ? ` ${rest}${nextName}` : ''}`
  }
  return `${Math.round(ms)}ms`
}

/** Formats the time since `thenMs`. It is never negative, although another machine's clock may be ahead. */
export function formatAge(thenMs: number, nowMs: number): string {
  return formatDurationMs(Math.max(0, nowMs - thenMs))
}
