// `Idempotency-Key` handling for Express, Fastify and NestJS, which all use the request and response of Node.js.
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { HttpResponse } from '../../blocks/cache/http/http-message.ts'
import { replaceResponse } from '../../blocks/cache/http/response-capture.ts'
import { hasEarlyReply } from '../early-reply.ts'
import { webRequestOf } from '../node-middleware.ts'
import { watchForBrokenStream } from './broken-streams.ts'
import { type Answer, cutAnswer, type IdempotencyOptions, IdempotentRequests } from './idempotent-requests.ts'
import { recordResponse } from './record-response.ts'

/** An Express or Fastify request with a parsed body. */
export interface ParsedRequest {
  readonly headers: IncomingMessage['headers']
  // oxlint-disable-next-line typescript/no-explicit-any -- Express infers the body type of a route's handler from its middleware.
  readonly body?: any
  readonly raw?: IncomingMessage
}

interface FastifyReply {
  readonly raw: ServerResponse
  /** Takes over the raw response, so that Fastify does not send it. */
  hijack(): unknown
  /** Returns the response headers set so far. */
  getHeaders(): object
}

export type IdempotencyMiddleware<Native> = (
  request: Native,
  response: ServerResponse | FastifyReply,
  next: (error?: Error) => void,
) => void

/**
 * Creates Express middleware, or a Fastify `preHandler` hook, that replays the stored response for a repeated
 * `Idempotency-Key`. Install it after authentication and the body parser.
 */
export function createNodeIdempotency<Native extends ParsedRequest = ParsedRequest>(
  options: IdempotencyOptions<Native>,
): IdempotencyMiddleware<Native> {
  const requests = new IdempotentRequests(options)
  return (native, reply, next) => {
    const raw = native.raw ?? (native as unknown as IncomingMessage)
    const request = webRequestOf(raw)
    if (!requests.appliesTo(request)) return next()
    const response = 'hijack' in reply ? reply.raw : reply
    const stored = Promise.withResolvers<void>()
    const hasBody =
      Number(raw.headers['content-length'] ?? 0) > 0 || raw.headers['transfer-encoding'] !== undefined
    const body = async () =>
      hasBody && (native.body === undefined || !raw.readableDidRead) ? undefined : { value: native.body }
    // Headers that earlier middleware has set, such as for CORS, are not stored. Each request gets its own.
    const earlierHeaders = { ...reply.getHeaders() }
    const isAnswered = (): boolean => hasEarlyReply(response) || response.writableEnded
    const handle = (): Promise<Answer | undefined> => {
      const broken = Promise.withResolvers<Answer>()
      const recording = recordResponse(response, earlierHeaders, stored.promise)
      const recorded = Promise.race([recording, broken.promise])
      watchForBrokenStream(response, reply, () => broken.resolve(cutAnswer(response.statusCode)))
      next()
      return recorded.then((answer) => (answer.status >= 400 && isTimedOut(native) ? undefined : answer))
    }
    const abandoned = (): Answer | undefined =>
      response.destroyed && response.headersSent && response.statusCode < 400
        ? cutAnswer(response.statusCode)
        : undefined
    const send = (replacement: HttpResponse | undefined): void => {
      stored.resolve()
      if (replacement === undefined || isAnswered()) return
      if ('hijack' in reply) reply.hijack()
      replaceResponse(response, { ...replacement, headers: { ...earlierHeaders, ...replacement.headers } })
    }
    requests
      .answer({ ...request, native, body, isAnswered, handle, abandoned })
      .then(send)
      .catch(next)
  }
}

interface NestContext {
  /** Returns the type of the execution context, such as `'http'`. */
  getType(): string
  /** Gives access to the HTTP request and response. */
  switchToHttp(): { getRequest(): unknown; getResponse(): unknown }
}

/** Creates a NestJS interceptor that replays the stored response to a repeated `Idempotency-Key`, after guards. */
export function createNestIdempotency<Native extends ParsedRequest = ParsedRequest>(
  options: IdempotencyOptions<Native>,
): { intercept<Handled>(context: NestContext, next: { handle(): Handled }): Promise<Handled> } {
  const middleware = createNodeIdempotency(options)
  return {
    // If the middleware answers, this promise never settles, so NestJS sends nothing more.
    intercept: (context, next) =>
      new Promise((resolve, reject) => {
        const goOn = (error?: Error): void => (error === undefined ? resolve(next.handle()) : reject(error))
        if (context.getType() !== 'http') return goOn()
        const http = context.switchToHttp()
        middleware(http.getRequest() as Native, http.getResponse() as ServerResponse, goOn)
      }),
  }
}

/** Whether Fastify's `handlerTimeout` or `connect-timeout` has answered, so the handler's own answer is dropped. */
function isTimedOut(request: object): boolean {
  const { timedout, signal } = request as { readonly timedout?: boolean; readonly signal?: AbortSignal }
  return timedout === true || signal?.reason?.code === 'FST_ERR_HANDLER_TIMEOUT'
}
