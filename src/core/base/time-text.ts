/** Made at its first use: loading the rules of a language takes longer than loading this whole package. */
let utc: Intl.DateTimeFormat | undefined

/** A moment of the wall clock in UTC and whole seconds, rounded down: `2026-11-21 16:24:57`. */
export function utcText(wallMs: number): string {
  // Swedish writes dates as ISO 8601 does.
  utc ??= new Intl.DateTimeFormat('sv-SE', {
    timeZone: 'UTC',
    year: 'numeric',
    month: '2-digit',
    day: '2-digit',
    hour: '2-digit',
    minute: '2-digit',
    second: '2-digit',
  })
  return utc.format(wallMs)
}
