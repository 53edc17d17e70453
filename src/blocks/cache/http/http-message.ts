// Requests and responses as the HTTP cache sees them, independent of any framework.
import type { HttpHeaders } from '../../../core/contracts/http.ts'

export interface HttpRequest {
  readonly method: string
  /** The absolute URL, with protocol and host. */
  readonly url: string
  readonly headers: HttpHeaders
  /** The fingerprint of the connection's client certificate. */
  readonly certificate?: string | undefined
}

/** A response without its body. */
export interface ResponseHead {
  readonly status: number
  readonly headers: HttpHeaders
}

export interface HttpResponse extends ResponseHead {
  readonly body: Uint8Array
}

const hopByHop = [
  'connection',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authentication-info',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]

/** The value of a header as one string, or `''` if it is absent. */
export function textOf(headers: HttpHeaders, name: string): string {
  const value = headers[name]
  return typeof value === 'string' ? value : (value?.join(', ') ?? '')
}

/** The members of a header that is a list, without the space around them. */
export function listOf(headers: HttpHeaders, name: string): readonly string[] {
  return textOf(headers, name)
    .split(',')
    .map((member) => member.trim())
    .filter((member) => member !== '')
}

/** The headers that may be stored: all except those that concern one connection (RFC 9111, 3.1). */
export function endToEnd(headers: HttpHeaders): HttpHeaders {
  const dropped = new Set([...hopByHop, ...listOf(headers, 'connection').map((name) => name.toLowerCase())])
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !dropped.has(name)))
}
