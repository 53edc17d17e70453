// Decides which header fields the gateway forwards, in requests, replies and trailers.
import type { ForwardStep } from '../../../core/contracts/http.ts'

/** The hop-by-hop fields (RFC 9110, 7.6.1, and older RFCs), and `expect`, which the gateway has already answered. */
const hopByHop: ReadonlySet<string> = new Set([
  'connection',
  'expect',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authorization',
  'proxy-connection',
  'te',
  'transfer-encoding',
  'upgrade',
])

/** Alternating names and values, like Node's `rawHeaders`. */
export type FlatHeaders = string[]

/** Fields that replace the received ones, by lower-case name. `undefined` removes a field. */
export type Overrides = Readonly<Record<string, string | undefined>>

// The fields to forward: `raw` without hop-by-hop fields or those named in `Connection`, with `overrides` applied.
// `Trailer` is kept only for a chunked body.
export function passOnHeaders(raw: readonly string[], overrides: Overrides, isChunked = false): FlatHeaders {
  const fields = fieldsToKeep(raw, overrides, isChunked)
  for (const name in overrides) {
    const value = overrides[name]
    if (value !== undefined) fields.push(name, value)
  }
  // This goes last: Node.js treats a Content-Disposition that follows it as UTF-8, and refuses other bytes.
  const length = Object.hasOwn(overrides, 'content-length') ? undefined : fieldOf(raw, 'content-length')
  if (length !== undefined) fields.push('Content-Length', length)
  return fields
}

/** The headers to send to an instance. HTTP/1.1 needs a host, even if the client sent none or a rule removed it. */
export function instanceHeaders(
  { rawHeaders, httpVersion }: { readonly rawHeaders: readonly string[]; readonly httpVersion: string },
  step: ForwardStep,
  isChunked = false,
): FlatHeaders {
  const headers = passOnHeaders(rawHeaders, step.requestHeaders, isChunked)
  headers.push('Via', `${httpVersion} althing`)
  if (fieldOf(headers, 'host') === undefined) headers.push('Host', step.address)
  return headers
}

/** The trailers to forward, as pairs. Drops any that could replace an overridden or sensitive header. */
export function trailersOf(raw: readonly string[], overrides: Overrides): [string, string][] {
  const fields = fieldsToKeep(raw, { ...overrides, ...notInTrailers }, false)
  return Array.from({ length: fields.length / 2 }, (_, i) => [
    fields[2 * i] as string,
    fields[2 * i + 1] as string,
  ])
}

/** The value of the first field of this lower-case name. */
export function fieldOf(raw: readonly string[], lowerName: string): string | undefined {
  for (let i = 0; i + 1 < raw.length; i += 2) if (isNamed(raw[i], lowerName)) return raw[i + 1]
  return undefined
}

/** Compares a name without regard to case. It checks the length first, since it runs for many fields per message. */
export function isNamed(name: string | undefined, lowerName: string): boolean {
  return name?.length === lowerName.length && name.toLowerCase() === lowerName
}

function fieldsToKeep(raw: readonly string[], overrides: Overrides, keepsTrailer: boolean): FlatHeaders {
  const named = connectionTokens(raw)
  const kept: FlatHeaders = []
  for (let i = 0; i + 1 < raw.length; i += 2) {
    const name = raw[i] as string
    const lower = name.toLowerCase()
    if (hopByHop.has(lower) || lower === 'content-length' || isReplaced(lower, overrides)) continue
    if (lower === 'trailer' && !keepsTrailer) continue
    // Keep `Host` even if `Connection` names it, since removing it would allow request smuggling.
    if (!named.has(lower) || lower === 'host') kept.push(name, raw[i + 1] as string)
  }
  return kept
}

/** Whether an override replaces the received field. `Set-Cookie` is added to the received ones instead. */
function isReplaced(lowerName: string, overrides: Overrides): boolean {
  if (!Object.hasOwn(overrides, lowerName)) return false
  return lowerName !== 'set-cookie' || overrides[lowerName] === undefined
}

/** Fields for routing and credentials, which trailers must not carry (RFC 9110, 6.5.1). */
const notInTrailers: Overrides = {
  host: undefined,
  authorization: undefined,
  cookie: undefined,
  'set-cookie': undefined,
}

function connectionTokens(raw: readonly string[]): ReadonlySet<string> {
  let tokens: Set<string> | undefined
  for (let i = 0; i + 1 < raw.length; i += 2) {
    if (!isNamed(raw[i], 'connection')) continue
    for (const token of (raw[i + 1] as string).split(','))
      (tokens ??= new Set()).add(token.trim().toLowerCase())
  }
  return tokens ?? noTokens
}

const noTokens: ReadonlySet<string> = new Set()
