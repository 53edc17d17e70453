import { untilTickMs } from '../../core/contracts/beat.ts'
import type { Calls } from '../polling/calls.ts'
import type { Row } from './library.ts'
import type { Statement } from './postgres-connection.ts'

const tickMs = 250
/** The timers of one tick fire within this time of each other. */
const gatherMs = 3

/**
 * Combines the polls of a client's idle loops into one statement, for use behind a pooler. The statement also checks
 * whether the sweep of leases has work.
 */
export class SharedPoll {
  readonly #calls: Calls<Statement, readonly Row[]>
  readonly #isQuiet: string
  #next: { columns: string[]; values: unknown[]; rows: PromiseWithResolvers<readonly Row[]> } | undefined
  #quietUntilMs = -Infinity

  constructor(calls: Calls<Statement, readonly Row[]>, schema: string) {
    this.#calls = calls
    this.#isQuiet = `${schema}.newest_revision() <= ${schema}.flushed_revision()
  and exists (select from ${schema}.epoch where started = pg_postmaster_start_time())
  and not exists (select from ${schema}.store_leases where expires_at < now() + interval '1 s') as quiet`
  }

  /** Whether a recent poll has found nothing for `late_sweep` to do. */
  get isQuiet(): boolean {
    return this.#calls.world.clock.monotonicMs() < this.#quietUntilMs
  }

  /** Returns a loop's pause. A pause of a tick or more ends at the next tick, so that the loops wake together. */
  pauseMs(wantedMs: number): number {
    return wantedMs < tickMs ? wantedMs : untilTickMs(this.#calls.world.clock, tickMs)
  }

  /** Calls a read-only function, in one attempt. Each call becomes a column, and the first sends the statement. */
  async call(name: string, values: readonly unknown[]): Promise<unknown> {
    const next = (this.#next ??= { columns: [], values: [], rows: Promise.withResolvers() })
    const column = next.columns.length
    const parameters = values.map((_, i) => `$${next.values.length + i + 1}`)
    next.values.push(...values)
    next.columns.push(`${name}(${parameters.join()}) as "${column}"`)
    const { timers, clock } = this.#calls.world
    if (column === 0)
      timers.after(gatherMs, () => {
        this.#next = undefined
        const statement = { text: `select ${next.columns.join()}, ${this.#isQuiet}`, values: next.values }
        this.#calls.run(() => statement, this.#calls.attempt()).then(next.rows.resolve, next.rows.reject)
      })
    const askedMs = clock.monotonicMs()
    const [row] = await next.rows.promise
    this.#quietUntilMs = row?.quiet === true ? askedMs + 1.5 * tickMs : -Infinity
    return row?.[column]
  }
}
