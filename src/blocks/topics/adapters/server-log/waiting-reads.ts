import type { ReadReply, ReadRequest } from '../../../../core/contracts/log.ts'
import type { World } from '../../../../core/contracts/world.ts'

/** The topic reads that wait for the notice of an append, by the channel on which it comes. */
export class WaitingReads {
  readonly #world: World
  readonly #waiting = new Map<string, Set<() => void>>()

  constructor(world: World) {
    this.#world = world
  }

  /** Reads once. An empty reply is delayed until the next notice since the read began, or the end of the wait. */
  async read(
    channel: string,
    { offset, waitMs }: Required<ReadRequest>,
    signal: AbortSignal,
    readOnce: () => Promise<ReadReply>,
  ): Promise<ReadReply> {
    if (waitMs === 0) return await readOnce()
    const woken = Promise.withResolvers<void>()
    const wake = (): void => woken.resolve()
    const waiters = this.#waiting.get(channel) ?? new Set()
    this.#waiting.set(channel, waiters.add(wake))
    const timer = this.#world.timers.after(waitMs, wake)
    signal.addEventListener('abort', wake)
    try {
      const reply = await readOnce()
      if (reply.next === offset) await woken.promise
      return reply
    } finally {
      timer.cancel()
      signal.removeEventListener('abort', wake)
      waiters.delete(wake)
      if (waiters.size === 0) this.#waiting.delete(channel)
    }
  }

  wake(channel: string): void {
    for (const wake of this.#waiting.get(channel) ?? []) wake()
  }
}
