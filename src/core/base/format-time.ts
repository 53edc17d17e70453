/** A wall time in ISO 8601 and whole seconds, rounded down: `2026-11-21T16:24:57Z`. */
export function isoSeconds(wallMs: number): string {
  return new Date(wallMs).toISOString().replace(/\.\d+Z$/, 'Z')
}

/** The same for people: `2026-11-21 16:24:57Z`. */
export function formatTime(wallMs: number): string {
  return isoSeconds(wallMs).replace('T', ' ')
}
