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
import { type LoadEnd, PageLoad } from './page-load.ts'
import type { PageStorage } from './page-storage.ts'
import { matching, selectionOf, storedFor, type StoredPage, type StoredResponse } from './stored-response.ts'

export interface PageCacheOptions {
  readonly maxBodyBytes: number
  /** So long a request waits for the load of another. */
  readonly loadWaitMs: number
}

/** `reply`: from the cache; `load` then renews it, and nobody waits for it. Without `reply`, the client waits for the `load`. */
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

/** Responses of one URL, for different values of what `Vary` names. */
const maxVariants = 16
/** URLs whose responses are for one client each. Requests for them do not wait for one another. */
const maxOwnPages = 10_000
/** URLs up to this are keys as they are. */
const maxKeyChars = 200

/** Safe methods whose answers are never kept. Every other one but GET and HEAD may change the page. */
const passedOn = ['OPTIONS', 'TRACE']
const conditions = ['if-none-match', 'if-modified-since', 'range', 'if-range']
/** The handler answers a request with one of these for its client alone. */
const ownHeaders = ['authorization', 'range', 'if-range', 'if-match', 'if-unmodified-since']

/** Decides what comes from the cache and what from the handler behind it. It does no HTTP itself. */
export class PageCache {
  readonly #world: Pick<World, 'clock' | 'timers' | 'logger'>
  readonly #storage: PageStorage
  readonly #options: PageCacheOptions
  /** Each until its response is stored. */
  readonly #loads = new Map<PageLoad, Promise<unknown>>()
  /** Loads that others wait for. */
  readonly #shared = new Map<string, Promise<LoadEnd['outcome']>>()
  readonly #ownPages = new Set<string>()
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

  /** `canRenew`: the caller can carry out a load that no client waits for. */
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
      if (
        stored !== undefined &&
        verdict === 'stale-while-revalidate' &&
        (canRenew || running !== undefined)
      ) {
        this.#counts.staleHits++
        const reply = this.#reply(request, stored)
        return running === undefined
          ? { reply, load: this.#load(unconditional(request), { stored, key }) }
          : { reply }
      }
      if (method === 'HEAD' || this.#isOwn(request))
        return { load: this.#load(request, { stored, isPlain: true }) }
      if (running === undefined) return { load: this.#load(request, { stored, key }) }
      if (awaited.has(key)) return { load: this.#load(request, { stored }) }
      const outcome = await this.#outcomeOf(running)
      // It may never end, so later requests do not wait for it.
      if (outcome === undefined) this.#unshare(key, running)
      if (outcome !== 'broken') awaited.add(key)
    }
  }

  /** Deletes all responses of the URL, and keeps out those under way. */
  async delete(url: string): Promise<void> {
    const reading = [...this.#loads].filter(([{ request }]) => request.url === url && isRead(request))
    for (const [load] of reading) load.outdate()
    await Promise.all(reading.map(([, over]) => over))
    await this.#storage.delete(keyOf(url))
  }

  #reply(request: HttpRequest, stored: StoredResponse): HttpResponse {
    this.#counts.hits++
    const reply = replyFrom(stored, request, this.#world.clock.wallMs())
    return { ...reply, headers: { ...reply.headers, 'cache-status': 'althing; hit' } }
  }

  #isOwn(request: HttpRequest): boolean {
    const { headers } = request
    return this.#ownPages.has(audienceKey(request)) || ownHeaders.some((name) => headers[name] !== undefined)
  }

  /** `undefined`: the load takes too long to wait for. */
  async #outcomeOf(running: Promise<LoadEnd['outcome']>): Promise<LoadEnd['outcome'] | undefined> {
    let outcome: LoadEnd['outcome'] | undefined
    const seen = running.then((value) => {
      outcome = value
    })
    await settledWithin(this.#world, seen, this.#options.loadWaitMs)
    return outcome
  }

  /** With a `key`, other requests wait for this one. */
  #load(
    request: HttpRequest,
    {
      stored,
      key,
      isPlain = false,
    }: { stored?: StoredResponse | undefined; key?: string; isPlain?: boolean },
  ): PageLoad {
    this.#counts.loads++
    const over = createDeferred<LoadEnd['outcome']>()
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
            if (key !== undefined) this.#unshare(key, over.promise)
            over.resolve(end.outcome)
          })
      },
    })
    this.#loads.set(load, over.promise)
    if (key !== undefined) this.#shared.set(key, over.promise)
    return load
  }

  async #settle(request: HttpRequest, { outcome, response, head }: LoadEnd): Promise<void> {
    if (response !== undefined) {
      this.#ownPages.delete(audienceKey(request))
      await this.#store(request, response)
    }
    if (request.method === 'GET') {
      if (outcome === 'own') this.#markOwn(audienceKey(request))
      return
    }
    const hasChanged = head !== undefined && head.status >= 200 && head.status < 400
    if (hasChanged && request.method !== 'HEAD' && !passedOn.includes(request.method)) {
      await Promise.all(changedUrls(request, head).map((url) => this.delete(url)))
    }
  }

  #unshare(key: string, load: Promise<unknown>): void {
    if (this.#shared.get(key) === load) this.#shared.delete(key)
  }

  #markOwn(key: string): void {
    const [oldest] = this.#ownPages
    if (this.#ownPages.size >= maxOwnPages && oldest !== undefined) this.#ownPages.delete(oldest)
    this.#ownPages.add(key)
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

  /** For an error that no client sees, because a stored response stands in. */
  handlerFailed(url: string, error: unknown): void {
    logUserError(
      this.#world,
      'warn',
      'a handler behind the HTTP cache failed; serving the cached response instead',
      error,
      { url },
    )
  }

  #report(url: string, error: unknown): void {
    this.#world.logger.log(
      'warn',
      'the HTTP cache could not read or write its storage; the request continues without it',
      {
        url,
        error: errorText(error),
      },
    )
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
