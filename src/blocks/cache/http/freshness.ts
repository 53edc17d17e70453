// Decides whether the HTTP cache may store a response, and for how long it may reuse it (RFC 9111).
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { isShareable } from './audience.ts'
import { type CacheDirectives, parseCacheControl, secondsOf } from './cache-directives.ts'
import { parseHttpDate } from './http-date.ts'
import { type HttpRequest, listOf, type ResponseHead, textOf } from './http-message.ts'

/** How long a response may be reused, by its headers. If all durations are 0, every use needs revalidation. */
export interface Lifetime {
  /** When the response's age was zero, in Unix milliseconds. */
  readonly bornAtMs: number
  readonly freshMs: number
  /** How long after `freshMs` the response may be served while it is revalidated. */
  readonly staleWhileRevalidateMs: number
  /** How long after `freshMs` the response may be served if the handler fails. */
  readonly staleIfErrorMs: number
  /** The response counts as fresh until at least this time, in Unix milliseconds. */
  readonly trustedUntilMs?: number
}

/** A response with a validator is kept for this long after its lifetime, so that a 304 can confirm it. */
const validatedMs = 3_600_000

/** What to do with a stored response: send it, send it and reload it meanwhile, or ask the handler first. */
export type Verdict = 'fresh' | 'stale-while-revalidate' | 'validate'

// Whether the response may be stored and sent to others (RFC 9111, 3). It must say so itself, with a lifetime or as
// `public` or `no-cache`. Nothing is guessed from `Last-Modified`.
export function mayStore(request: HttpRequest, { status, headers }: ResponseHead): boolean {
  const control = controlOf(headers)
  if (request.method !== 'GET' || status < 200 || status === 206 || status === 304) return false
  if (control['no-store'] !== undefined || control.private !== undefined) return false
  if (listOf(headers, 'vary').includes('*')) return false
  if (!isShareable(request, headers)) return false
  const freshMs = explicitMs(headers, control, 0)
  if (freshMs === undefined && control.public === undefined && control['no-cache'] === undefined) return false
  return hasValidator(headers) || (freshMs !== undefined && freshMs > 0)
}

function hasValidator(headers: HttpHeaders): boolean {
  return headers.etag !== undefined || headers['last-modified'] !== undefined
}

/** The lifetime of a response that has just arrived (RFC 9111, 4.2). */
export function lifetimeOf(headers: HttpHeaders, nowMs: number): Lifetime {
  const control = controlOf(headers)
  const mustValidate = control['no-cache'] !== undefined
  const isNeverStale = ['must-revalidate', 'proxy-revalidate'].some((name) => control[name] !== undefined)
  const staleMs = (permission: string) =>
    mustValidate || isNeverStale ? 0 : (secondsOf(control[permission]) ?? 0) * 1_000
  return {
    bornAtMs: nowMs - initialAgeMs(headers, nowMs),
    freshMs: mustValidate ? 0 : (explicitMs(headers, control, nowMs) ?? 0),
    staleWhileRevalidateMs: staleMs('stale-while-revalidate'),
    staleIfErrorMs: staleMs('stale-if-error'),
  }
}

export function judge(lifetime: Lifetime, nowMs: number): Verdict {
  const { bornAtMs, freshMs, staleWhileRevalidateMs, trustedUntilMs = 0 } = lifetime
  const ageMs = nowMs - bornAtMs
  if (ageMs < freshMs || nowMs < trustedUntilMs) return 'fresh'
  return ageMs < freshMs + staleWhileRevalidateMs ? 'stale-while-revalidate' : 'validate'
}

/** Whether the response may be served instead of an error of the handler (RFC 5861, 4). */
export function mayReplaceError({ bornAtMs, freshMs, staleIfErrorMs }: Lifetime, nowMs: number): boolean {
  return nowMs - bornAtMs < freshMs + staleIfErrorMs
}

/** The time from now until the response is useless, even for revalidation. */
export function usefulMs(stored: Lifetime & { readonly headers: HttpHeaders }, nowMs: number): number {
  const { bornAtMs, freshMs, staleWhileRevalidateMs, staleIfErrorMs, headers } = stored
  const staleMs = Math.max(hasValidator(headers) ? validatedMs : 0, staleWhileRevalidateMs, staleIfErrorMs)
  return Math.max(0, bornAtMs + freshMs + staleMs - nowMs)
}

function controlOf(headers: HttpHeaders): CacheDirectives {
  return parseCacheControl(textOf(headers, 'cache-control'))
}

/** Returns `undefined` if the response does not say how long it is fresh. */
function explicitMs(headers: HttpHeaders, control: CacheDirectives, nowMs: number): number | undefined {
  const seconds = secondsOf(control['s-maxage'] ?? control['max-age'])
  if (seconds !== undefined) return seconds * 1_000
  if (headers.expires === undefined) return undefined
  const expiresMs = parseHttpDate(textOf(headers, 'expires')) ?? 0
  return Math.max(0, expiresMs - (dateMs(headers) ?? nowMs))
}

function initialAgeMs(headers: HttpHeaders, nowMs: number): number {
  const [given = ''] = listOf(headers, 'age')
  const ageMs = /^\d+$/.test(given) ? Number(given) * 1_000 : 0
  return Math.max(ageMs, nowMs - (dateMs(headers) ?? nowMs))
}

function dateMs(headers: HttpHeaders): number | undefined {
  return parseHttpDate(textOf(headers, 'date'))
}
