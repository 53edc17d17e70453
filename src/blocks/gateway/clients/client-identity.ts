import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { fieldText } from '../header-fields.ts'
import type { StickyClaim } from './sticky-cookie.ts'
import { formatIpAddress, type IpNetworks, normalIpAddress, parseIpAddress } from './ip-address.ts'

export interface ClientIdentityOptions {
  /** Lower-case name of the field that carries the user's id. Default `x-user-id`. */
  readonly userHeader: string
  /** Default `x-device-id`. */
  readonly deviceHeader: string
  /** Peers whose `X-Forwarded-For` is believed. Default none. */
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

/** Longer ids are not taken: they would be kept in the table of sessions. */
export const maxIdentityLength = 256

/** Hops of `X-Forwarded-For` that are looked at, from the nearest one. */
const maxForwardedHops = 32

/**
 * User id, else device id, else address. It decides where a request goes and nothing else: it is the client's claim and no
 * authentication.
 */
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
 * The nearest address that no trusted proxy vouches for being one of them. Each hop of `X-Forwarded-For` was written by the
 * one after it, so it is believed only while all later ones, the peer included, are trusted; the rest may be invented.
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

/** Some proxies add the client's port. */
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
