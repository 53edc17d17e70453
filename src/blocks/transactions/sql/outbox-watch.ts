import { noteFailure } from '../../../core/contracts/background-failure.ts'
import { neverMs, type SqlTable } from '../../workflows/sql/sql-table.ts'
import { type OutboxOwners, tagColumn } from './outbox-owners.ts'

const checkEveryMs = 10_000

/** Reports outbox rows that no relay will send. `doctor` cannot reach the table, so it relies on these reports. */
export class OutboxWatch<Connection> {
  readonly #table: SqlTable<Connection>
  readonly #owners: OutboxOwners
  #checkedMs: number | undefined
  /** The oldest row of each other outbox in the table, by tag, at the previous check. */
  #oldest = new Map<string, string>()
  #hasWarned = false

  constructor(table: SqlTable<Connection>, owners: OutboxOwners) {
    this.#table = table
    this.#owners = owners
  }

  /** Checks the table, unless the previous check was less than 10 seconds ago. */
  async look(signal: AbortSignal): Promise<void> {
    const { world, name } = this.#table
    const nowMs = world.clock.monotonicMs()
    if (nowMs - (this.#checkedMs ??= nowMs) < checkEveryMs) return
    this.#checkedMs = nowMs
    const parked = `select seq from TABLE where due_ms = ? and ${this.#owners.isOwn} limit 1`
    if ((await this.#table.alone(parked, neverMs)).rows.length > 0) {
      const message = `the outbox table ${name} has parked messages: see outbox.deadLetters(), then replay or drop them`
      noteFailure(world.logger, message, undefined, { isDeadLetter: true })
    }
    if (!(await this.#owners.lacksRelay(await this.#stalledTags(), signal))) return
    const message = `the outbox table ${name} has messages of another outbox, which has no relay: start one under the name that added them`
    noteFailure(world.logger, message, undefined, { table: name })
    if (!this.#hasWarned) world.logger.log('warn', message, { outbox: this.#owners.name })
    this.#hasWarned = true
  }

  /** The tags of the other outboxes that have sent nothing since the previous check. */
  async #stalledTags(): Promise<string[]> {
    const sql = `select ${tagColumn} as tag, min(seq) as seq from TABLE where due_ms = 0 and not ${this.#owners.isOwn} group by ${tagColumn} limit 100`
    const { rows } = await this.#table.alone<{ tag: string; seq: string | number }>(sql)
    const before = this.#oldest
    this.#oldest = new Map(rows.map(({ tag, seq }) => [tag, String(seq)]))
    return [...this.#oldest].filter(([tag, seq]) => before.get(tag) === seq).map(([tag]) => tag)
  }
}
