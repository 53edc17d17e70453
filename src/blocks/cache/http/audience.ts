// Decides who may get a response from the HTTP cache. A response to a request with credentials is assumed to be for
// that user alone, unless it says otherwise.
import type { TLSSocket } from 'node:tls'
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { parseCacheControl } from './cache-directives.ts'
import { type HttpRequest, listOf, textOf } from './http-message.ts'

/** Headers that name a user or a tenant. A wrong guess only costs a miss. */
const credentialName =
  /^(?:cookie|authorization)$|api-?key|(?:^|-)(?:auth|token|jwt|session|user|userid|username|tenant)(?:-|$)/

export function isCredential(name: string): boolean {
  return name !== 'user-agent' && name !== 'sec-fetch-user' && credentialName.test(name)
}

export function credentialsOf({ headers }: HttpRequest): readonly string[] {
  return Object.keys(headers).filter((name) => headers[name] !== undefined && isCredential(name))
}

/** Headers in which a proxy that ends TLS passes the client's certificate on. */
const certificateName = /client-?cert|ssl-client|ssl-cert/

export function fingerprintOf(socket: unknown): string | undefined {
  return (socket as Partial<TLSSocket> | undefined)?.getPeerCertificate?.()?.fingerprint256
}

/** The client certificates, or ''. They are not credentials, since a proxy or mesh presents one for all visitors. */
export function certificatesOf({ certificate = '', headers }: HttpRequest): string {
  const passedOn = Object.keys(headers).filter((name) => certificateName.test(name))
  return certificate + passedOn.map((name) => textOf(headers, name)).join()
}

/** Whether the response says that all users may get it. */
export function isPublic(headers: HttpHeaders): boolean {
  const control = parseCacheControl(textOf(headers, 'cache-control'))
  return control.public !== undefined || control['s-maxage'] !== undefined
}

/** Whether the cache may store a response for this request, or answer the request with it. */
export function isShareable(request: HttpRequest, headers: HttpHeaders): boolean {
  if (headers['set-cookie'] !== undefined) return false
  const credentials = credentialsOf(request)
  if (credentials.length === 0 || isPublic(headers)) return true
  const varied = listOf(headers, 'vary').map((name) => name.toLowerCase())
  // RFC 9111, 3.5 does not accept `Vary` instead of `public` for `Authorization`.
  return credentials.every((name) => name !== 'authorization' && varied.includes(name))
}
