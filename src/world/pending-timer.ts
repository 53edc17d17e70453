import type { Timer } from '../core/contracts/world.ts'

/** A timer in a circular list, oldest first. Each store call sets one, and a `Set` would slow reads by a tenth. */
export class PendingTimer implements Timer {
  readonly isAwaited: boolean
  /** How late the timer may fire under fake timers. */
  readonly slackMs: number
  dueMs = 0
  native: Timer | undefined
  #callback: (() => void) | undefined
  #previous: PendingTimer = this
  #next: PendingTimer = this

  /** Without arguments, this creates the head of a new list. */
  constructor(head?: PendingTimer, callback?: () => void, isAwaited = false, slackMs = 0) {
    this.#callback = callback
    this.isAwaited = isAwaited
    this.slackMs = slackMs
    if (head === undefined) return
    this.#next = head
    this.#previous = head.#previous
    this.#previous.#next = this
    head.#previous = this
  }

  readonly fire = (): void => {
    const callback = this.#callback
    this.cancel()
    callback?.()
  }

  cancel(): void {
    this.native?.cancel()
    this.#callback = undefined
    this.#previous.#next = this.#next
    this.#next.#previous = this.#previous
    this.#previous = this.#next = this
  }

  *[Symbol.iterator](): Generator<PendingTimer> {
    for (let each = this.#next; each !== this; each = each.#next) yield each
  }
}
