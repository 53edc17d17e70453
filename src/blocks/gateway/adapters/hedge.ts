import type { Socket } from 'node:net'
import type { ProxyStep } from '../../../core/contracts/http.ts'
import type { Attempt, AttemptEvents } from './attempt.ts'
import type { ReplyHead } from './http-reply-parser.ts'

/** The request whose first attempt is slow. */
export interface HedgeOwner extends AttemptEvents {
  /** Called if the second attempt's reply begins first. */
  hedgeReplied(): void
  hedgeFailed(error: Error): void
}

// The second attempt of a hedged request, which races with a slow first one. It `isAlone` once the first has failed
// or lost, and from then on passes all events to its owner.
export class Hedge implements AttemptEvents {
  readonly step: Extract<ProxyStep, { kind: 'forward' }>
  attempt: Attempt | undefined
  isAlone = false
  readonly #owner: HedgeOwner

  constructor(step: Extract<ProxyStep, { kind: 'forward' }>, owner: HedgeOwner) {
    this.step = step
    this.#owner = owner
  }

  informed(reply: ReplyHead): void {
    if (this.isAlone) this.#owner.informed(reply)
  }

  replied(reply: ReplyHead): void {
    if (!this.isAlone) this.#owner.hedgeReplied()
    this.#owner.replied(reply)
  }

  body(chunk: Buffer, isLast: boolean): void {
    this.#owner.body(chunk, isLast)
  }

  awaiting(): void {
    this.#owner.awaiting()
  }

  completed(trailers: readonly string[]): void {
    this.#owner.completed(trailers)
  }

  switched(reply: ReplyHead, socket: Socket, early: Buffer): void {
    if (!this.isAlone) this.#owner.hedgeReplied()
    this.#owner.switched(reply, socket, early)
  }

  failed(error: Error): void {
    if (this.isAlone) this.#owner.failed(error)
    else this.#owner.hedgeFailed(error)
  }
}
