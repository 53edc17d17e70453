import { isDeepStrictEqual } from 'node:util'
import type { HttpBindings } from '@hono/node-server'
import type { Context } from 'hono'
import { errorText } from '../../core/base/error-text.ts'
import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import { checkedDocument } from '../../core/block/checked-document.ts'
import { kindOf, typedText } from '../../server/typed-text.ts'
import { streamedBody } from './request-body.ts'
import {
  type BodySpec,
  type Fields,
  type Route,
  type RouteInput,
  takesStream,
} from '../../server/http/route.ts'

/** Reads and validates a request's path, query and body. Rejects with `invalid-argument` or `too-large`. */
export async function readInput(
  route: Route,
  context: Context,
): Promise<RouteInput<Fields, Fields, unknown>> {
  const url = new URL(context.req.url)
  const params = parseTexts('path', route.params, pathParams(route.path, url.pathname))
  const query = parseTexts('query', route.query, queryFields(url.searchParams, route.query))
  const body = takesStream(route) ? bodyStream(context) : route.body && (await readBody(route.body, context))
  if (route.method !== 'get' && route.isRead !== true) refuseIgnoredQuery(route, url.searchParams, body)
  const input = { params, query, body, signal: context.req.raw.signal, context }
  return input as RouteInput<Fields, Fields, unknown>
}

/** Refuses a write whose query has a filter or `dryRun` that the route would silently ignore. */
function refuseIgnoredQuery(route: Route, search: URLSearchParams, body: unknown): void {
  const { query, body: spec } = route
  const bodySchema = spec !== undefined && 'json' in spec ? (spec.json as Partial<Fields>) : undefined
  const fields = bodySchema?.shape ?? {}
  for (const [name, text] of search) {
    if (query?.shape[name] !== undefined) continue
    const schema = Object.hasOwn(fields, name) ? fields[name] : undefined
    if (schema !== undefined) {
      const inQuery = schema.safeParse(typedText(schema, text)).data
      const inBody: unknown = Reflect.get(body as object, name)
      if (!isDeepStrictEqual(inQuery, inBody ?? false))
        throw refused(name, `${name} is in the query, but belongs in the JSON body`)
    } else if (name === 'dryRun' && text !== 'false' && text !== '0')
      throw refused(name, 'dryRun is given, but this route has no dry run')
  }
}

/** Streams the body from Node's request, or from the web request if the console is mounted in an application. */
function bodyStream(context: Context): AsyncIterable<Uint8Array> {
  const { incoming } = context.env as Partial<HttpBindings>
  return incoming === undefined ? (context.req.raw.body ?? new Blob([]).stream()) : streamedBody(incoming)
}

/** Extracts the parameters of a path. It decodes strictly, and refuses invalid UTF-8. */
export function pathParams(pattern: string, pathname: string): Record<string, string> {
  const names = pattern.split('/')
  const parts = pathname.split('/')
  const params: Record<string, string> = {}
  names.forEach((name, i) => {
    if (!name.startsWith('{')) return
    const raw = i === names.length - 1 ? parts.slice(i).join('/') : (parts[i] ?? '')
    params[name.slice(1, -1)] = decode(raw)
  })
  return params
}

function decode(raw: string): string {
  try {
    return decodeURIComponent(raw)
  } catch {
    throw refused('path', `${raw} is not URL-encoded UTF-8`)
  }
}

/** Collects the query's fields. Only a list may repeat its name, as in `tags=a&tags=b`. */
function queryFields(search: URLSearchParams, query: Fields | undefined): Record<string, string | string[]> {
  const fields: Record<string, string | string[]> = {}
  for (const [name, value] of search) {
    const schema = query && Object.hasOwn(query.shape, name) ? query.shape[name] : undefined
    const isList = schema !== undefined && kindOf(schema) === 'array'
    if (!isList && Object.hasOwn(fields, name)) throw refused(name, `${name} is given twice`)
    fields[name] = isList ? search.getAll(name) : value
  }
  return fields
}

async function readBody(spec: BodySpec, context: Context): Promise<unknown> {
  const bytes = await readBytes(context, spec.bytesMax)
  if (!('json' in spec)) return bytes
  let value: unknown
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  } catch (cause) {
    throw refused('body', `the body is not JSON: ${errorText(cause)}`)
  }
  return checkedDocument('body', spec.json, value)
}

/** Reads the body, and stops as soon as it exceeds `maxBytes`. */
async function readBytes(context: Context, maxBytes: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  let length = 0
  const announced = context.req.header('content-length')
  if (Number(announced ?? 0) > maxBytes) throw tooLarge(maxBytes)
  // A web stream is costly to create and to collect. Without a length, the access check has already opened it.
  const body = announced === undefined ? context.req.raw.body : bodyStream(context)
  if (body === null) return new Uint8Array()
  for await (const chunk of body) {
    length += chunk.byteLength
    if (length > maxBytes) throw tooLarge(maxBytes)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

/** Converts and validates the fields of a path or a query. */
function parseTexts(
  where: string,
  fields: Fields | undefined,
  texts: Readonly<Record<string, string | string[]>>,
): unknown {
  if (fields === undefined) return {}
  const typed = Object.entries(texts).map(([name, text]) => {
    const schema = fields.shape[name]
    return [name, schema === undefined || typeof text !== 'string' ? text : typedText(schema, text)]
  })
  return checkedDocument(where, fields, Object.fromEntries(typed))
}

function refused(field: string, message: string): AlthingError {
  return refusal('invalid-argument', message, { field })
}

function tooLarge(maxBytes: number): AlthingError {
  return refusal('too-large', `the body is over ${maxBytes} bytes`, { bytesMax: maxBytes })
}
