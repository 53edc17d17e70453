// The HTTP checks that a proxy must make on a request before it forwards it: framing, target, host and hop limit.
import { IncomingMessage } from 'node:http'
import { type AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import type { IncomingRequest } from './client.ts'
import { isNamed } from './headers.ts'

/**
 * A request that Node's server treats as an upgrade only if it opens a WebSocket. Any other upgrade is ignored, and
 * the request is served normally (RFC 9110, 7.8). Java's client and `curl --http2` offer HTTP/2 with each request.
 */
export class ClientRequestMessage extends IncomingMessage {
  // The parser sets this while the base class is being constructed, so it cannot be a `#private` field.
  declare private offersUpgrade: boolean | null

  get upgrade(): boolean {
    return this.offersUpgrade === true && (this.method === 'CONNECT' || opensWebSocket(this))
  }

  set upgrade(offered: boolean | null) {
    this.offersUpgrade = offered
  }
}

/** Whether a request is a WebSocket handshake (RFC 6455, 4.1). */
function opensWebSocket({ method, httpVersion, headers }: IncomingMessage): boolean {
  const { upgrade = '', 'content-length': length = '0', 'transfer-encoding': coding } = headers
  const protocols = upgrade.split(',').map((name) => name.trim().toLowerCase())
  const isPlainGet = method === 'GET' && httpVersion === '1.1' && length === '0' && coding === undefined
  return isPlainGet && protocols.includes('websocket')
}

/** A reply that the gateway gives without asking an instance. */
export interface Verdict {
  readonly status: number
  /** Without an error, the reply has no body. */
  readonly error?: AlthingError
  readonly headers?: Readonly<Record<string, string>>
}

/**
 * Validates a request, and returns the reply if it must not be forwarded. Also normalises it in place: an absolute
 * target becomes a path, and its host becomes the `Host` header.
 */
export function admit(request: MutableRequest, isSecure: boolean): Verdict | undefined {
  return (
    refusedFraming(request) ?? refusedTarget(request, isSecure) ?? refusedHost(request) ?? lastHop(request)
  )
}

interface MutableRequest extends Pick<IncomingRequest, 'method' | 'httpVersion' | 'headers'> {
  url?: string
  readonly rawHeaders: string[]
}

/** Refuses any transfer coding but `chunked` (RFC 9112, 6.1). Node's parser has already refused ambiguous framing. */
function refusedFraming({ headers, httpVersion }: MutableRequest): Verdict | undefined {
  const coding = headers['transfer-encoding']
  if (coding === undefined) return undefined
  const error = invalidArgument('transfer-encoding', coding, "exactly 'chunked', and used only with HTTP/1.1")
  if (httpVersion !== '1.1') return { status: 400, error }
  return coding.toLowerCase() === 'chunked' ? undefined : { status: 501, error }
}

/** Accepts a path, `*` for OPTIONS, or an absolute URL, which it converts to a path and a host (RFC 9112, 3.2). */
function refusedTarget(request: MutableRequest, isSecure: boolean): Verdict | undefined {
  const target = request.url ?? ''
  if (/^\/[\x21-\xff]*$/.test(target) || (target === '*' && request.method === 'OPTIONS')) return undefined
  const scheme = isSecure ? 'https' : 'http'
  const absolute = /^(https?):\/\/([^/?#@]+)([/?][\x21-\xff]*)?$/i.exec(target)
  if (absolute?.[1]?.toLowerCase() !== scheme) {
    const allowed = `a path that starts with / and has no blanks, or ${scheme}://HOST/PATH`
    return { status: 400, error: invalidArgument('request target', target, allowed) }
  }
  const [, , host = '', rest] = absolute
  // The request goes to an instance of the service, whichever host it names.
  if (rest === undefined) request.url = request.method === 'OPTIONS' ? '*' : '/'
  else request.url = rest.startsWith('/') ? rest : `/${rest}`
  setField(request, 'host', host)
  return undefined
}

/** Matches a host name or IP address with an optional port (RFC 3986, 3.2.2). */
export const hostPattern = /^(\[[\da-f:.]+\]|[\w.~%!$&'()*+,;=-]*)(:\d*)?$/i

/** Requires exactly one valid `Host`, which only HTTP/1.1 may not omit (RFC 9112, 3.2). */
function refusedHost({ rawHeaders, httpVersion }: MutableRequest): Verdict | undefined {
  const hosts: string[] = []
  for (let i = 0; i < rawHeaders.length; i += 2)
    if (isNamed(rawHeaders[i], 'host')) hosts.push(rawHeaders[i + 1] as string)
  const [host] = hosts
  const isValid = host === undefined ? httpVersion !== '1.1' : hosts.length === 1 && hostPattern.test(host)
  if (isValid) return undefined
  return { status: 400, error: invalidArgument('host', hosts.join(', '), 'one HOST or HOST:PORT') }
}

/** Answers an OPTIONS or TRACE request whose `Max-Forwards` is 0, and otherwise decrements it (RFC 9110, 7.6.2). */
function lastHop(request: MutableRequest): Verdict | undefined {
  const { method } = request
  if (method !== 'OPTIONS' && method !== 'TRACE') return undefined
  const hops = request.headers['max-forwards']
  if (typeof hops !== 'string' || !/^\d{1,9}$/.test(hops)) return undefined
  if (Number(hops) > 0) {
    setField(request, 'max-forwards', String(Number(hops) - 1))
    return undefined
  }
  if (method === 'OPTIONS') return { status: 200 }
  const error = invalidArgument(
    'method',
    'TRACE',
    'a method other than TRACE, which the gateway does not support',
  )
  return { status: 405, error, headers: { allow: 'GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS' } }
}

export function setField(request: MutableRequest, lowerName: string, value: string): void {
  const { rawHeaders, headers } = request
  const at = rawHeaders.findIndex((_, i) => i % 2 === 0 && isNamed(rawHeaders[i], lowerName))
  if (at < 0) rawHeaders.push(lowerName, value)
  else rawHeaders[at + 1] = value
  headers[lowerName] = value
}
