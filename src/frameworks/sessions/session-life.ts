/** The fields of a cookie that say how long its session lasts, in `express-session` and `@fastify/session`. */
export interface SessionCookie {
  /** Milliseconds. `null`: until the browser is closed, or until `expires` if that is set. */
  readonly originalMaxAge?: number | null
  readonly expires?: Date | string | false | null
  /** `expires` as the request read it from the store. */
  readonly originalExpires?: SessionCookie['expires']
}

/** The range of valid expiry times, in Unix milliseconds. Any time in it will do, so most requests need no write. */
export interface SessionLife {
  readonly fromMs: number
  readonly toMs: number
}

/** A session is stored to last this fraction longer than it must. */
const spareShare = 1 / 8

/** `idleMs` applies if the cookie has no expiry. `lifeMsMax` is the longest time that the store can keep a key. */
export function sessionLife(
  cookie: SessionCookie | undefined,
  nowMs: number,
  { idleMs, lifeMsMax }: { readonly idleMs: number; readonly lifeMsMax: number },
): SessionLife {
  const { expires, originalMaxAge } = cookie ?? {}
  const endMs = endMsOf(expires)
  // A fixed expiry, which requests do not extend.
  if (!Number.isNaN(endMs) && typeof originalMaxAge !== 'number') return { fromMs: endMs, toMs: endMs }
  const wantedMs = Number.isNaN(endMs) ? idleMs : endMs - nowMs
  const leftMs = Math.min(wantedMs, lifeMsMax / (1 + spareShare))
  return { fromMs: nowMs + leftMs, toMs: nowMs + leftMs * (1 + spareShare) }
}

/** The expiry in Unix milliseconds, or `NaN` if there is none. */
export function endMsOf(expires: SessionCookie['expires']): number {
  return typeof expires === 'object' && expires !== null ? expires.getTime() : Date.parse(expires || '')
}

/** `express-session` computes `originalMaxAge` again from the clock at each request, so it drifts a little. */
export function isSameLife(one: SessionCookie, other: SessionCookie): boolean {
  const a = one.originalMaxAge
  const b = other.originalMaxAge
  if (typeof a === 'number' && typeof b === 'number') return Math.abs(a - b) < 500
  return Object.is(endMsOf(one.expires), endMsOf(other.expires))
}

/** The cookie, with its expiry extended by a request at `nowMs`. */
export function renewed(cookie: SessionCookie | undefined, nowMs: number): SessionCookie | undefined {
  if (typeof cookie?.originalMaxAge !== 'number') return cookie
  return { ...cookie, expires: expiresText(nowMs + cookie.originalMaxAge) }
}

export function expiresText(wallMs: number): string {
  return new Date(wallMs).toISOString()
}
