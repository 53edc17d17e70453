import type { ReadReply, ReadRequest } from '../../../../core/contracts/log.ts'
import type { World } from '../../../../core/contracts/world.ts'

/** The reads that wait for a notice of an append, by the channel on which it comes. */
export class WaitingReads {
  readonly #world: World
  readonly #waiting = new Map<string, Set<() => void>>()

  constructor(world: World) {
    this.#world = world
  }

  /** Looks once. If there is nothing, resolves only at the next notice since the look began, or when the wait is over. */
  async read(
    channel: string,
    { offset, waitMs }: Required<ReadRequest>,
    signal: AbortSignal,
    look: () => Promise<ReadReply>,
  ): Promise<ReadReply> {
    if (waitMs === 0) return await look()
    let wake = (): void => undefined
    const woken = new Promise<void>((resolve) => (wake = () => resolve()))
    const others = this.#waiting.get(channel) ?? new Set()
    this.#waiting.set(channel, others.add(wake))
    const timer = this.#world.timers.after(waitMs, wake)
    signal.addEventListener('abort', wake)
    try {
      const reply = await look()
      if (reply.next === offset) await woken
      return reply
    } finally {
      timer.cancel()
      signal.removeEventListener('abort', wake)
      others.delete(wake)
      if (others.size === 0) this.#waiting.delete(channel)
    }
  }

  wake(channel: string): void {
    for (const wake of this.#waiting.get(channel) ?? []) wake()
  }
}
