import { isoSeconds } from '../../core/base/format-time.ts'

/** `2026-01-31T12:00:00.000Z`. In whole seconds, so that it equals the object's `Last-Modified`. */
export function isoTime(wallMs: number): string {
  return isoSeconds(wallMs).replace('Z', '.000Z')
}

/** `20260131T120000Z` */
export function compactTime(wallMs: number): string {
  return isoSeconds(wallMs).replace(/[-:]/g, '')
}

export function parseCompactTime(text: string): number | undefined {
  const form = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/
  const wallMs = form.test(text) ? Date.parse(text.replace(form, '$1-$2-$3T$4:$5:$6Z')) : Number.NaN
  return Number.isNaN(wallMs) ? undefined : wallMs
}
