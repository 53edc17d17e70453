import { Requests } from './requests.ts'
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

/** Sends a Chord node's messages and matches replies to requests. It also holds the current step's time and effects. */
export class Messenger {
  readonly self: ChordPeer
  nowMs: number
  readonly #requests: Requests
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
    this.#requests = new Requests(timeoutMs, nowMs)
  }

  get nextDeadlineMs(): number {
    return this.#requests.nextDeadlineMs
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
    this.#requests.tick(this.nowMs)
  }

  answered(message: ChordMessage): void {
    this.#requests.answered(message)
  }

  /** Sends a request, and resends it after each timeout unless `silence` is `slow`. Requests must be idempotent. */
  ask(
    to: ChordPeer,
    body: MessageBody,
    failed: () => void,
    answered: (reply: ChordMessage) => void,
    silence: Silence = 'dead',
  ): void {
    const request = this.#requests.nextNumber()
    const message = { ...body, from: this.self, to, request }
    const tries = { dead: this.#tries, slow: 1, nothing: this.#tries * waitingRounds }[silence]
    const send = (): void => this.emit({ type: 'send', message })
    const gaveUp = (): void => {
      // With only one try allowed, a single timeout is already all the evidence of a crash that there can be.
      this.#onSilence(to, silence === 'slow' && this.#tries === 1 ? 'dead' : silence)
      failed()
    }
    this.#requests.begin(request, { to, tries, send, answered, failed: gaveUp }, this.nowMs)
  }

  reply({ from, request }: ChordMessage, body: MessageBody): void {
    this.emit({ type: 'send', message: { ...body, from: this.self, to: from, request } })
  }

  send(to: ChordPeer, body: MessageBody): void {
    this.emit({ type: 'send', message: { ...body, from: this.self, to, request: 0 } })
  }
}
