import { counted } from '../../../core/base/counted.ts'
import { endingWith } from '../../../core/base/ending-with.ts'
import { putJson } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import type { Move } from '../../../core/contracts/block-data.ts'
import { ifError, refusal } from '../../../core/contracts/errors.ts'
import { formatLevelIn, formatLevelKey, newestFormatLevel } from '../../../core/contracts/format-level.ts'
import type { Operation, Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { TopicMoverOptions } from '../../../server/migration/log-mover.ts'
import { covers } from '../../../server/migration/marker.ts'
import { patiently } from '../../../server/migration/patiently.ts'
import type { RunMover, RunSurvey } from '../../../server/migration/run-mover.ts'
import { headerFrom } from '../../queues/job-options.ts'
import { encodeRecord } from '../../queues/job-record.ts'
import { QueueKeys } from '../../queues/queue-keys.ts'
import type { RunRecord } from '../model/run-record.ts'
import { readHead } from '../adapters/keys/key-run-store.ts'
import { moveFences } from '../adapters/keys/move-run.ts'
import { PagedRun } from '../adapters/keys/paged-run.ts'
import { putReceipt, putRun } from '../adapters/keys/put-back.ts'
import { transactionsPrefix } from '../adapters/keys/run-keys.ts'
import { jobKeyOf, redeliveryPrefix } from '../storage/run-jobs.ts'
import type { RunHead } from '../storage/run-store.ts'
import { type RunContents, runFormatOf, type WholeRun } from '../storage/run-tables.ts'
import { moveAllRuns } from '../adapters/leveled/upgrade-runs.ts'

type Write = Parameters<RunMover['copy']>[1]

/** Moves runs in a migration between stores, if either has tables. Runs always travel as keys. */
export class TableRunMover implements RunMover {
  readonly #options: TopicMoverOptions
  readonly #includesRuns: boolean

  constructor(options: TopicMoverOptions) {
    this.#options = options
    this.#includesRuns = covers(options.range, transactionsPrefix)
  }

  async assertNew(): Promise<void> {
    if (!this.#includesRuns) return
    const { runs = 0 } = (await this.#withTables(this.#options.to, (tables) => tables.survey())) ?? {}
    if (runs === 0) return
    const advice = 'use an empty store, or overwrite them (--replace)'
    throw refusal('conflict', `the new store has ${counted(runs, 'workflow run')} already: ${advice}`)
  }

  async survey(): Promise<RunSurvey> {
    const { runs = 0, state = '' } =
      (await this.#withTables(this.#options.from, (tables) => tables.survey())) ?? {}
    if (this.#includesRuns) return { runs, left: [], state }
    return {
      runs: 0,
      left: runs === 0 ? [] : [`${counted(runs, 'workflow run')} outside the prefix`],
      state: '',
    }
  }

  /** Writes the old store's runs to the new one as keys, and then into its tables, if any. False if a copy differs. */
  async copy(move: Move, write: Write): Promise<boolean> {
    if (!this.#includesRuns) return true
    const { from, to, world } = this.#options
    if ((await this.#withTables(from, (tables) => this.#export(tables, move, write))) === false) return false
    await this.#withTables(to, async (tables) => {
      await tables.clear()
      await write([putJson(formatLevelKey, { level: newestFormatLevel, isMoving: true })])
      const parts = { store: to, world: world as World }
      await this.#withRetries(() => moveAllRuns(parts, () => {}))
    })
    return true
  }

  async #export(tables: RunContents, move: Move, write: Write): Promise<boolean> {
    for await (const page of tables.runs()) {
      for (const { run } of page) await moveFences(run.record.steps, move)
      const contents = page.map(({ run }) => contentOf(run.record))
      // Each run's writes must commit in order. So round `i` holds the `i`th transaction of every run.
      const rounds = page.map(putRun)
      for (let i = 0; rounds.some((each) => i < each.length); i++)
        await write(rounds.flatMap((each) => each[i] ?? []))
      await write(page.flatMap((whole) => this.#jobOf(whole)))
      const copies = await Promise.all(page.map(({ run }) => this.#withRetries(() => this.#readBack(run))))
      if (copies.some((copy, i) => copy !== contents[i])) return false
    }
    for await (const page of tables.receipts()) await write(page.flatMap(putReceipt))
    return true
  }

  /** A run that its starter's lease held has no job. The lease does not move, so the run needs one. */
  #jobOf({ isHeld, run: { path, record } }: WholeRun): Operation[] {
    if (!isHeld) return []
    const { world } = this.#options
    const header = headerFrom(
      { key: jobKeyOf(path), priority: record.dispatch.priority },
      world.clock.wallMs(),
    )
    const key = new QueueKeys(record.dispatch.queue).of('inbox', redeliveryPrefix + randomId(world, 16))
    return [{ op: 'put', key, value: encodeRecord(header, JSON.stringify(path)) }]
  }

  async #readBack({ path }: RunHead): Promise<string | undefined> {
    const head = await readHead(this.#options.to, path)
    const run = head && (await PagedRun.read(this.#options.to, head))
    return run && contentOf(run.record)
  }

  /** Calls `use` with the store's tables. Does nothing if the store keeps its runs in keys. */
  async #withTables<T>(store: Store, use: (tables: RunContents) => Promise<T>): Promise<T | undefined> {
    const found = await this.#withRetries(() => store.range({ key: formatLevelKey })).catch(
      ifError('permission-denied'),
    )
    if (formatLevelIn(found?.kvs[0]).level === 1) return undefined
    const tables = (await runFormatOf(store))?.contents()
    if (tables !== undefined) return await endingWith(use(tables), () => tables.close())
    throw refusal('incompatible-peer', 'a store keeps its workflows in tables: give its postgres:// URL')
  }

  #withRetries<T>(attempt: () => Promise<T>): Promise<T> {
    return patiently(this.#options.world, undefined, attempt)
  }
}

function contentOf({ identity, status, input, steps }: RunRecord): string {
  return JSON.stringify([
    identity.nonce,
    status.state,
    input.text,
    status.result,
    steps.map((step) => [step.name, step.state, step.result]),
  ])
}
