// A full sync of a replicated cache with one member, which knows when it is complete. It sends the differences in
// batches, because a full send queue drops frames. A ping after each batch confirms that it has arrived.
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { fanOut } from '../../../protocols/convergent/hash-tree.ts'
import type { ReplicaMessage } from './replica-message.ts'

export interface CatchUpOptions {
  readonly world: Pick<World, 'clock' | 'timers'>
  /** The size limit of the whole cache. */
  readonly maxBytes: number
  /** On the monotonic clock. */
  readonly deadlineMs: number
  nextAsk(): number
  send(messages: readonly ReplicaMessage[]): void
}

const batchBytes = 1024 * 1024
const maxAnswerMs = 5_000

/** An empty request, numbered `asks`. A member of any release answers it, after it has handled all earlier messages. */
export function ping(asks: number): ReplicaMessage {
  return { kind: 'entries', entries: new Map(), wanted: [], asks, answers: 0 }
}

export class CatchUp {
  readonly #options: CatchUpOptions
  /** A message for each leaf of the hash tree that differs. */
  readonly #pending: ReplicaMessage[] = []
  #waiting: { readonly asks: number; resolve(): void } | undefined
  #isBroken = false

  constructor(options: CatchUpOptions) {
    this.#options = options
  }

  /** Resolves with true once both members have everything that either had at the start. */
  async run(compare: ReplicaMessage): Promise<boolean> {
    const leavesPerBatch = Math.ceil((fanOut ** 2 * batchBytes) / this.#options.maxBytes)
    // The last batch is empty. It confirms the entries that the member has asked for.
    for (let batch = [compare]; await this.#confirm(batch); batch = this.#pending.splice(0, leavesPerBatch))
      if (batch.length + this.#pending.length === 0) return true
    return false
  }

  /** Takes the member's message. It keeps the replies to `leaves` for later batches, and returns any others. */
  received(message: ReplicaMessage, replies: readonly ReplicaMessage[]): readonly ReplicaMessage[] {
    if (message.kind === 'entries' && message.answers === this.#waiting?.asks) {
      this.#waiting.resolve()
      this.#waiting = undefined
    }
    if (message.kind !== 'leaves') return replies
    this.#pending.push(...replies)
    return []
  }

  disconnected(): void {
    this.#isBroken = true
    this.#waiting?.resolve()
  }

  async #confirm(batch: readonly ReplicaMessage[]): Promise<boolean> {
    const { world, deadlineMs } = this.#options
    const leftMs = deadlineMs - world.clock.monotonicMs()
    if (this.#isBroken || leftMs <= 0) return false
    const asks = this.#options.nextAsk()
    const answered = Promise.withResolvers<void>()
    this.#waiting = { asks, resolve: () => answered.resolve() }
    this.#options.send([...batch, ping(asks)])
    await settledWithin(world, answered.promise, Math.min(leftMs, maxAnswerMs))
    return this.#waiting === undefined
  }
}
