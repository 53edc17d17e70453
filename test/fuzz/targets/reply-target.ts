import { isDeepStrictEqual } from 'node:util'
import {
  ReplyError,
  type ReplyHead,
  ReplyParser,
} from '../../../src/blocks/gateway/adapters/http-reply-parser.ts'
import { type FuzzTarget, normalized, PropertyViolation } from '../fuzz-target.ts'
import { HTTPParser } from './node-http-parser.ts'

const maxHeadBytes = 16 * 1024

/** One reply as a parser has read it. */
interface Reading {
  readonly status: number
  readonly message: string
  readonly fields: readonly string[]
  readonly body: string
  readonly trailers: readonly string[]
  readonly isWhole: boolean
  readonly persists: boolean
}

export const replySeeds: readonly string[] = [
  'HTTP/1.1 200 OK\r\nContent-Length: 5\r\nETag: "a"\r\n\r\nhello',
  'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X\r\n\r\n5;a=b\r\nhello\r\n0\r\nX: 1\r\n\r\n',
  'HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n',
  'HTTP/1.0 404 Not Found\r\nConnection: keep-alive\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\n\r\nuntil the end',
  'HTTP/1.1 304 \r\nContent-Length: 5000\r\nKeep-Alive: timeout=5\r\n\r\n',
  'HTTP/1.1 200\r\ncontent-length:0 \r\nX:\t\xe9 \r\n\r\n',
]

/** Replies of instances. What our parser accepts, Node's own accepts too, and reads the same: else one could end where the other goes on. */
export function replyTarget(): FuzzTarget {
  return {
    name: 'http-reply',
    area: 'http',
    share: 1,
    // The first byte chooses the method, and how the bytes are cut.
    seeds: replySeeds.flatMap((text) => ['\0', '\x07'].map((first) => Buffer.from(first + text, 'latin1'))),
    maxInputBytes: 2_048,
    run: (input) => compareReadings(input.subarray(1), input[0] ?? 0),
  }
}

/** Throws when the parsers disagree. `variant`: odd ones ask by HEAD; the rest of it is the length of the parts that the bytes come in. */
export function compareReadings(input: Buffer, variant: number): string {
  // Node's parser refuses a length that a tab follows, as RFC 9110 allows (5.5).
  const bytes = Buffer.from(input.map((byte) => (byte === 0x09 ? 0x20 : byte)))
  const method = variant % 2 === 1 ? 'HEAD' : 'GET'
  const ours = readByOurs(bytes, method, variant >> 1)
  if (ours instanceof ReplyError) return normalized(`${ours.code} ${ours.message}`)
  if (ours === undefined) return 'not whole'
  const theirs = readByNode(bytes, method)
  // Node's parser refuses a line of which ours has not seen the end yet.
  if (theirs === undefined && !ours.isWhole) return 'not whole'
  if (!isDeepStrictEqual(ours, theirs))
    throw new PropertyViolation('http-reply', `${JSON.stringify(ours)}, but ${JSON.stringify(theirs)}`)
  return `accepted ${Math.floor(ours.status / 100)} ${ours.body === ''} ${ours.trailers.length}`
}

function readByOurs(bytes: Buffer, method: string, partBytes: number): Reading | ReplyError | undefined {
  const parser = new ReplyParser(maxHeadBytes)
  let head: ReplyHead | undefined
  let body = ''
  let trailers: readonly string[] = []
  parser.begin(method, {
    informed: () => {},
    switched: () => {},
    replied: (reply) => {
      head = reply
    },
    body: (chunk) => {
      body += chunk.toString('latin1')
    },
    completed: (fields) => {
      trailers = fields
    },
  })
  try {
    const step = partBytes === 0 ? Math.max(1, bytes.length) : partBytes
    for (let at = 0; at < bytes.length && !parser.isOver; at += step)
      parser.read(bytes.subarray(at, at + step))
  } catch (error) {
    if (error instanceof ReplyError) return error
    throw error
  }
  if (head === undefined) return undefined
  const { statusCode: status, statusMessage: message, rawHeaders: fields } = head
  const isWhole = parser.isOver
  const persists = isWhole && method !== 'HEAD'
  return { status, message, fields, body, trailers, isWhole, persists: persists && parser.persists }
}

/** By the parser behind `node:http`, with the same rules as its client. */
function readByNode(bytes: Buffer, method: string): Reading | undefined {
  const parser = new HTTPParser()
  const on = (name: string, callback: (...values: never[]) => unknown): void => {
    parser[HTTPParser[name] as number] = callback
  }
  let reading: Reading | undefined
  let isOver = false
  let early: readonly string[] = []
  on('kOnHeaders', (fields: readonly string[]) => {
    early = [...early, ...fields]
  })
  on(
    'kOnHeadersComplete',
    (
      _major: number,
      _minor: number,
      fields: readonly string[] | undefined,
      _method: unknown,
      _url: unknown,
      status: number,
      message: string,
      _upgrade: boolean,
      persists: boolean,
    ) => {
      const all = [...early, ...(fields ?? [])]
      early = []
      if (isOver || status < 200) return 0
      reading = { status, message, fields: all, body: '', trailers: [], isWhole: false, persists }
      return method === 'HEAD' ? 1 : 0
    },
  )
  on('kOnBody', (chunk: Buffer) => {
    if (reading !== undefined && !isOver)
      reading = { ...reading, body: reading.body + chunk.toString('latin1') }
  })
  on('kOnMessageComplete', () => {
    if (reading !== undefined && !isOver) {
      reading = { ...reading, trailers: early, isWhole: true }
      isOver = true
    }
    early = []
  })
  parser.initialize(HTTPParser['RESPONSE'] as number, {}, maxHeadBytes, 0)
  const result = parser.execute(bytes)
  parser.close()
  if (reading === undefined || (result instanceof Error && !isOver)) return undefined
  // Node's parser decides before it learns that a reply to HEAD has no body.
  return { ...reading, persists: reading.isWhole && method !== 'HEAD' && reading.persists }
}
