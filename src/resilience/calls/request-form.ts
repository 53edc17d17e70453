import { invalidArgument } from '../../contracts/errors.ts'
import type { HttpHeaders } from '../../contracts/http.ts'

export interface SentBody {
  readonly bytes: string | Uint8Array
  readonly headers: Readonly<Record<string, string>>
}

/** An object is sent as JSON. */
export function bodyOf(body: unknown): SentBody | undefined {
  if (body === undefined) return undefined
  if (typeof body === 'string' || body instanceof Uint8Array) return { bytes: body, headers: {} }
  return { bytes: JSON.stringify(body), headers: { 'content-type': 'application/json' } }
}

/** By lower-case names, so that a field is there once. */
export function fieldsOf(headers: Readonly<Record<string, string>> = {}): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]))
}

const repeatableMethods: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS', 'PUT', 'DELETE'])

/** Whether a request does no harm when it comes twice. `headers`: by lower-case names. */
export function isRepeatable(method: string, headers: HttpHeaders): boolean {
  return repeatableMethods.has(method) || headers['idempotency-key'] !== undefined
}

/** Throws `invalid-argument` where a parameter of the path is missing. */
export function pathOf(
  template: string,
  params: Readonly<Record<string, string | number>> = {},
  query: object = {},
): string {
  const path = template.replace(/\{([^}]+)\}/g, (_, name: string) => {
    const value = params[name]
    // Servers and proxies would take dots for a way to another path.
    if (value === undefined || /^\.{0,2}$/.test(String(value)))
      throw invalidArgument(`params.${name}`, value, 'given, and neither empty nor . nor ..')
    return encodeURIComponent(value)
  })
  const fields = Object.entries(query).flatMap(([name, value]: [string, unknown]) =>
    [value ?? []].flat().map((each): [string, string] => [name, String(each)]),
  )
  return fields.length === 0 ? path : `${path}?${new URLSearchParams(fields)}`
}
