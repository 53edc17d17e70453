import { type AlthingError, refusal } from '../../../core/contracts/errors.ts'

const loopbackHost = /^(127(\.\d{1,3}){3}|localhost|\[::1\])(:\d{1,5})?$/i

/**
 * Throws `permission-denied` for a request from another site's page. A browser sends the page's `Origin` with each
 * write, and other clients send none. `Host` must be a loopback address, which defeats DNS rebinding. With `isProtected`,
 * callers sign in, so rebinding gains nothing and any host is allowed.
 */
export function assertOwnPage(request: Request, changesState: boolean, isProtected: boolean): void {
  const host = request.headers.get('host') ?? new URL(request.url).host
  const isLocal = loopbackHost.test(host)
  if (!isLocal && !isProtected) throw refused(`the Host ${host} is not a loopback address`)
  if (!changesState) return
  const origin = request.headers.get('origin')
  if (origin !== null && !(isLocal ? isLoopbackOrigin(origin) : isOriginOf(origin, host)))
    throw refused(`cross-origin writes from ${origin} are not allowed`)
  if (request.headers.get('sec-fetch-site') === 'cross-site')
    throw refused('cross-site writes are not allowed')
}

/**
 * Refuses any request from a page of another origin, including reads, which an application's CORS may expose. Links
 * may be followed. `Sec-Fetch-Site` decides if present, because a proxy may have rewritten `Host`.
 */
export function assertSameOrigin({ headers }: Request, changesState: boolean): void {
  if (!changesState && headers.get('sec-fetch-mode') === 'navigate') return
  const site = headers.get('sec-fetch-site')
  const origin = headers.get('origin')
  if (site !== null && site !== 'same-origin' && site !== 'none')
    throw refused('cross-origin requests are not allowed')
  if (site === null && origin !== null && !isOriginOf(origin, headers.get('host') ?? ''))
    throw refused(
      `cross-origin requests from ${origin} are not allowed; a proxy must preserve the Host header`,
    )
}

function isLoopbackOrigin(origin: string): boolean {
  return loopbackHost.test(hostIn(origin) ?? '')
}

function isOriginOf(origin: string, host: string): boolean {
  return hostIn(origin)?.toLowerCase() === host.toLowerCase()
}

function hostIn(origin: string): string | undefined {
  return /^https?:\/\/(.+)$/.exec(origin)?.[1]
}

function refused(message: string): AlthingError {
  return refusal('permission-denied', message)
}
