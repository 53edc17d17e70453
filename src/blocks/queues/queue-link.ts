// A `QueueLink` is one process's connection to one queue in the job store. Producers, workers and operators' commands
// all read and write through it. It takes job ids escaped, as they appear in store keys.
import { nameOfSegment } from '../../core/block/names.ts'
import { fenceCompare, fencedTxn, fencesOf } from '../../core/contracts/fenced-txn.ts'
import type {
  EndedState,
  JobChange,
  JobCommand,
  JobQuery,
  JobStep,
  JobStepReply,
  QueueChange,
  QueueStatus,
  StoredJob,
} from '../../core/contracts/job-store.ts'
import {
  type CallOptions,
  type Compare,
  limitsOf,
  type Operation,
  type Store,
  type WriteOptions,
} from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { type MigratingJobs, openJobs } from './adapters/open-jobs.ts'
import { pagesOf } from './job-store-calls.ts'
import { JobBatcher, type StepOutcome } from './job-batcher.ts'
import { moveDispatchedQueue } from './migrations/dispatched-queue.ts'
import type { DebounceWrite } from './job-debouncer.ts'
import { JobIntake } from './job-intake.ts'
import { QueueHolds } from './queue-holds.ts'
import { QueueKeys } from './queue-keys.ts'
import { endingWith } from '../../core/base/ending-with.ts'

/** An update of one job, with the other writes that must commit atomically with it. */
export interface JobUpdate {
  readonly change: JobChange
  readonly commands?: readonly JobCommand[] | undefined
  readonly txn?: JobStep['txn']
}

/** Adds store conditions and writes to an update. */
export function withWrites(
  update: JobUpdate,
  compare: readonly Compare[],
  then: readonly Operation[],
): JobUpdate {
  if (compare.length + then.length === 0) return update
  const { txn = { compare: [], then: [] } } = update
  return { ...update, txn: { compare: [...txn.compare, ...compare], then: [...txn.then, ...then] } }
}

const maxLinks = 1_000
const maxTrim = 1_000

/** Opens a store's job storage and shares it between queues. */
export class QueueLinks {
  readonly jobs: MigratingJobs
  readonly store: Store
  readonly world: World
  readonly #links = new Map<string, QueueLink>()

  constructor(store: Store, world: World) {
    this.store = store
    this.world = world
    this.jobs = openJobs(store, world, (jobs, queue, call) =>
      moveDispatchedQueue(new QueueLink({ store, world, jobs }, new QueueKeys(nameOfSegment(queue))), call),
    )
  }

  /** Returns the shared link to a queue, so that its users' writes are batched. An evicted link remains usable. */
  to(name: string): QueueLink {
    const link = this.#links.get(name) ?? new QueueLink(this, new QueueKeys(name))
    if (this.#links.size > maxLinks) this.#links.clear()
    this.#links.set(name, link)
    return link
  }

  /** Waits for the writes in flight, and closes the job store. */
  async close(): Promise<void> {
    const links = [...this.#links.values()]
    await Promise.allSettled(links.flatMap(({ batcher, lastAdd }) => [batcher.sent(), lastAdd]))
    await this.jobs.close()
  }
}

/** Opens links for the duration of `use`. */
export async function withLinks<T>(
  store: Store,
  world: World,
  use: (links: QueueLinks) => Promise<T>,
): Promise<T> {
  const links = new QueueLinks(store, world)
  return await endingWith(use(links), () => links.close())
}

/** Sends a queue's requests, and holds the state that its handles in this process share. */
export class QueueLink {
  readonly store: Store
  readonly world: World
  readonly jobs: MigratingJobs
  readonly keys: QueueKeys
  /** The name that identifies the queue in the job store. */
  readonly queue: string
  readonly batcher: JobBatcher
  readonly intake: JobIntake = new JobIntake(this)
  readonly holds: QueueHolds = new QueueHolds(this)
  /** Whether a job that is postponed without using an attempt holds back the later jobs of its key. */
  keepsPlaces = true
  /** Whether a job that has started and is retried goes ahead of all others, whatever their priority. */
  resumesFirst = false
  /** Whether this process has run a debounced job whose id may still be stored. */
  hasDebounced = false
  /** The most recent `add`, which closing waits for. */
  lastAdd: Promise<unknown> = Promise.resolve()
  /** The pending adds of jobs with `after`, by id. */
  readonly pendingAdds = new Map<string, Promise<unknown>>()
  /** When this process put each job into a user's transaction, which may not have committed yet. */
  readonly promisedAtMs = new Map<string, number>()
  readonly debounceWrites = new Map<string, DebounceWrite>()

  constructor({ store, world, jobs }: Pick<QueueLink, 'store' | 'world' | 'jobs'>, keys: QueueKeys) {
    this.store = store
    this.world = world
    this.jobs = jobs
    this.keys = keys
    this.queue = keys.segment
    this.batcher = new JobBatcher(jobs, world, keys.segment)
  }

  /** The most jobs in one atomic step. Each may bring a second job, such as a dead letter, and four store writes. */
  get maxAtomicJobs(): number {
    const { txnOperationsMax } = limitsOf(this.store.capabilities)
    return Math.max(1, Math.floor(Math.min(this.jobs.atomicJobsMax / 2, txnOperationsMax / 4)))
  }

  // Runs a step: a group of commands. With a fence, the step is atomic, and rejects with `stale-token` if the fencing
  // token is stale. A call with a signal or timeout is not batched with others.
  async run(step: JobStep, { fence, signal, timeoutMs }: WriteOptions = {}): Promise<StepOutcome> {
    const call = { signal, timeoutMs }
    if (fence !== undefined) {
      const compare = [...fencesOf(fence).map(fenceCompare), ...(step.txn?.compare ?? [])]
      const outcome = await this.run({ ...step, txn: { compare, then: step.txn?.then ?? [] } }, call)
      // An empty fenced transaction throws `stale-token` if the fence has caused the refusal.
      if (outcome.refused !== undefined) await fencedTxn(this.store, fence, {}, call)
      return outcome
    }
    if (signal === undefined && timeoutMs === undefined) return await this.batcher.run(step)
    const [reply] = (await this.jobs.run([step], call)) as [JobStepReply]
    if (reply.refused === 'error') throw reply.error
    return reply
  }

  /** Changes the queue's own settings. Without a change, it only creates the queue. */
  async configure(change: QueueChange, options?: WriteOptions): Promise<void> {
    await this.run({ commands: [{ queue: this.queue, type: 'configure', ...change }] }, options)
  }

  /** Changes jobs in one command, which skips those whose preconditions fail. */
  async changeEach(changes: readonly JobChange[], call: CallOptions): Promise<void> {
    if (changes.length > 0)
      await this.run({ commands: [{ queue: this.queue, type: 'change', changes }] }, call)
  }

  /** Combines job updates into one atomic step. */
  stepOf(updates: readonly JobUpdate[]): JobStep {
    const changes = updates.map(({ change }) => change)
    const compare = updates.flatMap(({ txn }) => txn?.compare ?? [])
    const then = updates.flatMap(({ txn }) => txn?.then ?? [])
    const otherCommands = updates.flatMap(({ commands = [] }) => commands)
    return {
      commands: [{ queue: this.queue, type: 'change', changes }, ...otherCommands],
      isAtomic: true,
      txn: compare.length + then.length === 0 ? undefined : { compare, then },
    }
  }

  /** Returns the job's new version, `undefined` if a job's precondition fails, or `'compare'` if one of `txn` fails. */
  update(update: JobUpdate): Promise<number | 'compare' | undefined> {
    if (update.txn === undefined && update.commands === undefined) return this.batcher.change(update.change)
    return this.batcher.run(this.stepOf([update])).then((outcome) => {
      if (outcome.refused !== undefined) return outcome.refused === 'compare' ? 'compare' : undefined
      return outcome.replies[0]?.type === 'change' ? outcome.replies[0].versions[0] : undefined
    })
  }

  async get(id: string, call?: CallOptions): Promise<StoredJob | undefined> {
    return (await this.jobs.get(this.queue, [id], call))[0]
  }

  status(call?: CallOptions): Promise<QueueStatus> {
    return this.jobs.status(this.queue, call)
  }

  pages(query: JobQuery, call?: CallOptions): AsyncGenerator<readonly StoredJob[]> {
    return pagesOf(this.jobs, this.queue, query, call)
  }

  /** Deletes the finished jobs that exceed the given count or age limits. Returns their number. */
  async trim(
    state: EndedState,
    bounds: { readonly keep?: number; readonly ageMs?: number },
    options: WriteOptions = {},
  ): Promise<number> {
    const most = options.fence === undefined ? maxTrim : this.maxAtomicJobs
    const command = { queue: this.queue, type: 'trim', state, most, ...bounds } as const
    for (let count = 0; ;) {
      const outcome = await this.run({ commands: [command] }, options)
      const reply = outcome.refused === undefined ? outcome.replies[0] : undefined
      const trimmed = reply?.type === 'trim' ? reply.ids.length : 0
      count += trimmed
      if (trimmed < Math.min(most, this.maxAtomicJobs)) return count
    }
  }
}
