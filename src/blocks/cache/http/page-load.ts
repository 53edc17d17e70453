// One request to the handler behind the HTTP cache. It collects the response for storage, and decides what the client
// gets. The middleware calls `answered`, then `write` for each chunk, and then `end` or `fail`.
import type { Clock } from '../../../core/contracts/world.ts'
import { clientHas, fitTo, replyFrom, type RequestChanges, validating } from './conditions.ts'
import { mayReplaceError, mayStore } from './freshness.ts'
import type { HttpRequest, HttpResponse, ResponseHead } from './http-message.ts'
import { renewed, type StoredResponse, storedResponse } from './stored-response.ts'

export interface LoadEnd {
  /** `shared`: others may get the response. `private`: only its client may. `broken`: it is missing or partial. */
  readonly outcome: 'shared' | 'private' | 'broken'
  /** The response to store. */
  readonly response?: StoredResponse
  /** The status and headers that the handler sent. */
  readonly head?: ResponseHead | undefined
}

/** Where the client's answer comes from. `confirmed` and `stale` both mean the stored response. */
type Answer = 'handler' | 'confirmed' | 'stale' | 'not-modified'

/** After an error, the stored response is served for this long before the handler is tried again. */
const retryAfterErrorMs = 1_000

export interface PageLoadOptions {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly maxBodyBytes: number
  /** The stored response to validate, or to serve instead of an error. */
  readonly stored: StoredResponse | undefined
  /** If true, the handler gets the client's own conditional headers, and the client gets the handler's answer. */
  readonly isPassThrough: boolean
  /** Called once. */
  ended(end: LoadEnd): void
}

export class PageLoad {
  readonly request: HttpRequest
  readonly #options: PageLoadOptions
  readonly #chunks: Uint8Array[] = []
  #bytes = 0
  #head: ResponseHead | undefined
  #isCollecting = false
  #answer: Answer = 'handler'
  #isOver = false

  constructor(request: HttpRequest, options: PageLoadOptions) {
    this.request = request
    this.#options = options
  }

  /** The changes to make to the request's headers before the handler sees it. */
  get changes(): RequestChanges {
    return this.#options.isPassThrough ? {} : validating(this.#options.stored)
  }

  /** Takes the handler's status and headers. After `'hold'`, the client gets the result of {@link end} instead. */
  answered(head: ResponseHead): 'send' | 'hold' {
    this.#head = head
    this.#answer = this.#choose(head)
    const servesStored = this.#answer === 'confirmed' || this.#answer === 'stale'
    this.#isCollecting = !servesStored && mayStore(this.request, head)
    if (!servesStored && !this.#isCollecting) this.#finish('private')
    return this.#answer === 'handler' ? 'send' : 'hold'
  }

  #choose(head: ResponseHead): Answer {
    const { stored, clock, isPassThrough } = this.#options
    if (stored !== undefined && !isPassThrough && head.status === 304) return 'confirmed'
    if (stored !== undefined && head.status >= 500 && mayReplaceError(stored, clock.wallMs())) return 'stale'
    return !isPassThrough && clientHas(this.request, head) ? 'not-modified' : 'handler'
  }

  /** True if the handler's response goes to the client unchanged, and this load needs no more calls. */
  get isOver(): boolean {
    return this.#isOver && this.#answer === 'handler'
  }

  /** Takes a chunk of the handler's body. */
  write(chunk: Uint8Array): void {
    if (!this.#isCollecting) return
    this.#bytes += chunk.length
    // Copy the chunk, since the handler may reuse its buffer.
    this.#chunks.push(new Uint8Array(chunk))
    if (this.#bytes <= this.#options.maxBodyBytes) return
    this.#isCollecting = false
    this.#chunks.length = 0
    this.#finish('private')
  }

  /** Call it when the handler's response is complete. Returns the client's response, if the handler's was held. */
  end(): HttpResponse | undefined {
    const head = this.#head
    const { stored, clock } = this.#options
    const nowMs = clock.wallMs()
    if (head === undefined) return this.fail()
    if (stored !== undefined && this.#answer === 'stale') return this.#serveStale(stored, nowMs)
    if (stored !== undefined && this.#answer === 'confirmed')
      return this.#confirmed(renewed(stored, this.request, head.headers, nowMs), head, nowMs)
    const [first = new Uint8Array()] = this.#chunks
    const body = this.#chunks.length > 1 ? Buffer.concat(this.#chunks) : first
    if (this.#isCollecting) this.#finish('shared', storedResponse(this.request, head, body, nowMs))
    return this.#answer === 'not-modified' ? fitTo(this.request, { ...head, body }) : undefined
  }

  /** Call it if the handler threw, or its response broke off. Returns a stored response to send instead, if any. */
  fail(): HttpResponse | undefined {
    const { stored, clock } = this.#options
    const nowMs = clock.wallMs()
    if (this.#head === undefined && stored !== undefined && mayReplaceError(stored, nowMs))
      return this.#serveStale(stored, nowMs)
    this.#finish('broken')
    return undefined
  }

  /** Call it when the page has changed. Nothing of this load is stored, not even a confirmed response. */
  outdate(): void {
    this.#finish('broken')
  }

  /** Returns the stored response after a 304. A cookie that came with the 304 goes only to this client. */
  #confirmed(response: StoredResponse, { headers }: ResponseHead, nowMs: number): HttpResponse {
    if (mayStore(this.request, response)) this.#finish('shared', response)
    else this.#finish('private')
    const reply = replyFrom(response, this.request, nowMs)
    const cookies = headers['set-cookie']
    return cookies === undefined ? reply : { ...reply, headers: { ...reply.headers, 'set-cookie': cookies } }
  }

  #serveStale(stored: StoredResponse, nowMs: number): HttpResponse {
    this.#finish('shared', { ...stored, trustedUntilMs: nowMs + retryAfterErrorMs })
    return replyFrom(stored, this.request, nowMs)
  }

  #finish(outcome: LoadEnd['outcome'], response?: StoredResponse): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#options.ended({ outcome, head: this.#head, ...(response === undefined ? {} : { response }) })
  }
}
