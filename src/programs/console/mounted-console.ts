import type { ServerResponse } from 'node:http'
import { captureContext, detached } from '../../core/base/async-context.ts'
import { errorText } from '../../core/base/error-text.ts'
import { lateModule } from '../../core/base/late-module.ts'
import type { OpenedStore } from '../../core/block/opened-store.ts'
import { type AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { AskedRoute } from '../http/access/http-access.ts'
import { bareMounts } from '../http/console-files.ts'
import { httpStatusOf } from '../../server/http/http-status.ts'
import type { Visitor } from './console-guard.ts'
import type { MountConsoleOptions } from './console-options.ts'
import { openedStoreOf, startConsole, type StoreConsole } from './store-console.ts'
import { annotate, pollingAttribute } from '../../core/contracts/tracing.ts'

/** A request to the application, as any framework can describe it. */
export interface MountedRequest {
  readonly request: Pick<Request, 'method' | 'headers' | 'signal'>
  /** The whole path and query, as received. */
  readonly target: string
  /** Where the console is mounted. Only the number of its segments counts, so it may be a pattern. */
  readonly base: string
  /** Called only for an authorized request. `parsed` is what the application's body parser left. */
  body(): Promise<Uint8Array | AsyncIterable<Uint8Array> | { readonly parsed: unknown } | null>
  readonly outgoing: ServerResponse | undefined
}

/** More requests without the slash, each this soon after the last, look like a redirect loop. */
const loop = { redirects: 3, gapMs: 3_000 }

/** A console behind an application's own authorization. */
export class MountedConsole<Native> {
  readonly #options: MountConsoleOptions<Native>
  readonly #opened: OpenedStore
  readonly #admitted = new WeakMap<Request, { readonly visitor: Visitor; readonly isParsed: boolean }>()
  #console: Promise<StoreConsole> | undefined
  #closing: Promise<void> | undefined
  #sharedAs: string | undefined
  #isSlashKept = false
  #bareRequests = { count: 0, lastMs: -Infinity }

  /** One console for each store and settings. Each user passes its own options to {@link visitorOf}. */
  static shared<Native>(options: MountConsoleOptions<Native>): MountedConsole<Native> {
    const settings = `${options.readOnly} ${options.alerts}`
    for (const each of checkedStoreOf(options).attached)
      if (each instanceof MountedConsole && each.#sharedAs === settings) return each
    const mounted = new MountedConsole(options)
    mounted.#sharedAs = settings
    return mounted
  }

  /** Throws `invalid-argument`. */
  constructor(options: MountConsoleOptions<Native>) {
    this.#opened = checkedStoreOf(options)
    this.#options = options
    this.#opened.attached.add(this)
    if (this.#opened.parts.world.isSimulated !== true) this.#startEarly()
  }

  /** `undefined`: the application refuses the caller. Rejects with what its functions throw. */
  async visitorOf(native: Native, options = this.#options): Promise<Visitor | undefined> {
    const { authorize, user, readOnly = false } = options
    const permission = await authorize(native)
    if (permission !== true && permission !== 'read-only') return undefined
    const isReadOnly = readOnly || permission === 'read-only'
    // `authorize` may find the session in the request's context, as it does in Next.js.
    const inRequest = captureContext()
    const isStillAllowed = async (): Promise<boolean> => {
      const now = await inRequest(() => authorize(native))
      return now === true || (now === 'read-only' && isReadOnly)
    }
    return { name: user?.(native) ?? '', isReadOnly, isAmbient: true, isStillAllowed }
  }

  async answer(visitor: Visitor | undefined, asked: MountedRequest): Promise<Response> {
    if (visitor === undefined)
      return errorReply(refusal('permission-denied', 'you are not authorized to use this console'))
    if (this.#closing !== undefined) return errorReply(refusal('closed', 'the console is closed'))
    if (asked.request.method === 'GET') annotate({ [pollingAttribute]: true })
    const [, path = '', query = ''] = /^(?:\w+:\/\/[^/]*)?([^?]*)(.*)$/s.exec(asked.target) ?? []
    const segments = path.split('/').slice(1)
    const rest = segments.slice(asked.base.split('/').filter(Boolean).length)
    // The page's links are relative. So is this redirect, because a proxy may have removed a prefix.
    if (rest.length === 0 && (asked.outgoing !== undefined || this.#mayRedirect()))
      return new Response(null, { status: 302, headers: { Location: `./${segments.at(-1)}/${query}` } })
    this.#isSlashKept ||= rest[0] === ''
    const request = await this.#requestOf(`http://console/${rest.join('/')}${query}`, visitor, asked)
    if (rest.length === 0) bareMounts.set(request, segments.at(-1) ?? '.')
    const { fetch } = await this.#started()
    const response = await detached(() => fetch(request, { outgoing: asked.outgoing }))
    // Shared caches must not bypass `authorize`, and compression middleware must not buffer event streams.
    const caching = response.headers.get('cache-control')?.replace(/^(public|private), /, '') ?? 'no-store'
    const isStream = response.headers.get('content-type') === 'text/event-stream'
    response.headers.set('cache-control', `private, ${caching}${isStream ? ', no-transform' : ''}`)
    return response
  }

  /** Idempotent. */
  close(): Promise<void> {
    const close = async (): Promise<void> => await (await this.#console?.catch(() => undefined))?.close()
    return (this.#closing ??= close().finally(() => this.#opened.attached.delete(this)))
  }

  get #mayBeNext(): boolean {
    return this.#sharedAs !== undefined || process.env['NEXT_RUNTIME'] !== undefined
  }

  /** False where the framework redirects back to the path without a slash, as Next.js does. */
  #mayRedirect(): boolean {
    const { count, lastMs } = this.#bareRequests
    const nowMs = this.#opened.parts.world.clock.monotonicMs()
    this.#bareRequests = { count: nowMs - lastMs < loop.gapMs ? count + 1 : 1, lastMs: nowMs }
    return !this.#mayBeNext && (this.#isSlashKept || this.#bareRequests.count <= loop.redirects)
  }

  /** Alerts and traces cannot wait for the first visitor. */
  #startEarly(): void {
    const { logger } = this.#opened.parts.world
    const starting = this.#started().catch((error: unknown) =>
      logger.log('error', 'could not start the console', { error: errorText(error) }),
    )
    // Collectors are called in turn, so this one holds telemetry back until the console has added its own.
    const wait = () => starting
    const collectors = (this.#opened.collectors ??= new Set()).add(wait)
    void starting.then(() => collectors.delete(wait))
  }

  #started(): Promise<StoreConsole> {
    const { readOnly, alerts } = this.#options
    const access = { isOpen: false, identify: (asked: AskedRoute) => this.#identify(asked) }
    const start = () => startConsole(this.#opened, { mode: 'mounted', access, readOnly, alerts })
    return (this.#console ??= detached(() => lateModule(start)))
  }

  async #requestOf(url: string, visitor: Visitor, asked: MountedRequest): Promise<Request> {
    const { method, signal } = asked.request
    const headers = new Headers([...asked.request.headers])
    // Next.js would compress a compressed reply again.
    if (this.#mayBeNext && asked.outgoing === undefined) headers.delete('accept-encoding')
    const given = method === 'GET' || method === 'HEAD' ? null : await asked.body()
    const isParsed = given !== null && 'parsed' in given
    const body = isParsed ? JSON.stringify(given.parsed) : given
    if (isParsed) for (const name of ['content-length', 'content-encoding']) headers.delete(name)
    const request = new Request(url, { method, headers, signal, body, duplex: 'half' } as RequestInit)
    this.#admitted.set(request, { visitor, isParsed })
    return request
  }

  #identify({ request, route }: AskedRoute): Visitor {
    const admitted = this.#admitted.get(request)
    if (admitted === undefined) throw refusal('permission-denied', 'this request was not authorized')
    const { visitor, isParsed } = admitted
    const storesBytes = route.body !== undefined && !('json' in route.body) && route.path.startsWith('/api/')
    if (isParsed && storesBytes && !visitor.isReadOnly)
      throw invalidArgument(
        'Content-Type',
        request.headers.get('content-type'),
        "application/octet-stream: the application's body parser has consumed the original bytes",
      )
    return visitor
  }
}

function checkedStoreOf(options: MountConsoleOptions<never>): OpenedStore {
  const opened = openedStoreOf(options, ['authorize', 'user'])
  const { authorize, user } = options
  if (typeof authorize !== 'function')
    throw invalidArgument(
      'authorize',
      authorize,
      'a function that returns true for requests that may use the console',
    )
  if (user !== undefined && typeof user !== 'function') throw invalidArgument('user', user, 'a function')
  return opened
}

function errorReply(error: AlthingError): Response {
  return Response.json(
    { error },
    { status: httpStatusOf[error.code], headers: { 'Cache-Control': 'no-store' } },
  )
}
