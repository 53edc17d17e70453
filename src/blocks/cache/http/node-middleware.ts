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
  /** Requests that no client has sent, with what they renew. */
  const renewals = new WeakMap<IncomingMessage, PageLoad>()

  async function handle(
    request: IncomingMessage,
    response: ServerResponse,
    next: () => void,
    asked: HttpRequest,
  ): Promise<void> {
    const server = serverOf(request)
    const { reply, load } = await cache.answer(asked, server !== undefined)
    if (reply !== undefined) {
      replaceResponse(response, reply)
      if (load !== undefined && server !== undefined) renew(server, request, response, load)
      return
    }
    if (response.destroyed) {
      load.fail()
      return
    }
    change(request, load)
    captureResponse(response, load)
    next()
  }

  function renew(server: Server, request: IncomingMessage, response: ServerResponse, load: PageLoad): void {
    const own = requestLike(request, load)
    renewals.set(own, load)
    server.emit('request', own, responseTo(own, response, load))
  }

  return (request, response, next) => {
    const renewal = renewals.get(request)
    const asked = renewal === undefined ? requestOf(request) : undefined
    if (renewal !== undefined) {
      captureResponse(response, renewal)
      next()
    } else if (asked === undefined) next()
    else void handle(request, response, next, asked)
  }
}

/** `undefined` where the URL cannot be told for certain: then the handler answers. */
function requestOf(request: IncomingMessage & { originalUrl?: string }): HttpRequest | undefined {
  const { method = 'GET', headers, socket } = request
  const target = request.originalUrl ?? request.url ?? ''
  const host = headers.host ?? ''
  const protocol = (socket as Partial<TLSSocket>).encrypted === true ? 'https' : 'http'
  const isCertain = /^[\w.-]+(:\d+)?$|^\[[\da-f:.]+\](:\d+)?$/i.test(host) && target.startsWith('/')
  const url = `${protocol}://${host}${target}`
  if (!isCertain || !URL.canParse(url)) return undefined
  return { method, url, headers: { ...headers }, certificate: fingerprintOf(socket) }
}

/** Sets the headers by which the handler sees what is to be validated. */
function change(request: IncomingMessage, load: PageLoad): void {
  for (const [name, value] of Object.entries(load.changes)) {
    if (value === undefined) delete request.headers[name]
    else request.headers[name] = value
  }
}

/** The server that the request came to, if it can be given another one. */
function serverOf({ socket, httpVersionMajor }: IncomingMessage): Server | undefined {
  const { server } = socket as Socket & { server?: Server }
  return httpVersionMajor === 1 && server !== undefined && server.listenerCount('request') > 0
    ? server
    : undefined
}

/** A request as the client's, without a connection. */
function requestLike(request: IncomingMessage & { originalUrl?: string }, load: PageLoad): IncomingMessage {
  const client = request.socket as TLSSocket
  const { remoteAddress, remotePort, encrypted, authorized } = client
  // The client may have left when the handler asks.
  const certificate = client.getPeerCertificate?.(true)
  const x509 = client.getPeerX509Certificate?.()
  const tls = certificate && {
    authorized,
    getPeerCertificate: () => certificate,
    getPeerX509Certificate: () => x509,
  }
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() })
  const Message = request.constructor as typeof IncomingMessage
  const own = new Message(
    Object.assign(socket, { remoteAddress, remotePort, encrypted }, tls) as unknown as Socket,
  )
  const headers: HttpHeaders = { ...load.request.headers, ...load.changes }
  const present = Object.entries(headers).filter(([, value]) => value !== undefined)
  Object.assign(own, {
    method: 'GET',
    url: request.originalUrl ?? request.url,
    httpVersion: request.httpVersion,
    httpVersionMajor: request.httpVersionMajor,
    httpVersionMinor: request.httpVersionMinor,
    headers: Object.fromEntries(present),
    rawHeaders: present.flatMap(([name, value]) => [name, String(value)]),
    complete: true,
  })
  own.push(null)
  return own
}

function responseTo(request: IncomingMessage, like: ServerResponse, load: PageLoad): ServerResponse {
  const Response = like.constructor as typeof ServerResponse
  const response = new Response(request)
  response.assignSocket(request.socket)
  response.once('finish', () => {
    response.detachSocket(request.socket)
    response.emit('close')
  })
  // Where the request does not come as far as this cache again.
  response.once('close', () => load.fail())
  return response
}
