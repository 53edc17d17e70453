// The job store for engines that keep jobs in ordinary store keys. The queue model (`../../model`) turns each request
// into a store transaction. A queue's keys share a prefix, and its `head` key has its counts and settings.
import { prefixRange } from '../../../../core/base/bytes.ts'
import { refusal } from '../../../../core/contracts/errors.ts'
import type {
  JobEventBatch,
  JobEventsOptions,
  JobQuery,
  JobStep,
  JobStepReply,
  JobStore,
  QueueNotice,
  QueueStatus,
  StoredJob,
  StoredJobPage,
} from '../../../../core/contracts/job-store.ts'
import { type CallOptions, limitsOf, type Store } from '../../../../core/contracts/store.ts'
import { prefixOf, queuesRoot } from '../../model/layout.ts'
import { QueueState } from '../../model/queue-state.ts'
import { pageOf, statusOf } from '../../model/reads.ts'
import { type KeyStore, type KeyView, mapOf, type JobWorld } from './backend.ts'
import { checkedStep } from './checked-step.ts'
import { followEnd, followEvents, followNotices } from './queue-news.ts'
import { RemoteBackend } from './remote-backend.ts'
import { readRemotely } from './remote-view.ts'
import type { QueueClock } from './steady-clock.ts'
import { StepRunner } from './step-runner.ts'

/** Runs the queue model: either in the client, or inside the engine that has the keys. */
export interface Evaluator extends Pick<JobStore, 'atomicJobsMax' | 'run'> {
  readonly clock: QueueClock
  readonly read: <Result>(evaluate: (view: KeyView) => Result, options?: CallOptions) => Promise<Result>
}

/** Returns how many jobs fit into a transaction. A job with a key writes about five store keys, and its queue three. */
export function atomicJobsIn(operations: number): number {
  return Math.max(1, Math.floor((operations - 3) / 5))
}

export function clientEvaluator(store: KeyStore, world: JobWorld): Evaluator {
  const runner = new StepRunner(world, new RemoteBackend(store, world))
  return {
    atomicJobsMax: atomicJobsIn(limitsOf(store.capabilities).txnOperationsMax),
    clock: runner.clock,
    run: (steps, options) => runner.run(steps.map(checkedStep), options),
    read: (evaluate, options) => readRemotely(store, evaluate, options),
  }
}

export class StoreJobs implements JobStore {
  readonly #store: Store
  readonly #world: JobWorld
  readonly #evaluator: Evaluator
  readonly #watches = new Set<AbortController>()
  #isClosed = false

  constructor(store: Store, world: JobWorld, evaluator = clientEvaluator(store, world)) {
    this.#store = store
    this.#world = world
    this.#evaluator = evaluator
  }

  get atomicJobsMax(): number {
    return this.#evaluator.atomicJobsMax
  }

  async run(steps: readonly JobStep[], options?: CallOptions): Promise<readonly JobStepReply[]> {
    this.#assertOpen()
    return steps.length === 0 ? [] : await this.#evaluator.run(steps, options)
  }

  get(
    queue: string,
    ids: readonly string[],
    options?: CallOptions,
  ): Promise<readonly (StoredJob | undefined)[]> {
    return this.#read(queue, options, (state) =>
      ids.map((id) => state.job(id)).map((job) => job && state.shown(job)),
    )
  }

  list(queue: string, query: JobQuery, options?: CallOptions): Promise<StoredJobPage> {
    return this.#read(queue, options, (state) => pageOf(state, query))
  }

  status(queue: string, options?: CallOptions): Promise<QueueStatus> {
    return this.#read(queue, options, (state, view) =>
      // Fencing tokens are store revisions, so that of the head's last write is the highest one.
      statusOf(state, view.get(`${prefixOf(queue)}head`)?.modRevision ?? 0),
    )
  }

  /** Lists the queues that have a head. It reads one key at a time, and skips over each queue's other keys. */
  async queues(options?: CallOptions): Promise<readonly string[]> {
    this.#assertOpen()
    const names: string[] = []
    for (let range = prefixRange(queuesRoot); ;) {
      const firstKey = { ...range, limit: 1, skipCount: true, keysOnly: true }
      const [found] = (await this.#store.range(firstKey, options)).kvs
      if (found === undefined) return names.sort()
      // A key such as `NAME/job/ID` belongs to a queue. One without a slash does not, and is stepped over.
      const [name = '', kind] = found.key.slice(queuesRoot.length).split('/')
      const head = `${prefixOf(name)}head`
      if (found.key === head) names.push(name)
      // Skip ahead to this queue's head, or past the queue.
      const next = found.key < head ? head : prefixRange(prefixOf(name)).end
      range = { ...range, key: kind === undefined ? `${found.key}\0` : next }
    }
  }

  async *events(
    queue: string,
    { after, endOf: id, signal }: JobEventsOptions,
  ): AsyncGenerator<JobEventBatch> {
    this.#assertOpen()
    if (signal?.aborted === true) return
    const watch = this.#newWatch()
    signal?.addEventListener('abort', watch.stop)
    try {
      yield* id !== undefined
        ? followEnd(this.#store, { queue, id }, after, watch.signal)
        : followEvents(this.#store, queue, after, watch.signal)
    } finally {
      signal?.removeEventListener('abort', watch.stop)
      watch.stop()
    }
  }

  listen(queue: string, onNotice: (notice: QueueNotice) => void, worker?: string): () => void {
    const { signal, stop } = this.#newWatch()
    if (!this.#isClosed)
      followNotices({ store: this.#store, world: this.#world }, { queue, worker }, onNotice, signal)
    return stop
  }

  close(): Promise<void> {
    this.#isClosed = true
    for (const watch of this.#watches) watch.abort()
    return Promise.resolve()
  }

  #newWatch(): { readonly signal: AbortSignal; readonly stop: () => void } {
    const watch = new AbortController()
    this.#watches.add(watch)
    const stop = (): void => {
      this.#watches.delete(watch)
      watch.abort()
    }
    return { signal: watch.signal, stop }
  }

  async #read<Result>(
    queue: string,
    options: CallOptions | undefined,
    read: (state: QueueState, view: KeyView) => Result,
  ): Promise<Result> {
    this.#assertOpen()
    const readTime = this.#evaluator.clock.reader({ isLeading: false })
    const [result, { deferred }] = await this.#evaluator.read((view) => {
      const state = new QueueState(mapOf(view), queue, readTime)
      return [read(state, view), state.head] as const
    }, options)
    // A large commit defers some writes, and its writer may have died. Any step commits them, so run an empty one.
    if (deferred !== undefined) this.run([{ commands: [{ queue, type: 'configure' }] }]).catch(() => {})
    return result
  }

  #assertOpen(): void {
    if (this.#isClosed) throw refusal('closed', 'the queues are closed')
  }
}
