import type { ChordEffect, ChordMessage, ChordOptions, ChordPeer } from './types.ts'

type Body<T> = T extends unknown ? Omit<T, 'from' | 'to' | 'request'> : never
export type MessageBody = Body<ChordMessage>

/**
 * What a timeout says about a peer. `dead`: it has crashed. `slow`: prefer other peers. `nothing`: it may itself be
 * waiting for others.
 */
export type Silence = 'dead' | 'slow' | 'nothing'

/** A peer that must ask others before it answers gets this many times the usual tries. */
const waitingRounds = 4

interface PendingRequest {
  readonly message: ChordMessage
  readonly triesLeft: number
  readonly deadlineMs: number
  answered(reply: ChordMessage): void
  gaveUp(): void
}

/** Sends a Chord node's messages and matches replies to requests. It also holds the current step's time and effects. */
export class Messenger {
  readonly self: ChordPeer
  nowMs: number
  /** The requests in flight, by number. All timeouts have the same length, so the map is ordered by deadline. */
  readonly #pending = new Map<number, PendingRequest>()
  readonly #timeoutMs: number
  #lastRequest: number
  readonly #tries: number
  readonly #onSilence: (peer: ChordPeer, silence: Silence) => void
  #effects: ChordEffect[] = []

  constructor(
    { self, timeoutMs, tries }: ChordOptions,
    nowMs: number,
    onSilence: (peer: ChordPeer, silence: Silence) => void,
  ) {
    this.self = self
    this.nowMs = nowMs
    this.#tries = tries
    this.#onSilence = onSilence
    this.#timeoutMs = timeoutMs
    // Request numbers start from the time, so that replies sent before a restart match no new request.
    this.#lastRequest = Math.floor(nowMs) * 1_024
  }

  get nextDeadlineMs(): number {
    const [oldest] = this.#pending.values()
    return oldest?.deadlineMs ?? Number.POSITIVE_INFINITY
  }

  takeEffects(): ChordEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  emit(effect: ChordEffect): void {
    this.#effects.push(effect)
  }

  tick(): void {
    for (const [request, pending] of this.#pending) {
      if (pending.deadlineMs > this.nowMs) return
      this.#pending.delete(request)
      if (pending.triesLeft > 1) this.#sendRequest({ ...pending, triesLeft: pending.triesLeft - 1 })
      else pending.gaveUp()
    }
  }

  /** Delivers a reply, unless it is late, a duplicate, or misdirected. */
  answered(reply: ChordMessage): void {
    const pending = this.#pending.get(reply.request)
    if (pending?.message.to.id !== reply.from.id) return
    this.#pending.delete(reply.request)
    pending.answered(reply)
  }

  /** Sends a request, and resends it after each timeout unless `silence` is `slow`. Requests must be idempotent. */
  ask(
    to: ChordPeer,
    body: MessageBody,
    failed: () => void,
    answered: (reply: ChordMessage) => void,
    silence: Silence = 'dead',
  ): void {
    this.#lastRequest += 1
    const message = { ...body, from: this.self, to, request: this.#lastRequest }
    const triesLeft = { dead: this.#tries, slow: 1, nothing: this.#tries * waitingRounds }[silence]
    const gaveUp = (): void => {
      // With only one try allowed, a single timeout is already all the evidence of a crash that there can be.
      this.#onSilence(to, silence === 'slow' && this.#tries === 1 ? 'dead' : silence)
      failed()
    }
    this.#sendRequest({ message, triesLeft, answered, gaveUp })
  }

  reply({ from, request }: ChordMessage, body: MessageBody): void {
    this.emit({ type: 'send', message: { ...body, from: this.self, to: from, request } })
  }

  send(to: ChordPeer, body: MessageBody): void {
    this.emit({ type: 'send', message: { ...body, from: this.self, to, request: 0 } })
  }

  #sendRequest(request: Omit<PendingRequest, 'deadlineMs'>): void {
    const { message } = request
    this.#pending.set(message.request, { ...request, deadlineMs: this.nowMs + this.#timeoutMs })
    this.emit({ type: 'send', message })
  }
}
