// The core of the HTTP cache. It decides whether a request is answered from storage or by the handler behind it (a
// "load"), and lets concurrent requests for a page share one load. It does no HTTP itself.
import { createHash } from 'node:crypto'
import { createDeferred } from '../../../core/base/deferred.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { credentialsOf } from './audience.ts'
import { replyFrom } from './conditions.ts'
import { judge, usefulMs } from './freshness.ts'
import { type HttpRequest, type HttpResponse, type ResponseHead, textOf } from './http-message.ts'
import { type LoadEnd, PageLoad, type PageLoadOptions } from './page-load.ts'
import type { PageStorage } from './page-storage.ts'
import { matching, selectionOf, storedFor, type StoredPage, type StoredResponse } from './stored-response.ts'

export interface PageCacheOptions {
  readonly maxBodyBytes: number
  /** How long a request waits for the load of another request. */
  readonly loadWaitMs: number
}

/** With a `reply` from the cache, a `load` reloads it in the background. Without one, the client waits for `load`. */
export type PageAnswer =
  | { readonly reply: HttpResponse; readonly load?: PageLoad }
  | { readonly reply?: undefined; readonly load: PageLoad }

/** The counters of an HTTP cache since it was created. */
export interface PageStatistics {
  /** Requests served without waiting for the handler. */
  readonly hits: number
  /** Hits that served an expired response. */
  readonly staleHits: number
  /** The number of requests that reached the handler. */
  readonly loads: number
}

interface LoadSettings extends Partial<Pick<PageLoadOptions, 'stored' | 'isPlain'>> {
  readonly key?: string
}

/** The most responses of one URL, for different values of the headers that `Vary` names. */
const maxVariants = 16
/** How many URLs with private responses are remembered. Requests for them do not wait for one another. */
const maxPrivatePages = 10_000
/** A longer URL is stored under its hash. */
const maxKeyChars = 200

/** Safe methods whose responses are never stored. All others except GET and HEAD may change the page. */
const uncachedSafeMethods = ['OPTIONS', 'TRACE']
const conditions = ['if-none-match', 'if-modified-since', 'range', 'if-range']
/** The response to a request with one of these headers is for that client alone. */
const privateHeaders = ['authorization', 'range', 'if-range', 'if-match', 'if-unmodified-since']

export class PageCache {
  readonly #world: Pick<World, 'clock' | 'timers' | 'logger'>
  readonly #storage: PageStorage
  readonly #options: PageCacheOptions
  /** The running loads, each until its response is stored. */
  readonly #loads = new Map<PageLoad, Promise<unknown>>()
  /** The loads that other requests may wait for. */
  readonly #shared = new Map<string, Promise<LoadEnd['outcome']>>()
  readonly #privatePages = new Set<string>()
  readonly #counts = { hits: 0, staleHits: 0, loads: 0 }

  constructor(
    world: Pick<World, 'clock' | 'timers' | 'logger'>,
    storage: PageStorage,
    options: PageCacheOptions,
  ) {
    this.#world = world
    this.#storage = storage
    this.#options = options
  }

  get statistics(): PageStatistics {
    return { ...this.#counts }
  }

  /** `canRenew` says whether the caller can perform a load in the background. */
  async answer(request: HttpRequest, canRenew: boolean): Promise<PageAnswer> {
    const { method, url } = request
    if (!isRead(request)) return { load: this.#load(request, { isPlain: true }) }
    const awaited = new Set<string>()
    for (;;) {
      const page = await this.#read(url)
      const stored = storedFor(page, request)
      const verdict = stored === undefined ? 'validate' : judge(stored, this.#world.clock.wallMs())
      if (stored !== undefined && verdict === 'fresh') return { reply: this.#reply(request, stored) }
      const key = `${audienceKey(request)}\n${selectionOf(page, request)}`
      const running = this.#shared.get(key)
      const mayServeStale = verdict === 'stale-while-revalidate' && (canRenew || running !== undefined)
      if (stored !== undefined && mayServeStale) {
        this.#counts.staleHits++
        const reply = this.#reply(request, stored)
        return running === undefined
          ? { reply, load: this.#load(unconditional(request), { stored, key }) }
          : { reply }
      }
      if (method === 'HEAD' || this.#isPrivate(request))
        return { load: this.#load(request, { stored, isPlain: true }) }
      if (running === undefined) return { load: this.#load(request, { stored, key }) }
      if (awaited.has(key)) return { load: this.#load(request, { stored }) }
      const outcome = await this.#outcomeOf(running)
      // The load may never end, so later requests must not wait for it.
      if (outcome === undefined) this.#unshare(key, running)
      if (outcome !== 'broken') awaited.add(key)
    }
  }

  /** Deletes all responses of the URL, and keeps running loads from storing theirs. */
  async delete(url: string): Promise<void> {
    const reading = [...this.#loads].filter(([{ request }]) => request.url === url && isRead(request))
    for (const [load] of reading) load.outdate()
    await Promise.all(reading.map(([, finished]) => finished))
    await this.#storage.delete(keyOf(url))
  }

  #reply(request: HttpRequest, stored: StoredResponse): HttpResponse {
    this.#counts.hits++
    const reply = replyFrom(stored, request, this.#world.clock.wallMs())
    return { ...reply, headers: { ...reply.headers, 'cache-status': 'althing; hit' } }
  }

  #isPrivate(request: HttpRequest): boolean {
    const { headers } = request
    return (
      this.#privatePages.has(audienceKey(request)) ||
      privateHeaders.some((name) => headers[name] !== undefined)
    )
  }

  /** Returns `undefined` if the load takes longer than `loadWaitMs`. */
  async #outcomeOf(running: Promise<LoadEnd['outcome']>): Promise<LoadEnd['outcome'] | undefined> {
    let outcome: LoadEnd['outcome'] | undefined
    const seen = running.then((value) => {
      outcome = value
    })
    await settledWithin(this.#world, seen, this.#options.loadWaitMs)
    return outcome
  }

  /** Starts a load. With a `key`, other requests wait for it. */
  #load(request: HttpRequest, { stored, key, isPlain = false }: LoadSettings): PageLoad {
    this.#counts.loads++
    const finished = createDeferred<LoadEnd['outcome']>()
    const load = new PageLoad(request, {
      clock: this.#world.clock,
      maxBodyBytes: this.#options.maxBodyBytes,
      stored,
      isPlain,
      ended: (end) => {
        this.#settle(request, end)
          .catch((error: unknown) => this.#report(request.url, error))
          .finally(() => {
            this.#loads.delete(load)
            if (key !== undefined) this.#unshare(key, finished.promise)
            finished.resolve(end.outcome)
          })
      },
    })
    this.#loads.set(load, finished.promise)
    if (key !== undefined) this.#shared.set(key, finished.promise)
    return load
  }

  async #settle(request: HttpRequest, { outcome, response, head }: LoadEnd): Promise<void> {
    if (response !== undefined) {
      this.#privatePages.delete(audienceKey(request))
      await this.#store(request, response)
    }
    if (request.method === 'GET') {
      if (outcome === 'own') this.#markPrivate(audienceKey(request))
      return
    }
    const hasChanged = head !== undefined && head.status >= 200 && head.status < 400
    if (hasChanged && request.method !== 'HEAD' && !uncachedSafeMethods.includes(request.method)) {
      await Promise.all(changedUrls(request, head).map((url) => this.delete(url)))
    }
  }

  #unshare(key: string, load: Promise<unknown>): void {
    if (this.#shared.get(key) === load) this.#shared.delete(key)
  }

  #markPrivate(key: string): void {
    const [oldest] = this.#privatePages
    if (this.#privatePages.size >= maxPrivatePages && oldest !== undefined) this.#privatePages.delete(oldest)
    this.#privatePages.add(key)
  }

  async #store(request: HttpRequest, response: StoredResponse): Promise<void> {
    const nowMs = this.#world.clock.wallMs()
    const others = (await this.#read(request.url)).filter(
      (other) => matching([other], request) === undefined && usefulMs(other, nowMs) > 0,
    )
    let bytes = 0
    const page = [response, ...others].slice(0, maxVariants).filter(({ body }) => {
      bytes += body.length
      return bytes <= this.#storage.pageBytesMax
    })
    const ttlMs = Math.max(0, ...page.map((each) => usefulMs(each, nowMs)))
    if (ttlMs > 0) await this.#storage.set(keyOf(request.url), page, ttlMs)
  }

  async #read(url: string): Promise<StoredPage> {
    try {
      return (await this.#storage.get(keyOf(url))) ?? []
    } catch (error) {
      this.#report(url, error)
      return []
    }
  }

  /** Logs an error that no client sees, because a stored response was served instead. */
  handlerFailed(url: string, error: unknown): void {
    const message = 'a handler behind the HTTP cache failed; serving the cached response instead'
    logUserError(this.#world, 'warn', message, error, { url })
  }

  #report(url: string, error: unknown): void {
    const message = 'the HTTP cache could not read or write its storage; the request continues without it'
    this.#world.logger.log('warn', message, { url, error: errorText(error) })
  }
}

function isRead({ method }: HttpRequest): boolean {
  return method === 'GET' || method === 'HEAD'
}

function keyOf(url: string): string {
  return url.length <= maxKeyChars ? url : createHash('sha256').update(url).digest('hex')
}

/** A page is often private for users and shared among visitors, so the two do not wait for each other's loads. */
function audienceKey(request: HttpRequest): string {
  return credentialsOf(request).length === 0 ? request.url : `user ${request.url}`
}

function unconditional(request: HttpRequest): HttpRequest {
  const headers = Object.entries(request.headers).filter(([name]) => !conditions.includes(name))
  return { ...request, method: 'GET', headers: Object.fromEntries(headers) }
}

/** The request's own URL, and those of the same origin that the response names (RFC 9111, 4.4). */
function changedUrls({ url }: HttpRequest, { headers }: ResponseHead): readonly string[] {
  const named = ['location', 'content-location'].flatMap((name) => {
    const given = textOf(headers, name)
    return given !== '' && URL.canParse(given, url) ? new URL(given, url) : []
  })
  const { origin } = new URL(url)
  return [url, ...named.filter((each) => each.origin === origin).map(({ href }) => href)]
}
