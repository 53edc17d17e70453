import { lateModule } from '../../core/base/late-module.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { Disk } from '../../core/contracts/world.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { callOptionNames, checkBoolean } from '../topics/topic-options.ts'
import { topicRequirements, TopicService } from '../topics/topic-service.ts'
import type { JobParts } from './jobs/job-parts.ts'
import type { Flow } from './stream.ts'
import { checkedKey } from './stream-event.ts'
import type { StreamJob } from './stream-job.ts'
import { checkStreamName } from './stream-options.ts'
import type { JobDescription, JobOptions, JobSummary, SavepointDescription } from './stream-types.ts'

export const streamRequirements: Requirements = {
  recipe: 'stream',
  uses: 'openLog',
  needs: topicRequirements.needs,
}

export interface StreamServiceOptions extends ServiceOptions {
  /** The service whose topics the jobs read and publish to. */
  readonly topics: TopicService
  /** Shown for the members of jobs. */
  readonly program?: string
  /** For `checkpoints: 'file:FOLDER'`. Default: the folder is one of the world's disk. */
  readonly openDisk?: ((folder: string) => Disk) | undefined
}

export interface SavepointOptions extends CallOptions {
  /** Ends the job for good at the savepoint, so that a new one can go on without repeating a result. */
  readonly stop?: boolean
}

export interface SkipOptions extends CallOptions {
  readonly event?: string | undefined
}

const savepointTimeoutMs = 60_000
const eventId = /^(@\d{1,16}\/.{0,1024}|[^@].{0,254}\/\d{1,6}\/\d{1,16})$/s

// Most programs run no job, and need not load the code of one.
const loadOverview = () => lateModule(() => import('./jobs/job-overview.ts'))
const loadSavepoints = () => lateModule(() => import('./jobs/savepoints.ts'))

/** Stream jobs: pipelines from topics to topics, with state, in which each event counts once. */
export class StreamService extends Service {
  readonly #options: StreamServiceOptions
  readonly #paneAggregates: JobParts['paneAggregates'] = new Map()

  constructor(options: StreamServiceOptions) {
    super('streams', streamRequirements, options)
    this.#options = options
  }

  /** Runs the job in this process too, and makes it if it is new. Processes that run the same job share its work. Rejects with `conflict` when the job exists with other stages. */
  async run(name: string, build: (flow: Flow) => unknown, options: JobOptions = {}): Promise<StreamJob> {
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

  /** All jobs, in the order of their names. */
  async list(options: CallOptions = {}): Promise<JobSummary[]> {
    return await this.#with(options, async (call) => (await loadOverview()).listJobs(this.#parts, call))
  }

  /** Its stages with their rates, lag, watermarks and back-pressure. */
  async describe(name: string, options: CallOptions = {}): Promise<JobDescription> {
    checkStreamName('name', name)
    return await this.#with(options, async (call) =>
      (await loadOverview()).describeJob(this.#parts, name, call),
    )
  }

  /**
   * The state that an operator has for a key, as of its last commit. Windows give a list of those that are open, each with its total so far; `lookup` gives the newest row. Any
   * process can ask. With `slices`, a sliding window that keeps a total for each slice of time gives those slices instead.
   */
  async state<State = unknown>(
    name: string,
    operator: string,
    key: string | number,
    { slices = false, ...options }: CallOptions & { readonly slices?: boolean } = {},
  ): Promise<State | undefined> {
    if (typeof slices !== 'boolean') throw invalidArgument('slices', slices, 'true or false')
    const query = { job: checkStreamName('name', name), operator, key: checkedKey('key', key), slices }
    return await this.#with(options, async (call) => {
      const { queryState } = await lateModule(() => import('./jobs/query-state.ts'))
      return (await queryState(this.#parts, query, call)) as State | undefined
    })
  }

  /**
   * Lets a job that has failed at a bad event go on without that event, when a process runs it again. `event` is the id of a bad event; by default, of the last failure's.
   * Resolves with that id. Rejects with `conflict` when there is no such failure.
   */
  async skip(name: string, options: SkipOptions = {}): Promise<string> {
    checkStreamName('name', name)
    assertKnownOptions(options, ['event', ...callOptionNames])
    const { event, ...rest } = options
    if (event !== undefined && !(typeof event === 'string' && eventId.test(event)))
      throw invalidArgument(
        'event',
        event,
        "the id of a bad event, such as 'payments/0/17' for offset 17 of partition 0",
      )
    return await this.#with(rest, async (call) =>
      (await loadOverview()).skipEvent(this.#parts, name, event, call),
    )
  }

  /** Keeps a copy of all the job's state and positions, which a new job can begin from. The job reads nothing new meanwhile. `timeoutMs` (default a minute) is for it to come to rest. */
  async savepoint(
    name: string,
    savepoint: string,
    options: SavepointOptions = {},
  ): Promise<SavepointDescription> {
    assertKnownOptions(options, ['stop', ...callOptionNames])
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

  async savepoints(options: CallOptions = {}): Promise<SavepointDescription[]> {
    return await this.#with(options, async (call) =>
      (await loadSavepoints()).listSavepoints(this.#parts, call),
    )
  }

  /** Wait until every instance of a job that begins from it has committed once. */
  async removeSavepoint(savepoint: string, options: CallOptions = {}): Promise<void> {
    checkStreamName('savepoint', savepoint)
    await this.#with(options, async (call) =>
      (await loadSavepoints()).removeSavepoint(this.#parts, savepoint, call),
    )
  }

  /** Deletes the job's state, positions and own topics. Rejects with `conflict` while a process runs it. */
  async remove(name: string, options: CallOptions = {}): Promise<void> {
    checkStreamName('name', name)
    await this.#with(options, async (call) => (await loadOverview()).removeJob(this.#parts, name, call))
  }

  get #parts(): JobParts {
    const { topics, program = '', openDisk } = this.#options
    const { store, world, keeper } = this
    return {
      store,
      world,
      keeper,
      program,
      openDisk,
      paneAggregates: this.#paneAggregates,
      topics: TopicService.internalsOf(topics),
    }
  }

  #with<T>(options: CallOptions, work: (call: CallOptions) => Promise<T>): Promise<T> {
    assertKnownOptions(options, callOptionNames)
    return this.whileOpen(options.signal, (signal) => work({ ...options, signal }))
  }
}
