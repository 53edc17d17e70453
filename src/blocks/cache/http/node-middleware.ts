// The HTTP cache as Node.js middleware. To reload a stale page in the background, it emits a synthetic request on the
// server, which passes through the application's routes and reaches this middleware again.
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { fingerprintOf } from './audience.ts'
import type { HttpRequest } from './http-message.ts'
import type { PageCache } from './page-cache.ts'
import type { PageLoad } from './page-load.ts'
import { captureResponse, replaceResponse } from './response-capture.ts'

/** Middleware for Express, Connect and plain Node.js. */
export type NodeMiddleware = (request: IncomingMessage, response: ServerResponse, next: () => void) => void

export function nodeMiddleware(cache: PageCache): NodeMiddleware {
  /** The synthetic requests, each with the load that it performs. */
  const reloads = new WeakMap<IncomingMessage, PageLoad>()

  async function handle(
    request: IncomingMessage,
    response: ServerResponse,
    next: () => void,
    cacheRequest: HttpRequest,
  ): Promise<void> {
    const server = serverOf(request)
    const { reply, load } = await cache.answer(cacheRequest, server !== undefined)
    if (reply !== undefined) {
      replaceResponse(response, reply)
      if (load !== undefined && server !== undefined) reloadInBackground(server, request, response, load)
      return
    }
    if (response.destroyed) return void load.fail()
    addValidators(request, load)
    captureResponse(response, load)
    next()
  }

  function reloadInBackground(
    server: Server,
    request: IncomingMessage,
    response: ServerResponse,
    load: PageLoad,
  ): void {
    const synthetic = requestLike(request, load)
    reloads.set(synthetic, load)
    server.emit('request', synthetic, responseTo(synthetic, response, load))
  }

  return (request, response, next) => {
    const reload = reloads.get(request)
    if (reload !== undefined) captureResponse(response, reload)
    const cacheRequest = reload === undefined ? requestOf(request) : undefined
    if (cacheRequest === undefined) next()
    else void handle(request, response, next, cacheRequest)
  }
}

/** Returns `undefined` if the URL cannot be determined for certain. The request then bypasses the cache. */
function requestOf(request: IncomingMessage & { originalUrl?: string }): HttpRequest | undefined {
  const { method = 'GET', headers, socket } = request
  const target = request.originalUrl ?? request.url ?? ''
  const host = String(headers[':authority'] ?? headers.host ?? '')
  // Over HTTP/2 a request may name two hosts, and the handler may go by either.
  if (host !== (headers.host ?? host)) return undefined
  const protocol = (socket as Partial<TLSSocket>).encrypted === true ? 'https' : 'http'
  const isCertain = /^[\w.-]+(:\d+)?$|^\[[\da-f:.]+\](:\d+)?$/i.test(host) && target.startsWith('/')
  const url = `${protocol}://${host}${target}`
  if (!isCertain || !URL.canParse(url)) return undefined
  return { method, url, headers: { ...headers }, certificate: fingerprintOf(socket) }
}

/** Sets the conditional headers that validate the stored response. */
function addValidators(request: IncomingMessage, load: PageLoad): void {
  for (const [name, value] of Object.entries(load.changes)) {
    if (value === undefined) delete request.headers[name]
    else request.headers[name] = value
  }
}

/** The server that received the request, if a synthetic request can be emitted on it. */
function serverOf({ socket, httpVersionMajor }: IncomingMessage): Server | undefined {
  const { server } = socket as Socket & { server?: Server }
  const canEmit = httpVersionMajor === 1 && server !== undefined && server.listenerCount('request') > 0
  return canEmit ? server : undefined
}

/** A copy of the client's request, without a connection. */
function requestLike(request: IncomingMessage & { originalUrl?: string }, load: PageLoad): IncomingMessage {
  const client = request.socket as TLSSocket
  const { remoteAddress, remotePort, encrypted, authorized } = client
  // Read the certificate now, since the client may have left by the time the handler asks.
  const certificate = client.getPeerCertificate?.(true)
  const x509 = client.getPeerX509Certificate?.()
  const tls = certificate && {
    authorized,
    getPeerCertificate: () => certificate,
    getPeerX509Certificate: () => x509,
  }
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() })
  const Message = request.constructor as typeof IncomingMessage
  const synthetic = new Message(
    Object.assign(socket, { remoteAddress, remotePort, encrypted }, tls) as unknown as Socket,
  )
  const headers: HttpHeaders = { ...load.request.headers, ...load.changes }
  const present = Object.entries(headers).filter(([, value]) => value !== undefined)
  Object.assign(synthetic, {
    method: 'GET',
    url: request.originalUrl ?? request.url,
    httpVersion: request.httpVersion,
    httpVersionMajor: request.httpVersionMajor,
    httpVersionMinor: request.httpVersionMinor,
    headers: Object.fromEntries(present),
    rawHeaders: present.flatMap(([name, value]) => [name, String(value)]),
    complete: true,
  })
  synthetic.push(null)
  return synthetic
}

function responseTo(request: IncomingMessage, like: ServerResponse, load: PageLoad): ServerResponse {
  const Response = like.constructor as typeof ServerResponse
  const response = new Response(request)
  response.assignSocket(request.socket)
  response.once('finish', () => {
    response.detachSocket(request.socket)
    response.emit('close')
  })
  // Ends the load if the request never reaches this middleware again.
  response.once('close', () => load.fail())
  return response
}
