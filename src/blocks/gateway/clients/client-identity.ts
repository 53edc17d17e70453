import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { fieldText } from '../header-fields.ts'
import type { StickyClaim } from './sticky-cookie.ts'
import { formatIpAddress, type IpNetworks, normalIpAddress, parseIpAddress } from './ip-address.ts'

export interface ClientIdentityOptions {
  /** Lower-case name of the field that carries the user's id. Default `x-user-id`. */
  readonly userHeader: string
  /** Default `x-device-id`. */
  readonly deviceHeader: string
  /** The peers whose `X-Forwarded-For` is trusted. Default none. */
  readonly trustedProxies: IpNetworks
}

/** The client that a request is attributed to for routing. */
export interface ClientIdentity {
  readonly kind: 'user' | 'device' | 'cookie' | 'address'
  /** The client's id, prefixed with its kind, such as `user:42` or `address:10.0.0.7`. */
  readonly key: string
  /** The key of the sticky session that the client's cookie names. Default: `key`. */
  readonly session?: string
  /** True if a token or `userOf` verified the id. Otherwise the client merely claimed it. */
  readonly isVerified?: boolean
  /** The contents of the client's sticky-session cookie, if it sent a valid one. */
  readonly cookie?: StickyClaim | undefined
  /** The client's IP address, taking only trusted proxies into account, or `''` if unknown. */
  readonly address: string
}

export function sessionKey({ session, key }: ClientIdentity): string {
  return session ?? key
}

/** Longer ids are ignored, since the session table would have to store them. */
export const maxIdentityLength = 256

/** How many hops of `X-Forwarded-For` are considered, starting from the nearest. */
const maxForwardedHops = 32

/** Identifies a client by user id, else device id, else address. This is for routing only, not authentication. */
export function identifyClient(
  request: { readonly headers: HttpHeaders; readonly remoteAddress: string },
  options: ClientIdentityOptions,
): ClientIdentity {
  const address = clientAddress(request, options.trustedProxies)
  const user = idFrom(request.headers[options.userHeader])
  if (user !== undefined) return { kind: 'user', key: `user:${user}`, address }
  const device = idFrom(request.headers[options.deviceHeader])
  if (device !== undefined) return { kind: 'device', key: `device:${device}`, address }
  return { kind: 'address', key: `address:${address}`, address }
}

/**
 * The nearest address that is not a trusted proxy. Each hop of `X-Forwarded-For` was written by the next one, so it
 * is believed only while all later hops, and the peer, are trusted. The rest may be forged.
 */
export function clientAddress(
  request: { readonly headers: HttpHeaders; readonly remoteAddress: string },
  trustedProxies: IpNetworks,
): string {
  if (!trustedProxies.hasText(request.remoteAddress)) return normalIpAddress(request.remoteAddress) ?? ''
  let current = parseIpAddress(request.remoteAddress)
  if (current === undefined) return ''
  for (const hop of hopsFromNearest(fieldText(request.headers, 'x-forwarded-for'))) {
    if (!trustedProxies.has(current)) break
    const claimed = parseIpAddress(hop)
    if (claimed === undefined) break
    current = claimed
  }
  return formatIpAddress(current)
}

/** Strips the client's port, which some proxies add. */
export function withoutPort(hop: string): string {
  return hop.trim().replace(/^([\d.]+|\[[^\]]+\]):\d+$/, '$1')
}

function hopsFromNearest(field = ''): string[] {
  return field.split(',').slice(-maxForwardedHops).map(withoutPort).reverse()
}

function idFrom(field: string | readonly string[] | undefined): string | undefined {
  if (typeof field !== 'string') return undefined
  const id = field.trim()
  return id.length > 0 && id.length <= maxIdentityLength ? id : undefined
}
