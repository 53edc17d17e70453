// For Express, Fastify and NestJS, which all end in the request and response of Node.js.
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { createDeferred } from '../../base/deferred.ts'
import type { HttpResponse } from '../../cache/http/http-message.ts'
import {
  bytesOf,
  ownHeaders,
  replaceResponse,
  setHead,
  setLength,
} from '../../cache/http/response-capture.ts'
import { webRequestOf } from '../node-middleware.ts'
import { bodyBytesMax, type IdempotencyOptions, IdempotentRequests } from './idempotent-requests.ts'

/** Of Express or Fastify. */
export interface ParsedRequest {
  readonly headers: IncomingMessage['headers']
  readonly body?: unknown
  readonly raw?: IncomingMessage
}

interface FastifyReply {
  readonly raw: ServerResponse
  hijack(): unknown
  getHeaders(): object
}

export type IdempotencyMiddleware<Native> = (
  request: Native,
  response: ServerResponse | FastifyReply,
  next: (error?: Error) => void,
) => void

/** Middleware for Express, or a `preHandler` hook for Fastify. It belongs after authentication and the body parser. */
export function createNodeIdempotency<Native extends ParsedRequest = ParsedRequest>(
  options: IdempotencyOptions<Native>,
): IdempotencyMiddleware<Native> {
  const requests = new IdempotentRequests(options)
  return (native, reply, next) => {
    const raw = native.raw ?? (native as unknown as IncomingMessage)
    const request = webRequestOf(raw)
    if (!requests.appliesTo(request)) return next()
    const response = 'hijack' in reply ? reply.raw : reply
    const stored = createDeferred<void>()
    const hasBody =
      Number(raw.headers['content-length'] ?? 0) > 0 || raw.headers['transfer-encoding'] !== undefined
    const body = async () =>
      hasBody && (native.body === undefined || !raw.readableDidRead) ? undefined : { value: native.body }
    // Those set so far, as for CORS, are set anew for each request.
    const before = { ...reply.getHeaders() }
    const handle = (): Promise<HttpResponse> => {
      const recorded = record(response, before, stored.promise)
      next()
      return recorded
    }
    const send = (instead: HttpResponse | undefined): void => {
      stored.resolve()
      if (instead === undefined) return
      if ('hijack' in reply) reply.hijack()
      replaceResponse(response, { ...instead, headers: { ...before, ...instead.headers } })
    }
    requests
      .answer({ ...request, native, body, handle })
      .then(send)
      .catch(next)
  }
}

interface NestContext {
  getType(): string
  switchToHttp(): { getRequest(): unknown; getResponse(): unknown }
}

/** An interceptor, since guards, which know the caller, run after middleware. */
export function createNestIdempotency<Native extends ParsedRequest = ParsedRequest>(
  options: IdempotencyOptions<Native>,
): { intercept<Handled>(context: NestContext, next: { handle(): Handled }): Promise<Handled> } {
  const middleware = createNodeIdempotency(options)
  return {
    // Where the middleware answers by itself, this never settles, and so NestJS sends nothing more.
    intercept: (context, next) =>
      new Promise((resolve, reject) => {
        const goOn = (error?: Error): void => (error === undefined ? resolve(next.handle()) : reject(error))
        if (context.getType() !== 'http') return goOn()
        const http = context.switchToHttp()
        middleware(http.getRequest() as Native, http.getResponse() as ServerResponse, goOn)
      }),
  }
}

/** Copies what the handler writes, even if the client has left. The end goes out once `stored` resolves. */
function record(
  response: ServerResponse,
  before: OutgoingHttpHeaders,
  stored: Promise<void>,
): Promise<HttpResponse> {
  const { writeHead, write, end } = response
  const recorded = createDeferred<HttpResponse>()
  const chunks: Uint8Array[] = []
  let length = 0
  let headers: HttpResponse['headers'] = {}
  const copy = ([chunk, encoding]: readonly unknown[]): void => {
    if (typeof chunk !== 'string' && !(chunk instanceof Uint8Array)) return
    const bytes = bytesOf(chunk, encoding)
    if (length <= bodyBytesMax) chunks.push(Buffer.from(bytes))
    length += bytes.length
  }
  response.writeHead = (status: number, ...rest: unknown[]) => {
    setHead(response, status, rest)
    headers = ownHeaders(response.getHeaders(), before)
    return writeHead.call(response, status)
  }
  response.write = (...given: unknown[]) => {
    copy(given)
    return Reflect.apply(write, response, given)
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
    stored.then(() => Reflect.apply(end, response, given)).catch((error: Error) => response.destroy(error))
    return response
  }
  return recorded.promise
}
