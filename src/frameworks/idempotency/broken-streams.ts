import { microtask } from '../../core/base/microtask.ts'
import type { ServerResponse } from 'node:http'
import { PassThrough, pipeline, type Readable } from 'node:stream'

/**
 * Calls `onBroken` when a streamed response will never be complete. Frameworks drop a file or stream whose
 * client has left, and then never call `end`. A handler that writes by hand may still finish, so a closed
 * connection alone proves nothing. `reply` is Fastify's reply, or else the response itself.
 */
export function watchForBrokenStream(response: ServerResponse, reply: object, onBroken: () => void): void {
  let isClosed = response.destroyed
  let needsClient = false
  const check = (): void => {
    if (isClosed && needsClient) onBroken()
  }
  const dependOnClient = (): void => {
    needsClient = true
    check()
  }
  const onSourceStopped = (source: Readable): void => {
    if (!source.readableEnded) dependOnClient()
  }
  const onClosed = (): void => {
    isClosed = true
    if (!response.writableEnded) onRefusedPipeline(response, dependOnClient)
    check()
  }
  if (response.closed) onClosed()
  else response.once('close', onClosed)
  response.on('pipe', (source: Readable) => source.once('close', () => onSourceStopped(source)))
  response.on('unpipe', onSourceStopped)
  beforeCall(response, 'destroy', onBroken)
  beforeCall(response, 'sendFile', dependOnClient)
  if (reply === response) return
  beforeCall(reply, 'send', (payload) => {
    const body = payload instanceof Response ? payload.body : payload
    // Fastify takes the status from a Response only during the call.
    if (body instanceof ReadableStream) microtask(dependOnClient)
  })
}

/**
 * Newer versions of Node.js refuse a `pipeline` into a closed response, without an event or a call. They only read
 * `closed`. A handler may read it too and still finish, so the call site must tell them apart.
 */
function onRefusedPipeline(response: ServerResponse, listener: () => void): void {
  if (!response.closed) return
  const sites = (pipelineSites ??= probePipeline())
  onClosedRead(response, (site) => sites.has(site) && listener())
}

let pipelineSites: ReadonlySet<string> | undefined

/** Finds the call sites at which this runtime's `pipeline` reads `closed` to refuse. Empty if it never refuses. */
function probePipeline(): ReadonlySet<string> {
  const source = new PassThrough()
  const target = new PassThrough()
  const sites = new Set<string>()
  onClosedRead(target, (site) => sites.add(site))
  try {
    pipeline(source.end(), target, () => {})
    return new Set()
  } catch {
    return sites
  }
}

function onClosedRead(stream: object, listener: (site: string) => void): void {
  const get = (): boolean => {
    const trace = { stack: '' }
    const limit = Error.stackTraceLimit
    Reflect.set(Error, 'stackTraceLimit', 1)
    Error.captureStackTrace(trace, get)
    Reflect.set(Error, 'stackTraceLimit', limit)
    listener(trace.stack)
    return true
  }
  Object.defineProperty(stream, 'closed', { get, set() {}, configurable: true })
}

function beforeCall(target: object, name: string, listener: (first: unknown) => void): void {
  const method: unknown = Reflect.get(target, name)
  if (typeof method !== 'function') return
  Reflect.set(target, name, (...given: unknown[]) => {
    listener(given[0])
    return method.apply(target, given)
  })
}
