import type { ProxyRequest } from '../../../core/contracts/http.ts'
import { fieldText } from '../header-fields.ts'
import { type IpNetworks, normalIpAddress } from './ip-address.ts'

/** Frameworks believe these too when they trust their proxy. */
const otherProxyFields = [
  'x-real-ip',
  'x-forwarded-port',
  'x-forwarded-prefix',
  'x-forwarded-scheme',
  'x-forwarded-ssl',
]

/**
 * Fields that tell the instance who called. What an untrusted client says about earlier hops is dropped, and it cannot pass off a
 * gateway's own fields.
 */
export function forwardedHeaders(
  request: ProxyRequest,
  trustedProxies: IpNetworks,
): Readonly<Record<string, string | undefined>> {
  const peer = normalIpAddress(request.remoteAddress)
  const isTrusted = trustedProxies.hasText(request.remoteAddress)
  const said = (name: string): string | undefined =>
    isTrusted ? fieldText(request.headers, name) : undefined
  const earlier = said('x-forwarded-for')
  const fields: Record<string, string | undefined> = {
    'x-forwarded-for': earlier && peer ? `${earlier}, ${peer}` : earlier || peer,
    'x-forwarded-proto': said('x-forwarded-proto') ?? schemeOf(request),
    'x-forwarded-host': said('x-forwarded-host') ?? fieldText(request.headers, 'host'),
    forwarded: forwardedAfter(said('forwarded'), peer, schemeOf(request)),
    'x-althing-node': undefined,
    'x-althing-route': undefined,
  }
  if (!isTrusted) for (const name of otherProxyFields) if (name in request.headers) fields[name] = undefined
  return fields
}

function schemeOf(request: ProxyRequest): 'http' | 'https' {
  return request.isSecure === true ? 'https' : 'http'
}

/** RFC 7239: a chain of hops goes on, so that its last element is the last hop. None is begun: instances read the fields above. */
function forwardedAfter(
  earlier: string | undefined,
  peer: string | undefined,
  scheme: string,
): string | undefined {
  if (earlier === undefined || peer === undefined) return undefined
  return `${earlier}, for=${peer.includes(':') ? `"[${peer}]"` : peer};proto=${scheme}`
}
