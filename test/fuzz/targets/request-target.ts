import { isDeepStrictEqual } from 'node:util'
import { admit } from '../../../src/blocks/gateway/adapters/admission.ts'
import { readSimpleRequest } from '../../../src/blocks/gateway/adapters/simple-request.ts'
import { type FuzzTarget, PropertyViolation } from '../fuzz-target.ts'
import { HTTPParser, methods } from './node-http-parser.ts'

const maxHeadBytes = 16 * 1024
const bounds = { maxRequestBodyBytes: 1_000, maxReplayBytes: 1_000 }

interface Reading {
  readonly method: string
  readonly url: string
  readonly fields: readonly string[]
  readonly body: string
}

export const requestSeeds: readonly string[] = [
  'GET /api/items?page=1 HTTP/1.1\r\nHost: shop.example:80\r\nAccept: */*\r\nX-User-Id: u1\r\n\r\n',
  'POST /orders HTTP/1.1\r\nhost: [::1]:80\r\nConnection: Keep-Alive\r\nContent-Length: 5\r\n\r\nhello',
  'HEAD / HTTP/1.1\r\nHost: a\r\nCookie: a=1; b=\xe9\r\nContent-Length: 0\r\n\r\n',
  'DELETE /a HTTP/1.1\r\nHost: a\r\n\r\nGET /b HTTP/1.1\r\nHost: a\r\n\r\n',
  'PUT /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
  'GET / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nUpgrade: websocket\r\nTE: trailers\r\n\r\n',
]

/** Requests of clients. Those that the gateway reads itself, Node's own parser takes for the same single request, with nothing before or after it. */
export function requestTarget(): FuzzTarget {
  return {
    name: 'http-simple-request',
    area: 'http',
    share: 1,
    seeds: requestSeeds.map((text) => Buffer.from(text, 'latin1')),
    maxInputBytes: 2_048,
    run: compareRequest,
  }
}

/** Throws when the parsers disagree. */
export function compareRequest(bytes: Buffer): string {
  const request = readSimpleRequest(bytes, bounds)
  if (request === undefined) return 'left to Node.js'
  const { method, url, rawHeaders: fields, whole } = request
  const ours = { method, url, fields, body: whole?.toString('latin1') ?? '' }
  const theirs = readByNode(bytes)
  if (!isDeepStrictEqual(ours, theirs))
    throw new PropertyViolation(
      'http-simple-request',
      `${JSON.stringify(ours)}, but ${JSON.stringify(theirs)}`,
    )
  const byName = Array.from({ length: fields.length / 2 }, (_, i) => [
    fields[2 * i]?.toLowerCase(),
    fields[2 * i + 1],
  ])
  if (!isDeepStrictEqual({ ...request.headers }, Object.fromEntries(byName)))
    throw new PropertyViolation('http-simple-request', `the fields are ${JSON.stringify(request.headers)}`)
  const verdict = admit({ ...ours, httpVersion: '1.1', headers: request.headers, rawHeaders: fields }, false)
  if (verdict !== undefined)
    throw new PropertyViolation('http-simple-request', `it should be refused with ${verdict.status}`)
  return `accepted ${method} ${ours.body !== ''}`
}

/** `undefined`: not exactly one request after which the connection goes on. */
function readByNode(bytes: Buffer): Reading | undefined {
  const parser = new HTTPParser()
  const on = (name: string, callback: (...values: never[]) => unknown): void => {
    parser[HTTPParser[name] as number] = callback
  }
  const begun: { method: string; url: string; fields: string[]; body: string }[] = []
  let early: string[] = []
  let earlyUrl = ''
  let whole = 0
  let goesOn = true
  on('kOnHeaders', (fields: readonly string[], url: string) => {
    early = [...early, ...fields]
    earlyUrl += url
  })
  on(
    'kOnHeadersComplete',
    (
      _major: number,
      _minor: number,
      fields: readonly string[] | undefined,
      method: number,
      url: string | undefined,
      _status: unknown,
      _message: unknown,
      upgrade: boolean,
      persists: boolean,
    ) => {
      goesOn &&= persists && !upgrade
      const all = [...early, ...(fields ?? [])]
      begun.push({ method: methods[method] as string, url: earlyUrl + (url ?? ''), fields: all, body: '' })
      return 0
    },
  )
  on('kOnBody', (chunk: Buffer) => {
    const [request] = begun
    if (request !== undefined) request.body += chunk.toString('latin1')
  })
  on('kOnMessageComplete', () => {
    whole += 1
  })
  parser.initialize(HTTPParser['REQUEST'] as number, {}, maxHeadBytes, 0)
  const used = parser.execute(bytes)
  parser.close()
  return used === bytes.length && begun.length === 1 && whole === 1 && goesOn ? begun[0] : undefined
}
