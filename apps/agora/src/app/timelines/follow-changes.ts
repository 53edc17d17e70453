import { setTimeout as wait } from 'node:timers/promises'
import type { Agora } from '../agents/agora.ts'
import type { Audience } from './audience.ts'

const maxConcurrentChecks = 32

/** An agent may be connected to this worker and change its follows through another. */
export class FollowChanges {
  readonly #agora: Agora
  readonly #audience: Audience
  readonly #warn: (error: unknown) => void
  readonly #due = new Set<string>()
  #running = 0
  #isClosed = false

  constructor(agora: Agora, audience: Audience, warn: (error: unknown) => void) {
    this.#agora = agora
    this.#audience = audience
    this.#warn = warn
  }

  /** Asks the agent whom it follows, if it is connected here and `version` is news. */
  check(handle: string, version = Infinity): void {
    if (!this.#audience.isBehind(handle, version)) return
    this.#due.add(handle)
    if (this.#running < maxConcurrentChecks) void this.#work()
  }

  close(): void {
    this.#isClosed = true
  }

  async #work(): Promise<void> {
    this.#running += 1
    for (const handle of this.#due) {
      this.#due.delete(handle)
      if (this.#isClosed || !this.#audience.has(handle)) continue
      try {
        this.#audience.followsChanged(handle, await this.#agora.identify(handle))
      } catch (error) {
        if (!this.#isClosed) this.#warn(error)
        await wait(1_000, undefined, { ref: false })
        this.#due.add(handle)
      }
    }
    this.#running -= 1
  }
}
