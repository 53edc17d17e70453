import { detached } from '../../core/base/async-context.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { every } from '../../core/contracts/every.ts'
import type { BlockTables } from './block-tables.ts'

const everyMs = 60_000

/** Frees deleted data in the background, also that of other clients. It calls the SQL function `step` until done. */
export class Purger {
  readonly #tables: BlockTables
  readonly #step: string
  readonly #closing: AbortSignal
  #isRunning = false
  #isDue = false

  constructor(tables: BlockTables, step: string, closing: AbortSignal) {
    this.#tables = tables
    this.#step = step
    this.#closing = closing
    const timer = every(tables.access.world.timers, everyMs, () => this.wake())
    closing.addEventListener('abort', () => timer.cancel())
  }

  wake(): void {
    this.#isDue = true
    if (!this.#isRunning && this.#tables.identity !== undefined) void detached(() => this.#run())
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    try {
      while (this.#isDue) {
        this.#isDue = false
        if (!(await this.#tables.call<boolean>(this.#step, [], this.#closing))) this.#isDue = true
      }
    } catch (error) {
      reportFailure(
        this.#tables.access.world,
        'could not reclaim the space of deleted data in PostgreSQL; it stays in use until the next cleanup',
        error,
      )
    }
    this.#isRunning = false
  }
}
