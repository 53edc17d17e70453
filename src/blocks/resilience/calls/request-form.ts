// Builds the path, headers and body of an HTTP request to a service.
import { types } from 'node:util'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { valueJson } from '../../../core/contracts/values.ts'

export interface SentBody {
  readonly bytes: string | Uint8Array
  readonly headers: Readonly<Record<string, string>>
}

/** Forms and bytes are sent as `fetch` sends them, other objects as JSON. Rejects with `invalid-argument`. */
export async function bodyOf(body: unknown): Promise<SentBody | undefined> {
  if (body === undefined) return undefined
  if (typeof body === 'string' || body instanceof Uint8Array) return { bytes: body, headers: {} }
  if (Symbol.asyncIterator in Object(body))
    throw invalidArgument('body', 'a stream', 'read into memory first, because a retry must send it again')
  if (!isFormOrBytes(body))
    return {
      bytes: valueJson('body', checkLoss('body', body, true), 'shared'),
      headers: { 'content-type': 'application/json' },
    }
  const encoded = new Response(body as Blob)
  return { bytes: new Uint8Array(await encoded.arrayBuffer()), headers: Object.fromEntries(encoded.headers) }
}

/** Checks the tag, since packages bring their own `FormData`, and using the global one loads all of `fetch`. */
function isFormOrBytes(body: unknown): boolean {
  const tag = String(Object(body)[Symbol.toStringTag])
  return (
    ArrayBuffer.isView(body) || ['ArrayBuffer', 'Blob', 'File', 'FormData', 'URLSearchParams'].includes(tag)
  )
}

/** Like `Object.entries`, but also for `Headers`, `URLSearchParams` and `Map`, which have no own properties. */
function entriesOf<Value>(fields: object): [string, Value][] {
  return Symbol.iterator in fields ? [...(fields as Iterable<[string, Value]>)] : Object.entries(fields)
}

/** Converts headers to an object with lower-case names, so that no header appears twice. */
export function fieldsOf(headers: object = {}): Readonly<Record<string, string>> {
  return Object.fromEntries(entriesOf<string>(headers).map(([name, value]) => [name.toLowerCase(), value]))
}

const repeatableMethods: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS', 'PUT', 'DELETE'])

/** Whether a request is idempotent, and so safe to retry. `headers` must have lower-case names. */
export function isRepeatable(method: string, headers: HttpHeaders): boolean {
  return repeatableMethods.has(method) || headers['idempotency-key'] !== undefined
}

/** Fills in a path template and adds the query. Throws `invalid-argument` for a missing or unprintable value. */
export function pathOf(
  template: string,
  params: Readonly<Record<string, string | number>> = {},
  query: object = {},
): string {
  const path = template.replace(/\{([^}]+)\}/g, (_, name: string) => {
    const text = parameterText(`params.${name}`, params[name] ?? '')
    // Servers and proxies would resolve `.` and `..` to another path.
    if (/^\.{0,2}$/.test(text))
      throw invalidArgument(`params.${name}`, params[name], 'given, and neither empty nor . nor ..')
    return encodeURIComponent(text)
  })
  const fields = entriesOf(query).flatMap(([name, value]) =>
    [value]
      .flat()
      .filter((each) => each !== undefined && each !== null)
      .map((each): [string, string] => [name, parameterText(`query.${name}`, each)]),
  )
  return fields.length === 0 ? path : `${path}${path.includes('?') ? '&' : '?'}${new URLSearchParams(fields)}`
}

function parameterText(field: string, value: unknown): string {
  const text = String(types.isDate(value) ? value.toJSON() : value)
  if (typeof value === 'object' && (text === '[object Object]' || text === 'null'))
    throw invalidArgument(field, value, 'a string, a number, a boolean or a valid date')
  return text
}
