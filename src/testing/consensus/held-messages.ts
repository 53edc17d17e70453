import type { Message } from '../../protocols/raft/types.ts'

interface Send {
  readonly message: Message
  readonly after: number
}

/** Holds each message back until the disk write that it names is durable, as a real node does. */
export class HeldMessages {
  readonly #transmit: (message: Message) => void
  readonly #held: Send[] = []
  #durableSequence = 0

  constructor(transmit: (message: Message) => void) {
    this.#transmit = transmit
  }

  send(effect: Send): void {
    if (effect.after > this.#durableSequence) this.#held.push(effect)
    else this.#transmit(effect.message)
  }

  persisted(sequence: number): void {
    this.#durableSequence = sequence
    for (const effect of this.#held.splice(0)) this.send(effect)
  }
}
