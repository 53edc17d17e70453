import type { ForwardStep } from '../../../core/contracts/http.ts'

/** Fields of one connection only (RFC 9110, 7.6.1, and its forerunners). `expect` has been answered by this side already. */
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

/** Names and values in turn, as `http` takes and gives them. */
export type FlatHeaders = string[]

/** By lower-case name: set instead of the fields that came; `undefined` removes. */
export type Overrides = Readonly<Record<string, string | undefined>>

/**
 * `raw` without the fields of the connection, those that its `Connection` field names, and those that `overrides` has, followed by the overrides that
 * are not `undefined`. `Trailer` goes on only where trailers can: with a chunked body.
 */
export function passOnHeaders(raw: readonly string[], overrides: Overrides, isChunked = false): FlatHeaders {
  const fields = fieldsToKeep(raw, overrides, isChunked)
  for (const name in overrides) {
    const value = overrides[name]
    if (value !== undefined) fields.push(name, value)
  }
  // Last: Node.js takes a Content-Disposition after it for UTF-8, and refuses other bytes.
  const length = Object.hasOwn(overrides, 'content-length') ? undefined : fieldOf(raw, 'content-length')
  if (length !== undefined) fields.push('Content-Length', length)
  return fields
}

/** The fields of a request for its instance. HTTP/1.1 needs a host, even if the client named none or a rule removed it. */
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

/** The fields after a body, in pairs. None replaces what stands before it. */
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

/** Looked at for many fields of each message: most differ by their length. */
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
    // Who names the host in Connection wants to smuggle.
    if (!named.has(lower) || lower === 'host') kept.push(name, raw[i + 1] as string)
  }
  return kept
}

/** Cookies are added to those that came. */
function isReplaced(lowerName: string, overrides: Overrides): boolean {
  if (!Object.hasOwn(overrides, lowerName)) return false
  return lowerName !== 'set-cookie' || overrides[lowerName] === undefined
}

/** Framing, routing and credentials (RFC 9110, 6.5.1). */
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
