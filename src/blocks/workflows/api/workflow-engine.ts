import { endingWith } from '../../../core/base/ending-with.ts'
import { anySignal } from '../../../core/base/any-signal.ts'
import { checkedName } from '../../../core/block/names.ts'
import type { EraseStream } from '../../../core/block/run-output.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { forUpkeep } from '../../../core/contracts/beat.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { pause, untilAborted } from '../../../core/contracts/waiting.ts'
import type { QueueServiceOptions } from '../../queues/queue-service.ts'
import { RunDriver, type RunPlace } from '../engine/run-driver.ts'
import type { WorkflowDefinition } from '../engine/definition.ts'
import { KeyRunStore } from '../adapters/keys/key-run-store.ts'
import type { KeyedJobs } from '../storage/keyed-jobs.ts'
import { QueuedJobs } from '../adapters/keys/queued-jobs.ts'
import type { RunAdapter, RunHead, UpdateReply } from '../storage/run-store.ts'
import type { HandleParts, Swept } from './workflow.ts'
import { workflowOptionNames, type WorkflowOptions } from '../engine/workflow-options.ts'
import { HeldTasks } from '../adapters/leveled/held-tasks.ts'
import { LeveledRunStore } from '../adapters/leveled/leveled-run-store.ts'
import type { TableJobs } from '../storage/run-tables.ts'
import type { RunLevel } from '../adapters/leveled/run-level.ts'
import { upkeepDuty } from '../../../core/serverless/upkeep-duty.ts'
import { tellingOfWakes } from '../storage/told-wakes.ts'
import { detached } from '../../../core/base/async-context.ts'
import { readLock } from '../storage/run-locks.ts'
import { openedSearch } from '../encryption/opened-search.ts'
import { SealedRunStore } from '../encryption/sealed-run-store.ts'
import { StoreChanges } from '../storage/store-changes.ts'

export interface WorkflowServiceOptions extends QueueServiceOptions {
  /** @internal Live streams belong to another block. */
  readonly eraseStream?: EraseStream | undefined
}

/** The service that owns the engine. It closes everything in `held` when it closes. */
interface Owner {
  readonly held: Map<object, () => unknown>
  assertOpen(this: void): void
  whileOpen<T>(signal: AbortSignal | undefined, work: (either: AbortSignal) => Promise<T>): Promise<T>
}

const sweepMs = 10_000

const asSwept = (part: Pick<RunAdapter, 'sweep'>): Swept => ({
  sweep: (_, nowMs, signal) => part.sweep(nowMs, signal),
})

/** Wires up the workflow engine of one service: the store of runs, their queues, the workers and the expiry sweeps. */
export class WorkflowEngine {
  readonly queues: QueuedJobs
  readonly driver: RunDriver
  readonly parts: HandleParts
  /** Absent unless the engine has tables for runs. */
  readonly level: RunLevel | undefined
  readonly #owner: Owner
  readonly #sweeps: readonly Swept[]
  readonly #swept = new Set<Swept>()
  readonly #sweepsByName = new Map<string, Swept>()

  constructor(options: WorkflowServiceOptions, testJobs: KeyedJobs | undefined, owner: Owner) {
    const { store, world } = options
    this.#owner = owner
    this.queues = new QueuedJobs(options)
    const jobs = testJobs ?? this.queues
    const hasLevels = 'additionsOf' in jobs && store.control?.runFormat !== undefined
    const leveledStore = hasLevels ? new LeveledRunStore(options, jobs as KeyedJobs & TableJobs) : undefined
    const adapter = leveledStore ?? new KeyRunStore(options, jobs)
    const { encryption } = store
    const sealedStore = encryption && new SealedRunStore(adapter, encryption)
    const ownTasks =
      leveledStore && !testJobs
        ? new HeldTasks(world, leveledStore.level, this.queues, sealedStore)
        : undefined
    this.level = leveledStore?.level
    const driver = new RunDriver({
      world,
      home: store,
      runs: tellingOfWakes(world, sealedStore ?? adapter),
      jobs,
      encryption,
      ownTasks,
      search: adapter.search,
      reporter: { store, world },
      isInMemory: store.capabilities.durability === 'memory',
      awaited: new Map(),
      newStoreChanges: () => new StoreChanges(store),
      heldLock: (key, call) => readLock(store, key, call),
    })
    this.driver = driver
    this.#sweeps = [adapter, adapter.search].map(asSwept)
    owner.held.set(driver, () =>
      endingWith(Promise.all([ownTasks?.close(), this.queues.close(), driver.close()]), async () => {
        await this.level?.close()
      }),
    )
    this.parts = {
      ...driver.parts,
      store,
      search: encryption ? openedSearch(adapter.search, encryption) : adapter.search,
      eraseStream: options.eraseStream,
      openQueue: this.queues.openNotices,
      assertOpen: owner.assertOpen,
      isBusy: (queue) => driver.isBusy(queue),
      keepSwept: (name, swept) => this.#keepSweptFor(name, swept),
      start: (path, record, writes) => driver.start(path, record, writes),
      ended: (path, signal) =>
        driver.awaiting(
          path,
          owner.whileOpen(signal, (either) => this.#ended(path, either)),
        ),
      replied: (path, id, signal) =>
        driver.awaiting(
          path,
          owner.whileOpen(signal, (either) => this.#replied(path, id, either)),
          id,
        ),
    }
  }

  /** Starts a worker, and returns a function that stops it. */
  drive(
    place: RunPlace,
    body: WorkflowDefinition['body'],
    options: WorkflowOptions,
    isUserFunction = false,
  ): () => Promise<void> {
    this.#owner.assertOpen()
    checkedName('name', place.name)
    // `open` has already checked the options of a user's workflow, which may include schemas.
    if (!isUserFunction) assertKnownOptions(options, workflowOptionNames)
    const stop = this.driver.drive(place, { body, isUserFunction }, options)
    for (const swept of this.#sweeps) this.keepSwept(swept)
    return stop
  }

  /** Deletes this kind of expired data in the background, from now on. */
  keepSwept(expiry: Swept): void {
    if (this.#swept.has(expiry)) return
    this.#swept.add(expiry)
    const { store, world } = this.parts
    const sweep = (signal: AbortSignal) => expiry.sweep(store, world.clock.wallMs(), signal)
    if (world.shifts !== undefined)
      return void this.#owner.held.set(expiry, world.shifts.add(upkeepDuty(world, sweepMs, sweep)))
    this.inBackground(async (signal) => {
      for (; !signal.aborted; await pause(forUpkeep(world), sweepMs * (0.5 + world.random.float()), signal))
        await sweep(signal).catch((error: unknown) =>
          loopFailed(world, signal, 'could not remove old transaction records', error),
        )
    })
  }

  inBackground(work: (signal: AbortSignal) => Promise<void>): { close(): Promise<void> } & AsyncDisposable {
    this.#owner.assertOpen()
    const stop = new AbortController()
    const running = detached(() => work(stop.signal))
    const close = async (): Promise<void> => {
      stop.abort()
      await running
      this.#owner.held.delete(stop)
    }
    this.#owner.held.set(stop, close)
    return { close, [Symbol.asyncDispose]: close }
  }

  #keepSweptFor(name: string, swept: Swept): void {
    if (!this.#sweepsByName.has(name))
      this.keepSwept({ sweep: async (...call) => await this.#sweepsByName.get(name)?.sweep(...call) })
    this.#sweepsByName.set(name, swept)
  }

  async #ended(path: string, signal: AbortSignal): Promise<RunHead | undefined> {
    const firstTask = this.driver.firstTask(path)
    const record = firstTask && (await untilAborted(firstTask, signal))
    return record ? { path, record } : await this.parts.runs.ended(path, signal)
  }

  #replied(path: string, id: string, signal: AbortSignal): Promise<UpdateReply | undefined> {
    const { runs } = this.parts
    const over = new AbortController()
    const either = anySignal([signal, over.signal])
    const end = runs.ended(path, either).then(() => undefined)
    return Promise.race([runs.replied(id, either), end]).finally(() => over.abort())
  }
}
