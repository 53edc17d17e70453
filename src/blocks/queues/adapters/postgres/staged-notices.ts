// Wakes workers once a user's SQL transaction that has added or completed jobs is over. Database libraries do not
// report their commits, so this asks the server, at growing intervals. Workers' polls find any job that it misses.
import { detached } from '../../../../core/base/async-context.ts'
import { reportFailure } from '../../../../core/contracts/background-failure.ts'
import { secondConnectionMs } from '../../../../core/contracts/sql-transaction.ts'
import { settledWithin } from '../../../../core/contracts/waiting.ts'
import type { Timer, World } from '../../../../core/contracts/world.ts'
import type { JobCalls } from './job-calls.ts'

interface Staged {
  /** The id of the user's transaction. */
  readonly writer: string
  readonly queue: string
  /** The job that the transaction completes, if it adds none. */
  readonly ended: string | undefined
}

const pauseMs = { min: 2, max: 250 }
const maxStaged = 1_000

export class StagedNotices {
  readonly #world: World
  readonly #calls: JobCalls
  readonly #staged = new Map<string, Staged>()
  #lastAddMs = 0
  #dueMs = Infinity
  #timer: Timer | undefined
  #isAsking = false
  #isClosed = false

  constructor(world: World, calls: JobCalls) {
    this.#world = world
    this.#calls = calls
  }

  add(staged: Staged): void {
    if (this.#staged.size < maxStaged) this.#staged.set(Object.values(staged).join('/'), staged)
    this.#lastAddMs = this.#world.clock.monotonicMs()
    this.#schedule()
  }

  /** Announces at once, for a program that closes right after its commit. */
  async flush(): Promise<void> {
    if (this.#staged.size > 0) await settledWithin(this.#world, this.#announce(), secondConnectionMs)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /** Sets the timer to half the time since the last `add`, unless it is due sooner already. */
  #schedule(): void {
    const nowMs = this.#world.clock.monotonicMs()
    const delayMs = Math.min(pauseMs.max, pauseMs.min + Math.floor((nowMs - this.#lastAddMs) / 2))
    if (this.#isAsking || this.#isClosed || this.#staged.size === 0 || this.#dueMs <= nowMs + delayMs) return
    this.#dueMs = nowMs + delayMs
    this.#timer?.cancel()
    this.#timer = detached(() => this.#world.timers.after(delayMs, () => void this.#announce()))
  }

  /** Has the server announce the transactions that are over, and keeps those that it reports as open. */
  async #announce(): Promise<void> {
    const announced = [...this.#staged]
    this.#isAsking = true
    const openWriters = await this.#calls
      .select(`${this.#calls.schema}.announce_staged($1)`, [JSON.stringify([...this.#staged.values()])])
      .catch((error: unknown) => {
        const message = 'could not notify workers of a transaction; they will find its jobs by polling'
        if (!this.#isClosed) reportFailure(this.#world, message, error)
        return []
      })
    for (const [key, { writer }] of announced)
      if (!(openWriters as string[]).includes(writer)) this.#staged.delete(key)
    this.#isAsking = false
    this.#dueMs = Infinity
    this.#schedule()
  }
}
