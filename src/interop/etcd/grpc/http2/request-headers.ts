import type { Field } from './hpack.ts'

/** A request's headers by name. For a repeated name, this has the first value. */
export type RequestHeaders = ReadonlyMap<string, string>

const pseudoNames: ReadonlySet<string> = new Set([':method', ':scheme', ':path', ':authority'])
const namesOfHttp1: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
])

// Validates an HTTP/2 request's headers, and returns `undefined` if they are malformed (RFC 9113, sections 8.2 and
// 8.3). The form of `:authority` is not checked, because etcd's Go client 3.4 sends a whole URL there.
export function requestHeadersOf(fields: readonly Field[]): RequestHeaders | undefined {
  const headers = new Map<string, string>()
  let isPastPseudo = false
  for (const field of fields) {
    const { name, value } = field
    const isRepeated = headers.has(name)
    if (pseudoNames.has(name)) {
      if (isPastPseudo || isRepeated || !field.isValid) return undefined
    } else if (isRegular(field)) isPastPseudo = true
    else return undefined
    if (name === 'content-length' && (isRepeated || !/^\d{1,15}$/.test(value))) return undefined
    if (!isRepeated) headers.set(name, value)
  }
  return headers.get(':method') && headers.get(':scheme') && headers.get(':path') ? headers : undefined
}

/** Whether the field may follow the pseudo-headers, or be a trailer. */
export function isRegular({ name, value, isValid }: Field): boolean {
  return isValid && name[0] !== ':' && !namesOfHttp1.has(name) && (name !== 'te' || value === 'trailers')
}
