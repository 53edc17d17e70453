const dayMs = 86_400_000

/** A moment of the wall clock in UTC and whole seconds, rounded down: `2026-11-21 16:24:57`. It avoids `Intl`, whose first use stalls the event loop. */
export function utcText(wallMs: number): string {
  if (!(Math.abs(wallMs) <= 1e8 * dayMs)) throw new RangeError('Invalid time value')
  const days = Math.floor(wallMs / dayMs)
  const seconds = (wallMs - days * dayMs) / 1_000
  return `${dateText(days)} ${[seconds / 3_600, (seconds / 60) % 60, seconds % 60].map(twoDigits).join(':')}`
}

/** Counts years from March, so that a leap day comes last. */
function dateText(days: number): string {
  let year = 1970 + Math.floor(days / 365.2425)
  while (marchFirst(year) > days) year--
  let [month, day] = [3, days - marchFirst(year)]
  for (const length of [31, 30, 31, 30, 31, 31, 30, 31, 30, 31, 31]) {
    if (day < length) break
    day -= length
    month++
  }
  return `${month > 12 ? year + 1 : year}-${twoDigits(month > 12 ? month - 12 : month)}-${twoDigits(day + 1)}`
}

/** In days since 1970. */
function marchFirst(year: number): number {
  return 365 * year + Math.floor(year / 4) - Math.floor(year / 100) + Math.floor(year / 400) - 719_468
}

function twoDigits(value: number): string {
  return String(Math.floor(value)).padStart(2, '0')
}
