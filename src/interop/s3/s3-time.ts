import { isoSeconds } from '../../core/base/format-time.ts'

/** Formats as `2026-01-31T12:00:00.000Z`, in whole seconds, so that it equals the object's `Last-Modified`. */
export function isoTime(wallMs: number): string {
  return isoSeconds(wallMs).replace('Z', '.000Z')
}

/** Formats as `20260131T120000Z`, as S3's signatures do. */
export function compactTime(wallMs: number): string {
  return isoSeconds(wallMs).replace(/[-:]/g, '')
}

export function parseCompactTime(text: string): number | undefined {
  const form = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/
  const wallMs = form.test(text) ? Date.parse(text.replace(form, '$1-$2-$3T$4:$5:$6Z')) : Number.NaN
  return Number.isNaN(wallMs) ? undefined : wallMs
}
