import type { ProxyRequest } from '../../../core/contracts/http.ts'
import { fieldText } from '../header-fields.ts'
import { type IpNetworks, normalIpAddress } from './ip-address.ts'

/** Frameworks that trust their proxy believe these fields too, so an untrusted client must not set them. */
const otherProxyFields = [
  'x-real-ip',
  'x-forwarded-port',
  'x-forwarded-prefix',
  'x-forwarded-scheme',
  'x-forwarded-ssl',
]

/**
 * The headers that tell the instance who called. Drops an untrusted client's claims about earlier hops, and any
 * client's copies of the gateway's own headers.
 */
export function forwardedHeaders(
  request: ProxyRequest,
  trustedProxies: IpNetworks,
): Readonly<Record<string, string | undefined>> {
  const peer = normalIpAddress(request.remoteAddress)
  const isTrusted = trustedProxies.hasText(request.remoteAddress)
  const trustedField = (name: string): string | undefined =>
    isTrusted ? fieldText(request.headers, name) : undefined
  const earlier = trustedField('x-forwarded-for')
  const fields: Record<string, string | undefined> = {
    'x-forwarded-for': earlier && peer ? `${earlier}, ${peer}` : earlier || peer,
    'x-forwarded-proto': trustedField('x-forwarded-proto') ?? schemeOf(request),
    'x-forwarded-host': trustedField('x-forwarded-host') ?? fieldText(request.headers, 'host'),
    forwarded: forwardedAfter(trustedField('forwarded'), peer, schemeOf(request)),
    'x-althing-node': undefined,
    'x-althing-route': undefined,
  }
  if (!isTrusted) for (const name of otherProxyFields) if (name in request.headers) fields[name] = undefined
  return fields
}

function schemeOf(request: ProxyRequest): 'http' | 'https' {
  return request.isSecure === true ? 'https' : 'http'
}

/** Appends this hop to a trusted `Forwarded` chain (RFC 7239). Starts none, as instances read `X-Forwarded-*`. */
function forwardedAfter(
  earlier: string | undefined,
  peer: string | undefined,
  scheme: string,
): string | undefined {
  if (earlier === undefined || peer === undefined) return undefined
  return `${earlier}, for=${peer.includes(':') ? `"[${peer}]"` : peer};proto=${scheme}`
}
