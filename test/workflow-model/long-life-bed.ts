// Hand-written workflows on virtual time, with their runs in keys or in PostgreSQL's tables.
import type { Workflow, WorkflowContext, WorkflowOptions } from '../../src/blocks/workflows/index.ts'
import { openLocalStore } from '../../src/blocks/open-stores.ts'
import { TransactionService } from '../../src/blocks/transactions/index.ts'
import { engine } from '../../src/blocks/workflows/api/workflow-service.ts'
import { placeOf } from '../../src/blocks/workflows/model/run-record.ts'
import { prefixRange, textFromBytes } from '../../src/core/base/bytes.ts'
import { byCreation, readWholeRange } from '../../src/core/block/range-pages.ts'
import type { KeyValue, Store } from '../../src/core/contracts/store.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { CrashingJobs } from './crashing-jobs.ts'
import type { PostgresPlace } from './postgres-place.ts'
import { localStore, partsOfClient, worldOf } from './run-program.ts'
import { VirtualLoop } from './virtual-loop.ts'

const runKeys = prefixRange('/althing/transactions/')

export class LongLifeBed {
  readonly loop: VirtualLoop
  readonly #world: World
  readonly #store: Store
  readonly #jobs: CrashingJobs
  readonly #postgres: PostgresPlace | undefined
  /** Whether the current process reaches the store. */
  link = { isCutOff: false }
  #service: TransactionService | undefined

  static async run(
    postgres: PostgresPlace | undefined,
    body: (bed: LongLifeBed) => Promise<void>,
  ): Promise<void> {
    const random = new SeededRandom(1)
    const loop = new VirtualLoop(random)
    const world = worldOf(loop, random)
    const store = await (postgres?.emptyStore(loop, true) ?? localStore({ openLocalStore }, world, loop))
    try {
      await loop.run(body(new LongLifeBed(loop, world, store, postgres)), 20_000_000)
    } finally {
      await postgres?.endProgram()
    }
  }

  private constructor(loop: VirtualLoop, world: World, store: Store, postgres: PostgresPlace | undefined) {
    this.loop = loop
    this.#world = world
    this.#store = store
    this.#postgres = postgres
    this.#jobs = new CrashingJobs(store, loop, world.random, {
      ...{ crashes: [], outageAt: undefined },
      ...{ onGiveUp() {}, onCrash() {}, onJob() {}, async onCommit() {}, async onTableCommit() {} },
    })
  }

  sleep(ms: number): Promise<void> {
    return this.loop.sleep(ms)
  }

  /** A new process takes the place of the last. */
  async process(): Promise<TransactionService> {
    await this.#stop()
    const { store, jobs } = this.#jobs.reachedBy((this.link = { isCutOff: false }))
    if (this.#postgres !== undefined) this.#postgres.link = this.link
    const parts = partsOfClient({ store, world: this.#world })
    return (this.#service = new TransactionService(parts, jobs))
  }

  /** The ids of the failed runs that `doctor` and the alerts see. */
  async lastFailed(): Promise<string[]> {
    const found = await this.#service?.[engine].parts.search.lastFailed({})
    return found?.map(({ path }) => placeOf(path).id) ?? []
  }

  async deploy<Input, Result>(
    body: (workflow: WorkflowContext, input: Input) => Promise<Result>,
    options: WorkflowOptions = {},
  ): Promise<Workflow<Input, Result>> {
    return (await this.process()).open('flow', body, options)
  }

  /** Returns what restores the runs and their jobs. That stops the process, and the clock stays as it is. */
  async backUp(): Promise<() => Promise<void>> {
    await this.#untilIdle()
    const restoreJobs = this.#jobs.backUp()
    const [kvs, restoreTables] = await Promise.all([this.#keys(), this.#postgres?.backUp()])
    return async () => {
      await this.#stop()
      await restoreTables?.()
      await this.#store.txn({ then: [{ op: 'delete', ...runKeys }] })
      for (const { key, value } of byCreation(kvs))
        await this.#store.txn({ then: [{ op: 'put', key, value }] })
      restoreJobs()
    }
  }

  /** Whether anything that is stored of runs has this text. */
  async holds(text: string): Promise<boolean> {
    const values = (await this.#keys()).map(({ value }) => textFromBytes(value))
    return [...values, ...((await this.#postgres?.rows()) ?? [])].some((value) => value.includes(text))
  }

  async #keys(): Promise<readonly KeyValue[]> {
    return (await readWholeRange(this.#store, runKeys)).kvs
  }

  async #untilIdle(): Promise<void> {
    while (!this.#jobs.isIdle) await this.sleep(10)
  }

  async #stop(): Promise<void> {
    await this.#untilIdle()
    await this.#service?.close()
  }
}
