import { type Listing, listing } from '../../core/contracts/listing.ts'
import { callNames, callOptions } from '../../core/contracts/known-options.ts'
import { lateModule } from '../../core/base/late-module.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { Disk } from '../../core/contracts/world.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { checkBoolean } from '../topics/topic-options.ts'
import { topicRequirements, TopicService } from '../topics/topic-service.ts'
import type { JobParts } from './jobs/job-parts.ts'
import type { Flow } from './stream.ts'
import { checkedKey } from './stream-event.ts'
import type { StreamJob } from './stream-job.ts'
import { checkStreamName } from './stream-options.ts'
import type { JobDescription, JobOptions, JobSummary, SavepointDescription } from './stream-types.ts'
import { assertResident } from '../../core/contracts/shifts.ts'

/** The engine guarantees that stream jobs need. */
export const streamRequirements: Requirements = {
  recipe: 'stream',
  uses: 'openLog',
  needs: topicRequirements.needs,
}

/** Options for constructing a {@link StreamService}. */
export interface StreamServiceOptions extends ServiceOptions {
  /** The service whose topics the jobs read and publish to. */
  readonly topics: TopicService
  /** A readable name for this process, shown in member lists. */
  readonly program?: string
  /** Opens the folder of `checkpoints: 'file:FOLDER'`. By default, it is on the world's disk. */
  readonly openDisk?: ((folder: string) => Disk) | undefined
}

/** Options for `streams.savepoint`. */
export interface SavepointOptions extends CallOptions {
  /** Stops the job permanently at the savepoint, so that its successor repeats no results. Default: `false`. */
  readonly stop?: boolean
}

/** Options for `streams.skip`. */
export interface SkipOptions extends CallOptions {
  /** The ID of the event to skip, such as `'payments/0/17'`. Default: the event that last failed the job. */
  readonly event?: string | undefined
}

const savepointTimeoutMs = 60_000
const eventId = /^(@\d{1,16}\/.{0,1024}|[^@].{0,254}\/\d{1,6}\/\d{1,16})$/s

// Most applications run no stream job, and need not load the code for one.
const loadOverview = () => lateModule(() => import('./jobs/job-overview.ts'))
const loadSavepoints = () => lateModule(() => import('./jobs/savepoints.ts'))

/** Runs stateful pipelines over topics, by default with exactly-once results. Available as `althing.streams`. */
export class StreamService extends Service {
  readonly #options: StreamServiceOptions
  readonly #paneAggregates: JobParts['paneAggregates'] = new Map()

  constructor(options: StreamServiceOptions) {
    super('streams', streamRequirements, options)
    this.#options = options
  }

  /**
   * Runs a job in this process, creating it if needed. Processes that run the same job share its work.
   * @throws `conflict` if the job exists with different stages, or `missing-guarantee` if the log cannot
   * provide the requested `delivery`.
   *
   * @example
   * ```ts
   * const orders = althing.topics.open<{ total: number }>('orders')
   * const large = althing.topics.open<{ total: number }>('large-orders')
   * const job = await althing.streams.run('find-large', (flow) =>
   *   flow.from(orders).filter(({ total }) => total > 1000).to(large),
   * )
   * await job.done
   * ```
   */
  async run(name: string, build: (flow: Flow) => unknown, options: JobOptions = {}): Promise<StreamJob> {
    assertResident(this.world, 'a stream job')
    checkStreamName('name', name)
    return await this.whileOpen(options?.signal, async (signal) => {
      const { StreamJob } = await lateModule(() => import('./stream-job.ts'))
      const job = await StreamJob.start(this.#parts, name, build, options, { signal })
      if (this.closing.aborted) await job.close()
      this.held.set(job, () => job.close())
      void job.done.catch(() => {}).finally(() => this.held.delete(job))
      return job
    })
  }

  /** Lists all stream jobs, sorted by name. */
  list(options: CallOptions = {}): Listing<JobSummary, JobSummary[]> {
    return listing(() =>
      this.#withCall(options, async (call) => (await loadOverview()).listJobs(this.#parts, call)),
    )
  }

  /** Returns a job's stages with their rates, lag, watermarks and backpressure, or throws `not-found`. */
  async describe(name: string, options: CallOptions = {}): Promise<JobDescription> {
    checkStreamName('name', name)
    return await this.#withCall(options, async (call) =>
      (await loadOverview()).describeJob(this.#parts, name, call),
    )
  }

  /**
   * Reads an operator's committed state for a key, from any process. A window operator returns its open
   * windows with their totals, and `lookup` the latest row. With `slices`, a sliding window that stores a
   * total per time slice returns those instead.
   * @throws `not-found` for an unknown job, or `invalid-argument` if the operator has no readable state, or if
   * merging its slices needs the job's code.
   *
   * @example
   * ```ts
   * const spent = await althing.streams.state<number>('totals', 'spent', 'ada')
   * ```
   */
  async state<State = unknown>(
    name: string,
    operator: string,
    key: string | number,
    { slices = false, ...options }: CallOptions & { readonly slices?: boolean } = {},
  ): Promise<State | undefined> {
    if (typeof slices !== 'boolean') throw invalidArgument('slices', slices, 'true or false')
    const query = { job: checkStreamName('name', name), operator, key: checkedKey('key', key), slices }
    return await this.#withCall(options, async (call) => {
      const { queryState } = await lateModule(() => import('./jobs/query-state.ts'))
      return (await queryState(this.#parts, query, call)) as State | undefined
    })
  }

  /**
   * Marks a bad event to be skipped when the job next runs, and returns its ID.
   * @throws `conflict` if `event` is omitted and the job did not fail on an event.
   */
  async skip(name: string, options: SkipOptions = {}): Promise<string> {
    checkStreamName('name', name)
    options = callOptions(options, ['event', ...callNames])
    const { event, ...rest } = options
    const expected = "the id of a bad event, such as 'payments/0/17' for offset 17 of partition 0"
    if (event !== undefined && !(typeof event === 'string' && eventId.test(event)))
      throw invalidArgument('event', event, expected)
    return await this.#withCall(rest, async (call) =>
      (await loadOverview()).skipEvent(this.#parts, name, event, call),
    )
  }

  /**
   * Saves a job's state and offsets, so that a new job can start from them. Its sources pause meanwhile.
   * `timeoutMs` (default: 1 minute) limits the wait for events in flight.
   * @throws `conflict` if the name is taken, another savepoint is in progress, or the job is a batch run.
   */
  async savepoint(
    name: string,
    savepoint: string,
    options: SavepointOptions = {},
  ): Promise<SavepointDescription> {
    options = callOptions(options, ['stop', ...callNames])
    const { stop = false, timeoutMs = savepointTimeoutMs } = options
    checkBoolean('stop', stop)
    const request = {
      job: checkStreamName('name', name),
      name: checkStreamName('savepoint', savepoint),
      stop,
      timeoutMs,
    }
    return await this.whileOpen(options.signal, async (signal) =>
      (await loadSavepoints()).takeSavepoint(this.#parts, request, signal),
    )
  }

  /** Lists the savepoints of all jobs. */
  savepoints(options: CallOptions = {}): Listing<SavepointDescription, SavepointDescription[]> {
    return listing(() =>
      this.#withCall(options, async (call) => (await loadSavepoints()).listSavepoints(this.#parts, call)),
    )
  }

  /** Deletes a savepoint. Throws `conflict` while a job that started from it has yet to copy its state. */
  async removeSavepoint(savepoint: string, options: CallOptions = {}): Promise<void> {
    checkStreamName('savepoint', savepoint)
    await this.#withCall(options, async (call) =>
      (await loadSavepoints()).removeSavepoint(this.#parts, savepoint, call),
    )
  }

  /** Deletes a job's state, offsets and internal topics. Throws `conflict` while any process runs it. */
  async remove(name: string, options: CallOptions = {}): Promise<void> {
    checkStreamName('name', name)
    await this.#withCall(options, async (call) => (await loadOverview()).removeJob(this.#parts, name, call))
  }

  get #parts(): JobParts {
    const { topics, program = '', openDisk } = this.#options
    const { store, world, keeper, closing } = this
    return {
      store,
      world,
      keeper,
      program,
      closing,
      openDisk,
      paneAggregates: this.#paneAggregates,
      topics: TopicService.internalsOf(topics),
    }
  }

  async #withCall<T>(options: CallOptions, work: (call: CallOptions) => Promise<T>): Promise<T> {
    options = callOptions(options, callNames)
    return await this.whileOpen(options.signal, (signal) => work({ ...options, signal }))
  }
}
