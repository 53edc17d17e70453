// Records spans for the application's calls through database drivers: pg, mysql2, ioredis and node-redis.
import { tracingChannel } from 'node:diagnostics_channel'
import {
  bytesAttribute,
  beginOperation,
  currentOperation,
  enterOperation,
  type Operation,
  withinOperation,
} from '../../../core/contracts/tracing.ts'
import { withoutValues } from './query-text.ts'

/** The `pg` module. */
export interface PgModule {
  readonly Client: { readonly prototype: object }
  readonly Pool: { readonly prototype: object }
}

/** What ioredis, node-redis and mysql2 publish about a call. */
interface PublishedCall {
  readonly command?: string
  readonly batchMode?: string
  readonly query?: unknown
  readonly serverAddress?: string | undefined
  readonly error?: unknown
  readonly result?: unknown
}

interface TracedCall {
  readonly caller: Operation | undefined
  readonly span: Operation | undefined
  /** Leaves the caller's context, after the call's callback has run in it. */
  leave?(): void
}

type Method = (this: { readonly host?: string }, ...args: unknown[]) => unknown

/** Each diagnostics channel, with its database system and the span's default name. */
const channels = [
  ['ioredis:command', 'redis', 'command'],
  ['ioredis:batch', 'redis', 'batch'],
  ['node-redis:command', 'redis', 'command'],
  ['node-redis:batch', 'redis', 'batch'],
  ['mysql2:query', 'mysql', 'query'],
  ['mysql2:execute', 'mysql', 'query'],
  ['mysql2:connect', 'mysql', 'connect'],
  ['mysql2:pool:connect', 'mysql', 'pool.connect'],
] as const

/**
 * The span of each call. The call objects are the drivers', so the spans are kept beside them. All tracers share this
 * map, so that a second tracer adds no second span.
 */
const calls = new WeakMap<object, TracedCall>()
/** Marks the application's `pg` modules that are wrapped already. */
const wrapped = new WeakSet<object>()

/** Traces the calls that drivers publish on diagnostics channels. Returns the function that stops it. */
export function traceDrivers(): () => void {
  const stops = channels.map(([name, system, action]) => {
    const listeners = {
      start(call: PublishedCall): void {
        if (!calls.has(call))
          calls.set(call, { caller: currentOperation(), span: begin(system, action, call) })
      },
      end(): void {},
      error: (call: PublishedCall) => end(calls.get(call)?.span, call.error),
      asyncStart(call: PublishedCall): void {
        const known = calls.get(call)
        end(known?.span, undefined, call.result)
        // mysql2 runs callbacks in the context of the request that opened or released the connection. Restore ours.
        if (known !== undefined && system === 'mysql') known.leave ??= enterOperation(known.caller)
      },
      asyncEnd: (call: PublishedCall) => calls.get(call)?.leave?.(),
    }
    const channel = tracingChannel<PublishedCall>(name)
    channel.subscribe(listeners)
    return () => channel.unsubscribe(listeners)
  })
  return () => stops.forEach((stop) => stop())
}

/** Wraps the methods of `pg` for good, since it has no diagnostics channels. Without tracing they only forward. */
export function tracePg({ Client, Pool }: PgModule): void {
  if (wrapped.has(Client)) return
  wrapped.add(Client)
  wrap(Client.prototype, 'query', 'query')
  wrap(Client.prototype, 'connect', 'connect')
  wrap(Pool.prototype, 'connect', 'pool.connect')
}

/** Replaces a method of `pg` with one that records a span, whether it is used with a callback or a promise. */
function wrap(prototype: object, method: string, action: string): void {
  const original = Reflect.get(prototype, method) as Method
  const traced: Method = function (...args) {
    const config = Object(args[0]) as { text?: unknown; submit?: unknown; callback?: unknown }
    // Cursors and streams report their end in their own ways.
    if ((config.submit ?? config.callback) !== undefined) return original.apply(this, args)
    const caller = currentOperation()
    const span = begin('postgresql', action, { query: config.text ?? args[0], serverAddress: this.host })
    const callbackIndex = args.findIndex((arg) => typeof arg === 'function')
    const callback = args[callbackIndex] as Method | undefined
    if (callback !== undefined)
      args[callbackIndex] = function (...results) {
        end(span, results[0], results[1])
        // A pool calls back in the context of the request that released the connection.
        return withinOperation(caller, () => callback.apply(this, results))
      } satisfies Method
    const fail = (error: unknown): never => {
      end(span, error)
      throw error
    }
    try {
      const result = original.apply(this, args)
      if (span === undefined || callback !== undefined) return result
      return (result as Promise<unknown>).then((value) => {
        end(span, undefined, value)
        return value
      }, fail)
    } catch (error) {
      return fail(error)
    }
  }
  Reflect.set(prototype, method, traced)
}

/** Begins the span of a call, unless it is made outside any operation, or has a span already. */
function begin(
  system: string,
  action: string,
  { command, batchMode, query, serverAddress }: PublishedCall,
): Operation | undefined {
  const caller = currentOperation()
  // Calls to Althing's own store already have a span.
  if (caller === undefined || caller.kind === 'client' || caller.name.startsWith('althing.store.'))
    return undefined
  const text = typeof query === 'string' ? withoutValues(query, system) : undefined
  const name = (text?.split(' ', 1)[0] ?? command ?? batchMode)?.toUpperCase() ?? action
  const attributes: Record<string, string> = { 'db.system.name': system, 'db.operation.name': name }
  if (text !== undefined) attributes['db.query.text'] = text
  if (serverAddress !== undefined) attributes['server.address'] = serverAddress
  return beginOperation({ name, kind: 'client', attributes })
}

/** Ends a span. It records only the error's code, since servers quote values in their messages. */
function end(span: Operation | undefined, error: unknown, result?: unknown): void {
  if (span === undefined) return
  const rows: unknown = Array.isArray(result) ? result : Object(result).rows
  if (Array.isArray(rows)) span.set({ 'db.response.returned_rows': rows.length })
  else if (typeof result === 'string' || result instanceof Uint8Array)
    span.set({ [bytesAttribute]: result.length })
  if (!error) return span.end('succeeded')
  const { code, message = '' } = error as { readonly code?: string; readonly message?: string }
  if (code !== undefined) return span.end('failed', `error ${code}`)
  // Redis puts the code at the start of the message, as in `WRONGTYPE`.
  span.end('failed', /^[A-Z]{3,}\b/.exec(message)?.[0] ?? withoutValues(message, ''))
}
