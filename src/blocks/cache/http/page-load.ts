import type { Clock } from '../../../core/contracts/world.ts'
import { clientHas, fitTo, replyFrom, type RequestChanges, validating } from './conditions.ts'
import { mayReplaceError, mayStore } from './freshness.ts'
import type { HttpRequest, HttpResponse, ResponseHead } from './http-message.ts'
import { renewed, type StoredResponse, storedResponse } from './stored-response.ts'

export interface LoadEnd {
  /** `kept`: others may have the response. `own`: it is for its client alone. `broken`: there was none, or only a part. */
  readonly outcome: 'kept' | 'own' | 'broken'
  /** To be stored. */
  readonly response?: StoredResponse
  /** Of the handler. */
  readonly head?: ResponseHead | undefined
}

/** Where the client's answer comes from: `confirmed` and `stale` are the stored response. */
type Answer = 'handler' | 'confirmed' | 'stale' | 'not-modified'

/** After an error of the handler. */
const restMs = 1_000

export interface PageLoadOptions {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly maxBodyBytes: number
  /** What is to be validated, or to stand in for an error. */
  readonly stored: StoredResponse | undefined
  /** The handler gets the client's own conditions, and the client its answer. */
  readonly isPlain: boolean
  /** Called once. */
  ended(end: LoadEnd): void
}

/** One request to the handler behind the cache. Calls come in the order `answered`, `write`*, then `end` or `fail`. */
export class PageLoad {
  readonly request: HttpRequest
  readonly #options: PageLoadOptions
  readonly #chunks: Uint8Array[] = []
  #bytes = 0
  #head: ResponseHead | undefined
  #isKept = false
  #answer: Answer = 'handler'
  #isOver = false

  constructor(request: HttpRequest, options: PageLoadOptions) {
    this.request = request
    this.#options = options
  }

  /** To make to the request before the handler sees it. */
  get changes(): RequestChanges {
    return this.#options.isPlain ? {} : validating(this.#options.stored)
  }

  /** The head of the handler's response. `'hold'`: the client gets what {@link end} returns, not this response. */
  answered(head: ResponseHead): 'send' | 'hold' {
    this.#head = head
    this.#answer = this.#choose(head)
    const isStored = this.#answer === 'confirmed' || this.#answer === 'stale'
    this.#isKept = !isStored && mayStore(this.request, head)
    if (!isStored && !this.#isKept) this.#finish('own')
    return this.#answer === 'handler' ? 'send' : 'hold'
  }

  #choose(head: ResponseHead): Answer {
    const { stored, clock, isPlain } = this.#options
    if (stored !== undefined && !isPlain && head.status === 304) return 'confirmed'
    if (stored !== undefined && head.status >= 500 && mayReplaceError(stored, clock.wallMs())) return 'stale'
    return !isPlain && clientHas(this.request, head) ? 'not-modified' : 'handler'
  }

  /** The handler's response goes to its client as it is, and nothing more is to be told here. */
  get isOver(): boolean {
    return this.#isOver && this.#answer === 'handler'
  }

  /** A piece of the handler's body. */
  write(chunk: Uint8Array): void {
    if (!this.#isKept) return
    this.#bytes += chunk.length
    // A writer may use its buffer again.
    this.#chunks.push(new Uint8Array(chunk))
    if (this.#bytes <= this.#options.maxBodyBytes) return
    this.#isKept = false
    this.#chunks.length = 0
    this.#finish('own')
  }

  /** The handler's response is complete. Returns what the client gets in its place, if it was held. */
  end(): HttpResponse | undefined {
    const head = this.#head
    const { stored, clock } = this.#options
    const nowMs = clock.wallMs()
    if (head === undefined) return this.fail()
    if (stored !== undefined && this.#answer === 'stale') return this.#standIn(stored, nowMs)
    if (stored !== undefined && this.#answer === 'confirmed') {
      return this.#confirmed(renewed(stored, this.request, head.headers, nowMs), head, nowMs)
    }
    const [first = new Uint8Array()] = this.#chunks
    const body = this.#chunks.length > 1 ? Buffer.concat(this.#chunks) : first
    if (this.#isKept) this.#finish('kept', storedResponse(this.request, head, body, nowMs))
    return this.#answer === 'not-modified' ? fitTo(this.request, { ...head, body }) : undefined
  }

  /** The handler threw, or its response broke off. Returns what the client gets in its place, if there is anything. */
  fail(): HttpResponse | undefined {
    const { stored, clock } = this.#options
    const nowMs = clock.wallMs()
    if (this.#head === undefined && stored !== undefined && mayReplaceError(stored, nowMs)) {
      return this.#standIn(stored, nowMs)
    }
    this.#finish('broken')
    return undefined
  }

  /** The page has changed: nothing of this load is kept, not even the stored response that it was to confirm. */
  outdate(): void {
    this.#finish('broken')
  }

  /** The stored response after a 304. A cookie that came with it is for this client alone. */
  #confirmed(response: StoredResponse, { headers }: ResponseHead, nowMs: number): HttpResponse {
    if (mayStore(this.request, response)) this.#finish('kept', response)
    else this.#finish('own')
    const reply = replyFrom(response, this.request, nowMs)
    const cookies = headers['set-cookie']
    return cookies === undefined ? reply : { ...reply, headers: { ...reply.headers, 'set-cookie': cookies } }
  }

  /** The stored response, in place of an error. The handler then has a rest before it is asked again. */
  #standIn(stored: StoredResponse, nowMs: number): HttpResponse {
    this.#finish('kept', { ...stored, trustedUntilMs: nowMs + restMs })
    return replyFrom(stored, this.request, nowMs)
  }

  #finish(outcome: LoadEnd['outcome'], response?: StoredResponse): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#options.ended({ outcome, head: this.#head, ...(response === undefined ? {} : { response }) })
  }
}
