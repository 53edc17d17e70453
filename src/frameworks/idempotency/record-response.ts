import type { OutgoingHttpHeader, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { microtask } from '../../core/base/microtask.ts'
import type { HttpResponse } from '../../blocks/cache/http/http-message.ts'
import {
  bytesOf,
  ownHeaders,
  replaceResponse,
  setHead,
  setLength,
} from '../../blocks/cache/http/response-capture.ts'
import { onEarlyReply } from '../early-reply.ts'
import { detach } from '../node-middleware.ts'
import { bodyFields, type WebReply } from '../visit.ts'
import { maxBodyBytes } from './idempotent-requests.ts'

type Writers = Pick<ServerResponse, 'writeHead' | 'write' | 'end'>

/**
 * Records what a handler writes to a Node.js response, by replacing its methods. It goes on if the client has left or
 * has got a 504. The response ends only once `stored` resolves, so a client that retries finds it stored.
 */
export function recordResponse(
  response: ServerResponse,
  earlierHeaders: OutgoingHttpHeaders,
  stored: Promise<void>,
): Promise<HttpResponse> {
  // The methods that really write to the client. After an early reply, they discard everything.
  let clientWriters = writersOf(response)
  onEarlyReply(response, (reply) => {
    // Fastify keeps earlier headers, such as for CORS, apart from the response.
    const earlier = Object.entries(earlierHeaders).filter(([name]) => !response.hasHeader(name))
    for (const [name, value] of earlier) if (value !== undefined) response.setHeader(name, value)
    clientWriters = sendEarlyReply(response, clientWriters, reply)
  })
  const recorded = Promise.withResolvers<HttpResponse>()
  const chunks: Uint8Array[] = []
  let length = 0
  let headers: HttpResponse['headers'] = {}
  const copy = ([chunk, encoding]: readonly unknown[]): void => {
    if (typeof chunk !== 'string' && !(chunk instanceof Uint8Array)) return
    const bytes = bytesOf(chunk, encoding)
    if (length <= maxBodyBytes) chunks.push(Buffer.from(bytes))
    length += bytes.length
  }
  response.writeHead = (status: number, ...rest: unknown[]) => {
    setHead(response, status, rest)
    headers = ownHeaders(response.getHeaders(), earlierHeaders)
    return clientWriters.writeHead.call(response, status)
  }
  response.write = (...given: unknown[]) => {
    copy(given)
    if (!response.headersSent) response.writeHead(response.statusCode)
    // A closed connection never drains, and a piped answer would wait for that.
    return Reflect.apply(clientWriters.write, response, given) || response.destroyed
  }
  response.end = (...given: unknown[]) => {
    copy(given)
    if (!response.headersSent) {
      setLength(response, length)
      response.writeHead(response.statusCode)
    }
    recorded.resolve({ status: response.statusCode, headers, body: Buffer.concat(chunks) })
    // Frameworks look at this to know that the handler has answered.
    Object.defineProperty(response, 'writableEnded', { value: true, configurable: true })
    stored
      .then(() => Reflect.apply(clientWriters.end, response, given))
      .catch((error: Error) => response.destroy(error))
    return response
  }
  return recorded.promise
}

function writersOf({ writeHead, write, end }: Writers): Writers {
  return { writeHead, write, end }
}

/** Sends an early `reply` to the client, while the handler's response still looks unsent. Returns no-op writers. */
function sendEarlyReply(response: ServerResponse, clientWriters: Writers, reply: WebReply): Writers {
  const { statusCode } = response
  const recorder = writersOf(response)
  const fields = fieldMethods(response, response.getHeaders())
  const emit = response.emit.bind(response)
  const mark = (name: 'headersSent' | 'writableEnded', value: boolean) =>
    Object.defineProperty(response, name, { value, configurable: true })
  const discard = (...given: unknown[]): ServerResponse => {
    const callback = given.at(-1)
    if (typeof callback === 'function') microtask(callback as () => void)
    return response
  }
  for (const name of bodyFields) response.removeHeader(name)
  replaceResponse(Object.assign(response, clientWriters), reply)
  detach(response)
  mark('writableEnded', false)
  Object.assign(response, recorder, fields, { statusCode })
  // Logs and traces see the status that the client got.
  response.emit = (event: string, ...given: unknown[]) => {
    if (event !== 'finish' && event !== 'close') return emit(event, ...given)
    const own = response.statusCode
    response.statusCode = reply.status
    try {
      return emit(event, ...given)
    } finally {
      response.statusCode = own
    }
  }
  return {
    writeHead: () => mark('headersSent', true),
    write: (...given: unknown[]) => Boolean(discard(...given)),
    end: discard,
  }
}

/** The header methods of a response, working on a copy of its headers. */
function fieldMethods(response: ServerResponse, initial: OutgoingHttpHeaders) {
  const fields = new Map(Object.entries(initial))
  const getHeader = (name: string) => fields.get(name.toLowerCase())
  const setHeader = (name: string, value: OutgoingHttpHeader): ServerResponse => {
    fields.set(name.toLowerCase(), value)
    return response
  }
  return {
    getHeader,
    setHeader,
    getHeaders: () => Object.fromEntries(fields),
    getHeaderNames: () => [...fields.keys()],
    hasHeader: (name: string) => fields.has(name.toLowerCase()),
    removeHeader: (name: string) => fields.delete(name.toLowerCase()),
    appendHeader: (name: string, value: string | string[]) =>
      setHeader(name, [getHeader(name) ?? [], value].flat().map(String)),
    setHeaders(all: Iterable<[string, OutgoingHttpHeader]>): ServerResponse {
      for (const [name, value] of all) setHeader(name, value)
      return response
    },
  }
}
