// Mounts the web console inside an application on Express, Fastify, Hono, NestJS, or any `fetch` handler.
import type { IncomingMessage, ServerResponse } from 'node:http'
import { getRequestListener } from '@hono/node-server'
import type { FastifyInstance } from 'fastify'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { streamedBody } from '../http/request-body.ts'
import type { Visitor } from './console-guard.ts'
import type { FetchConsoleOptions, MountConsoleOptions } from './console-options.ts'
import { MountedConsole, type MountedRequest } from './mounted-console.ts'
import { currentRoute, type HonoRouted } from '../../core/base/hono-route.ts'

/** The parts of Fastify's request that `authorize` can use without a type annotation. */
interface FastifyLikeRequest {
  readonly raw: IncomingMessage
  readonly headers: IncomingMessage['headers']
  readonly ip: string
}

/** The parts of Hono's context that the console uses. */
interface HonoLikeContext {
  readonly req: HonoRouted & {
    readonly raw: Request
    header(name: string): string | undefined
    arrayBuffer(): Promise<ArrayBuffer>
  }
  readonly env: unknown
}

/** The part of a NestJS application that the console uses. */
interface NestLikeApp {
  getHttpAdapter(): { getType(): string; getInstance(): unknown }
}

/** What Express and its body parsers add to a request. */
interface ParsedMessage extends IncomingMessage {
  readonly baseUrl?: string
  readonly originalUrl?: string
  readonly body?: unknown
  readonly rawBody?: unknown
}

/**
 * Creates Express middleware that serves the console under any path. Add it after your session middleware.
 * @throws `invalid-argument` if `authorize` is missing or an option is invalid.
 *
 * @example
 * ```ts
 * import { expressConsole } from 'althing/console'
 * import express from 'express'
 * declare function isAdmin(request: express.Request): boolean
 * express().use('/admin/althing', expressConsole({ althing, authorize: isAdmin }))
 * ```
 */
export function expressConsole<Native extends IncomingMessage = IncomingMessage>(
  options: MountConsoleOptions<Native>,
): (request: Native, response: ServerResponse, next: (error?: unknown) => void) => void {
  const mounted = new MountedConsole(options)
  return (request, outgoing, next) => {
    const { baseUrl: base = '', url = '/', originalUrl = url }: ParsedMessage = request
    // Express gives the mount point the URL `/`, with or without its trailing slash.
    const isBare = base !== '' && /^\/(\?|$)/.test(url) && !/^[^?]*\/(\?|$)/.test(originalUrl)
    const target = base + (isBare ? url.slice(1) : url)
    mounted
      .visitorOf(request)
      .then((visitor) =>
        answerOnNode(mounted, visitor, request, {
          base,
          target,
          outgoing,
          body: async () => bodyOf(request),
        }),
      )
      .catch(next)
  }
}

/**
 * Creates a Fastify plugin that serves the console under the `prefix` that you register it with. Your hooks run
 * before `authorize`.
 * @throws `invalid-argument` if `authorize` is missing or an option is invalid.
 *
 * @example
 * ```ts
 * import { fastifyConsole } from 'althing/console'
 * import { fastify, type FastifyRequest } from 'fastify'
 * declare function isAdmin(request: FastifyRequest): boolean
 * await fastify().register(fastifyConsole({ althing, authorize: isAdmin }), { prefix: '/admin/althing' })
 * ```
 */
export function fastifyConsole<Native = FastifyLikeRequest>(
  options: MountConsoleOptions<Native>,
): (instance: unknown, options: unknown, done: (error?: Error) => void) => void {
  const mounted = new MountedConsole(options)
  return (instance, _, done) => {
    const app = instance as FastifyInstance
    // These apply only inside this plugin.
    app.removeAllContentTypeParsers()
    app.addContentTypeParser('*', (_request, payload, parsed) => parsed(null, payload))
    app.addHook('preClose', () => mounted.close())
    for (const url of ['/', '/*'])
      app.route({
        method: ['GET', 'POST', 'PUT', 'DELETE'],
        url,
        handler: async (request, reply) => {
          const visitor = await mounted.visitorOf(request as Native)
          const { raw: outgoing } = reply.hijack()
          for (const [name, value] of Object.entries(reply.getHeaders()))
            if (value !== undefined) outgoing.setHeader(name, value)
          // A `preParsing` hook may have replaced the stream.
          const payload = (request.body ?? request.raw) as AsyncIterable<Uint8Array>
          const body = async () => (payload === request.raw ? bodyOf(request.raw) : payload)
          await answerOnNode(mounted, visitor, request.raw, {
            base: app.prefix,
            target: request.url,
            outgoing,
            body,
          })
        },
      })
    done()
  }
}

/**
 * Creates a Hono handler that serves the console. Register it with a path that ends in `/*`.
 * @throws `invalid-argument` if `authorize` is missing or an option is invalid.
 *
 * @example
 * ```ts
 * import { honoConsole } from 'althing/console'
 * import { type Context, Hono } from 'hono'
 * declare function isAdmin(context: Context): boolean
 * new Hono().use('/admin/althing/*', honoConsole({ althing, authorize: isAdmin }))
 * ```
 */
export function honoConsole<Native extends HonoLikeContext = HonoLikeContext>(
  options: MountConsoleOptions<Native>,
): (context: Native) => Promise<Response> {
  const mounted = new MountedConsole(options)
  return async (context) => {
    const request = context.req.raw
    const routePath = currentRoute(context.req) ?? ''
    if (!routePath.endsWith('*'))
      throw invalidArgument("the console's path", routePath, "a pattern that ends in '/*'")
    return await mounted.answer(await mounted.visitorOf(context), {
      request,
      target: request.url,
      base: routePath.slice(0, -1),
      outgoing: (context.env as { readonly outgoing?: ServerResponse } | undefined)?.outgoing,
      body: async () => (request.bodyUsed ? new Uint8Array(await context.req.arrayBuffer()) : request.body),
    })
  }
}

/**
 * Creates a `fetch` handler that serves the console, for Next.js and other frameworks with web requests. Handlers
 * share one console, so you can create one at every hot reload, or for every request.
 * @throws `invalid-argument` if `authorize` or `path` is missing, or an option is invalid.
 *
 * @example
 * ```ts
 * import { fetchConsole } from 'althing/console'
 * declare function isAdmin(request: Request): boolean
 * const handle = fetchConsole({ althing, path: '/admin/althing', authorize: isAdmin })
 * ```
 */
export function fetchConsole<Native extends Request = Request>(
  options: FetchConsoleOptions<Native>,
): (request: Native) => Promise<Response> {
  const { path, ...rest } = { ...options }
  if (typeof path !== 'string' || !/^\/[^*?#]*$/.test(path))
    throw invalidArgument('path', path, "a path such as '/admin/althing'")
  const base = new URL(`http://console${path}`).pathname.replace(/\/*$/, '/')
  const mounted = MountedConsole.shared(rest)
  return async (request) => {
    if (!`${new URL(request.url).pathname}/`.startsWith(base))
      return new Response(`The console's path is ${path}.\n`, { status: 404 })
    const mountedRequest = {
      request,
      target: request.url,
      base,
      outgoing: undefined,
      body: async () => request.body,
    }
    return await mounted.answer(await mounted.visitorOf(request, rest), mountedRequest)
  }
}

/**
 * Serves the console under `path` in a NestJS application, on Express or Fastify. Call it after `app.use()` has
 * added your session middleware, and before `app.listen()`. Guards and the global prefix do not apply to it.
 * @throws `invalid-argument` if `authorize` is missing or an argument is invalid.
 *
 * @example
 * ```ts
 * import type { INestApplication } from '@nestjs/common'
 * import { mountNestConsole } from 'althing/console'
 * import type { Request } from 'express'
 * declare const nest: INestApplication
 * declare function isAdmin(request: Request): boolean
 * mountNestConsole(nest, '/admin/althing', { althing, authorize: isAdmin })
 * ```
 */
export function mountNestConsole<Native = Pick<IncomingMessage, 'headers'>>(
  app: NestLikeApp,
  path: string,
  options: MountConsoleOptions<Native>,
): void {
  if (typeof path !== 'string') throw invalidArgument('path', typeof path, "a path such as '/admin/althing'")
  const prefix = `/${path.replaceAll(/^\/|\/$/g, '')}`
  const adapter = app.getHttpAdapter()
  const server = adapter.getInstance() as Record<'register' | 'use', (...given: unknown[]) => void>
  if (adapter.getType() === 'fastify') server.register(fastifyConsole(options), { prefix })
  else server.use(prefix, expressConsole(options as MountConsoleOptions<unknown>))
}

function answerOnNode<Native>(
  mounted: MountedConsole<Native>,
  visitor: Visitor | undefined,
  incoming: IncomingMessage,
  mountedRequest: Omit<MountedRequest, 'request'> & { readonly outgoing: ServerResponse },
): Promise<void> {
  const answer = (request: Request) => mounted.answer(visitor, { ...mountedRequest, request })
  return getRequestListener(answer, { overrideGlobalObjects: false })(incoming, mountedRequest.outgoing)
}

/** The request's body. If a body parser has consumed the stream, it returns the original bytes where they survive. */
function bodyOf(incoming: ParsedMessage): Awaited<ReturnType<MountedRequest['body']>> {
  if (!incoming.readableDidRead) return incoming.readableEnded ? null : streamedBody(incoming)
  const { body, rawBody } = incoming
  const bytes = [rawBody, body].find((each) => each instanceof Uint8Array)
  if (bytes !== undefined) return bytes
  // Decoding as text may have lost bytes.
  const isIntact =
    typeof body === 'string' &&
    !body.includes('\uFFFD') &&
    Buffer.byteLength(body) === Number(incoming.headers['content-length'])
  return isIntact ? Buffer.from(body) : { parsed: body }
}
