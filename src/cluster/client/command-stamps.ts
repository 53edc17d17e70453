import type { SessionStamp } from '../../core/model/types.ts'

/** The stamp of a command that awaits its reply. It is a node of a linked list, ordered by sequence number. */
export interface OutstandingStamp extends SessionStamp {
  isSettled: boolean
  before: OutstandingStamp | undefined
  after: OutstandingStamp | undefined
}

/**
 * Gives each command of a client session a stamp: its number, and the number up to which all have ended. With these,
 * nodes recognize a retry, and forget the replies that no longer matter.
 */
export class CommandStamps {
  readonly session: number
  #next = 1
  #first: OutstandingStamp | undefined
  #last: OutstandingStamp | undefined

  constructor(session: number) {
    this.session = session
  }

  /** How many commands were numbered from the oldest outstanding one on. The store keeps a reply for each. */
  get unacknowledged(): number {
    return this.#next - (this.#first?.sequence ?? this.#next)
  }

  take(): OutstandingStamp {
    const acknowledged = (this.#first?.sequence ?? this.#next) - 1
    const sequence = this.#next++
    const { session } = this
    const before = this.#last
    const stamp = { session, sequence, acknowledged, isSettled: false, before, after: undefined }
    if (before === undefined) this.#first = stamp
    else before.after = stamp
    this.#last = stamp
    return stamp
  }

  /** Releases a stamp once its reply has arrived, or its call has given up. */
  settle(stamp: OutstandingStamp): void {
    if (stamp.isSettled) return
    stamp.isSettled = true
    const { before, after } = stamp
    if (before === undefined) this.#first = after
    else before.after = after
    if (after === undefined) this.#last = before
    else after.before = before
    // Unlink it, since an old-generation object would keep its younger neighbours from being collected.
    stamp.before = stamp.after = undefined
  }
}
