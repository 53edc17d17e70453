// The core of the HTTP cache. It decides whether a request is answered from storage or by the handler behind it (a
// "load"), and lets concurrent requests share one load. A "page" is all stored responses of one URL. It does no HTTP.
import { createHash } from 'node:crypto'
import { errorText } from '../../../core/base/error-text.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { credentialsOf } from './audience.ts'
import { replyFrom } from './conditions.ts'
import { judge, usefulMs } from './freshness.ts'
import { type HttpRequest, type HttpResponse, type ResponseHead, textOf } from './http-message.ts'
import { type LoadEnd, PageLoad } from './page-load.ts'
import type { LoadStart, PageStorage } from './page-storage.ts'
import { matching, selectionOf, storedFor, type StoredPage, type StoredResponse } from './stored-response.ts'

export interface PageCacheOptions {
  readonly maxBodyBytes: number
  /** How long a request waits for the load of another request. */
  readonly loadWaitMs: number
}

/** With a `reply` from the cache, the caller runs any `load` in the background. Otherwise the client waits for it. */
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

interface LoadSettings {
  /** The stored response that the handler may confirm with a 304. */
  readonly stored?: StoredResponse | undefined
  /** If true, the handler gets the client's own conditional headers, instead of those that validate `stored`. */
  readonly isPassThrough?: boolean
  /** Other requests with this key wait for the load. */
  readonly shareKey?: string
}

type CacheWorld = Pick<World, 'clock' | 'timers' | 'logger'>
type Outcome = LoadEnd['outcome']

/** The most responses of one URL, for different values of the headers that `Vary` names. */
const maxVariants = 16
/** How many URLs with private responses are remembered. Requests for them do not wait for one another. */
const maxPrivatePages = 10_000
/** A longer URL is stored under its hash. */
const maxKeyChars = 200

/** Any other method may change the page. */
const safeMethods = ['GET', 'HEAD', 'OPTIONS', 'TRACE']
const conditions = ['if-none-match', 'if-modified-since', 'range', 'if-range']
/** The response to a request with one of these headers is for that client alone. */
const privateHeaders = ['authorization', 'range', 'if-range', 'if-match', 'if-unmodified-since']

export class PageCache {
  readonly #world: CacheWorld
  readonly #storage: PageStorage
  readonly #options: PageCacheOptions
  /** The running loads, each until its response is stored. */
  readonly #loads = new Map<PageLoad, Promise<unknown>>()
  /** The loads that other requests may wait for. */
  readonly #sharedLoads = new Map<string, Promise<Outcome>>()
  readonly #starts = new WeakMap<PageLoad, LoadStart>()
  readonly #privatePages = new Set<string>()
  readonly #counts = { hits: 0, staleHits: 0, loads: 0 }

  constructor(world: CacheWorld, storage: PageStorage, options: PageCacheOptions) {
    this.#world = world
    this.#storage = storage
    this.#options = options
  }

  get statistics(): PageStatistics {
    return { ...this.#counts }
  }

  async answer(request: HttpRequest, canLoadInBackground: boolean): Promise<PageAnswer> {
    if (!isRead(request)) return { load: this.#load(request, { isPassThrough: true }) }
    const answer = await this.#answerRead(request, canLoadInBackground)
    if (answer.load !== undefined && this.#storage.begin !== undefined)
      this.#starts.set(answer.load, await this.#storage.begin(storageKeyOf(request.url)))
    return answer
  }

  /** Serves a stored response if it may. Otherwise it starts a load, or waits for another's and then looks again. */
  async #answerRead(request: HttpRequest, canLoadInBackground: boolean): Promise<PageAnswer> {
    const awaited = new Set<string>()
    for (;;) {
      const page = await this.#read(request.url)
      const stored = storedFor(page, request)
      const verdict = stored === undefined ? 'validate' : judge(stored, this.#world.clock.wallMs())
      if (stored !== undefined && verdict === 'fresh') return { reply: this.#reply(request, stored) }
      // Requests share a load if they have the same audience, and agree in the headers that `Vary` names.
      const shareKey = `${audienceOf(request)}\n${selectionOf(page, request)}`
      const running = this.#sharedLoads.get(shareKey)
      if (stored !== undefined && verdict === 'stale-while-revalidate' && (canLoadInBackground || running)) {
        this.#counts.staleHits++
        const reply = this.#reply(request, stored)
        return running ? { reply } : { reply, load: this.#load(unconditional(request), { stored, shareKey }) }
      }
      const cannotShare = request.method === 'HEAD' || this.#isPrivate(request)
      if (cannotShare) return { load: this.#load(request, { stored, isPassThrough: true }) }
      if (running === undefined) return { load: this.#load(request, { stored, shareKey }) }
      // A request waits only once. If that load has stored nothing that it can use, it calls the handler itself.
      if (awaited.has(shareKey)) return { load: this.#load(request, { stored }) }
      if ((await this.#waitFor(shareKey, running)) !== 'broken') awaited.add(shareKey)
    }
  }

  /** Deletes all responses of the URL, and keeps running loads from storing theirs. */
  async delete(url: string): Promise<void> {
    const reading = [...this.#loads].filter(([{ request }]) => request.url === url && isRead(request))
    for (const [load] of reading) load.outdate()
    await Promise.all(reading.map(([, finished]) => finished))
    await this.#storage.delete(storageKeyOf(url))
  }

  #reply(request: HttpRequest, stored: StoredResponse): HttpResponse {
    this.#counts.hits++
    const reply = replyFrom(stored, request, this.#world.clock.wallMs())
    return { ...reply, headers: { ...reply.headers, 'cache-status': 'althing; hit' } }
  }

  #isPrivate(request: HttpRequest): boolean {
    if (this.#privatePages.has(audienceOf(request))) return true
    return privateHeaders.some((name) => request.headers[name] !== undefined)
  }

  /** Waits up to `loadWaitMs` for a load. A slower one may never end, so later requests no longer wait for it. */
  async #waitFor(shareKey: string, running: Promise<Outcome>): Promise<Outcome | undefined> {
    let outcome: Outcome | undefined
    const ended = running.then((value) => (outcome = value))
    await settledWithin(this.#world, ended, this.#options.loadWaitMs)
    if (outcome === undefined) this.#unshare(shareKey, running)
    return outcome
  }

  #load(request: HttpRequest, { stored, shareKey, isPassThrough = false }: LoadSettings): PageLoad {
    this.#counts.loads++
    const finished = Promise.withResolvers<Outcome>()
    const load = new PageLoad(request, {
      clock: this.#world.clock,
      maxBodyBytes: this.#options.maxBodyBytes,
      stored,
      isPassThrough,
      ended: (end) => {
        this.#settle(load, end)
          .catch((error: unknown) => this.#report(request.url, error))
          .finally(() => {
            this.#loads.delete(load)
            if (shareKey !== undefined) this.#unshare(shareKey, finished.promise)
            finished.resolve(end.outcome)
          })
      },
    })
    this.#loads.set(load, finished.promise)
    if (shareKey !== undefined) this.#sharedLoads.set(shareKey, finished.promise)
    return load
  }

  /** Acts on a load's end: stores its response, notes that the page is private, or deletes what a write has changed. */
  async #settle(load: PageLoad, { outcome, response, head }: LoadEnd): Promise<void> {
    const { request } = load
    if (response !== undefined) {
      this.#privatePages.delete(audienceOf(request))
      await this.#store(request, response, this.#starts.get(load))
    }
    if (request.method === 'GET') {
      if (outcome === 'private') this.#markPrivate(audienceOf(request))
      return
    }
    const hasChanged = head !== undefined && head.status >= 200 && head.status < 400
    if (hasChanged && !safeMethods.includes(request.method))
      await Promise.all(changedUrls(request, head).map((url) => this.delete(url)))
  }

  #unshare(shareKey: string, load: Promise<unknown>): void {
    if (this.#sharedLoads.get(shareKey) === load) this.#sharedLoads.delete(shareKey)
  }

  #markPrivate(audience: string): void {
    const [oldest] = this.#privatePages
    if (this.#privatePages.size >= maxPrivatePages && oldest !== undefined) this.#privatePages.delete(oldest)
    this.#privatePages.add(audience)
  }

  /** Puts the response first in its page, in place of this request's variant. Older ones go if space is short. */
  async #store(request: HttpRequest, response: StoredResponse, start?: LoadStart): Promise<void> {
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
    if (ttlMs > 0) await this.#storage.set(storageKeyOf(request.url), page, ttlMs, start)
  }

  async #read(url: string): Promise<StoredPage> {
    try {
      return (await this.#storage.get(storageKeyOf(url))) ?? []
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

function storageKeyOf(url: string): string {
  return url.length <= maxKeyChars ? url : createHash('sha256').update(url).digest('hex')
}

/** The URL, marked if the request has credentials. A page may be private for users, and shared among visitors. */
function audienceOf(request: HttpRequest): string {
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
