import type { ClientHttp2Session, IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2'

/** What HTTP/2 makes of a request that is written down as text of HTTP/1.1. */
export interface Http2Case {
  readonly headers: OutgoingHttpHeaders
  readonly body: string
  readonly trailers: OutgoingHttpHeaders
}

export interface Http2Answer {
  /** Absent: the stream was closed without a reply. */
  readonly status?: number
  /** Of the replies before the reply. */
  readonly early: readonly number[]
  readonly fields: IncomingHttpHeaders
  readonly trailers: IncomingHttpHeaders
  readonly body: string
}

const onlyInHttp1 =
  /^(upgrade|http2-settings|keep-alive|proxy-connection|te|transfer-encoding: (?!chunked$)|connection: (?!close$))/im

const notAField = /^[^:]*\s/m
const oneChunk = /^(?:(?:5|20000)(?:;[^\r\n]*)?\r\n([^]*?)\r\n)?0+\r\n([^]*)\r\n$/

/** `undefined` where the case does not exist in HTTP/2. */
export function http2Case(text: string): Http2Case | undefined {
  const [, method = '', path = '', lines = '', rest = ''] =
    /^([A-Z]+) ([/*]\S*) HTTP\/1\.1\r\n([^]*?)\r\n\r\n([^]*)$/.exec(text) ?? []
  const plainLines = lines.replaceAll('\r\n', '\n')
  if (method === '' || onlyInHttp1.test(plainLines) || notAField.test(plainLines)) return undefined
  const fields = fieldsOf(lines)
  const { host, connection: _, 'transfer-encoding': coding, ...others } = fields
  const content = coding === undefined ? [rest, rest] : oneChunk.exec(rest)
  const isTwice = [host, coding, others['content-length']].some(Array.isArray)
  if (content === null || isTwice || (coding !== undefined && 'content-length' in others)) return undefined
  const [, body = '', after = ''] = content
  const headers = { ...others, ':method': method, ':path': path, ':authority': host }
  return { headers, body, trailers: fieldsOf(after) }
}

function fieldsOf(lines: string): Record<string, string | string[]> {
  const fields: Record<string, string | string[]> = {}
  for (const line of lines.split('\r\n').filter((each) => each !== '')) {
    const colon = line.indexOf(':')
    const name = line.slice(0, colon).toLowerCase()
    const value = line.slice(colon + 1).trim()
    const earlier = fields[name]
    fields[name] = earlier === undefined ? value : [earlier, value].flat()
  }
  return fields
}

export function answerTo(
  session: ClientHttp2Session,
  { headers, body, trailers }: Http2Case,
): Promise<Http2Answer> {
  return new Promise((resolve, reject) => {
    session.once('error', reject)
    const stream = session.request(headers, { waitForTrailers: true, endStream: false })
    const answer = { early: [] as number[], fields: {}, trailers: {}, body: '' }
    stream
      .setEncoding('latin1')
      .on('wantTrailers', () => stream.sendTrailers(trailers))
      .on('headers', (early) => answer.early.push(early[':status'] as number))
      .on('response', ({ ':status': status, ...fields }) => Object.assign(answer, { status, fields }))
      .on('trailers', (fields) => Object.assign(answer, { trailers: fields }))
      .on('data', (chunk: string) => {
        answer.body += chunk
      })
      .on('error', () => {})
      .on('close', () => resolve(answer))
      .end(body, 'latin1')
  })
}
