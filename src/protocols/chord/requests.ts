import type { ChordMessage, ChordPeer } from './types.ts'

export interface ChordRequest {
  readonly to: ChordPeer
  /** How many times to send the request before giving up on the peer. */
  readonly tries: number
  send(): void
  answered(message: ChordMessage): void
  failed(): void
}

interface Pending {
  readonly request: ChordRequest
  readonly triesLeft: number
  readonly deadlineMs: number
}

/** A Chord node's requests in flight. All timeouts have the same length, so the map is ordered by deadline. */
export class Requests {
  readonly #pending = new Map<number, Pending>()
  readonly #timeoutMs: number
  #lastNumber: number

  /** Request numbers start from the time, so that replies sent before a restart match no new request. */
  constructor(timeoutMs: number, nowMs: number) {
    this.#timeoutMs = timeoutMs
    this.#lastNumber = Math.floor(nowMs) * 1_024
  }

  get nextDeadlineMs(): number {
    for (const { deadlineMs } of this.#pending.values()) return deadlineMs
    return Number.POSITIVE_INFINITY
  }

  nextNumber(): number {
    this.#lastNumber += 1
    return this.#lastNumber
  }

  begin(number: number, request: ChordRequest, nowMs: number): void {
    this.#try(number, request, request.tries, nowMs)
  }

  /** Delivers a reply. Returns false if no request waits for it: it is late, a duplicate, or misdirected. */
  answered(message: ChordMessage): boolean {
    const pending = this.#pending.get(message.request)
    if (pending === undefined || pending.request.to.id !== message.from.id) return false
    this.#pending.delete(message.request)
    pending.request.answered(message)
    return true
  }

  tick(nowMs: number): void {
    for (const [number, { request, triesLeft, deadlineMs }] of this.#pending) {
      if (deadlineMs > nowMs) return
      this.#pending.delete(number)
      if (triesLeft > 1) this.#try(number, request, triesLeft - 1, nowMs)
      else request.failed()
    }
  }

  #try(number: number, request: ChordRequest, triesLeft: number, nowMs: number): void {
    this.#pending.set(number, { request, triesLeft, deadlineMs: nowMs + this.#timeoutMs })
    request.send()
  }
}
