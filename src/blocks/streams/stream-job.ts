import { drainWithin, type ShutdownBudget } from '../../core/block/shutdown-budget.ts'
import { Backoff } from '../../core/base/backoff.ts'
import { errorText } from '../../core/base/error-text.ts'
import { sharedAbortController } from '../../core/base/shared-abort.ts'
import { checkFunction, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { isOutage, outagePauses } from '../topics/outages.ts'
import type { Graph } from './graph.ts'
import type { JobParts } from './jobs/job-parts.ts'
import { type OpenedJob, openJob, revisionToJoin } from './jobs/open-job.ts'
import { JobMember } from './running/job-member.ts'
import { Flow } from './stream.ts'
import { jobSettings } from './stream-options.ts'
import type { JobOptions } from './stream-types.ts'
import { detached } from '../../core/base/async-context.ts'

/** A stream job running in this process. It rejoins automatically after an outage. */
export class StreamJob implements AsyncDisposable {
  /** The name of the job. */
  readonly name: string
  /**
   * Resolves when the job finishes or is stopped, or this process leaves it. Rejects with `failed` if a bad
   * event fails the job, or with `conflict` if partitions are added to a source.
   */
  readonly done: Promise<void>
  readonly #isBatch: boolean
  readonly #leaving = sharedAbortController()

  /** Starts a job. Applications call `althing.streams.run` instead. */
  static async start(
    parts: JobParts,
    name: string,
    build: (flow: Flow) => unknown,
    options: JobOptions,
    call: CallOptions,
  ): Promise<StreamJob> {
    checkFunction('build', build)
    const settings = jobSettings(options)
    const graph: Graph = { operators: [], sinks: [] }
    await build(new Flow(graph))
    return new StreamJob(parts, await openJob(parts, name, graph, settings, call))
  }

  private constructor(parts: JobParts, job: OpenedJob) {
    this.name = job.keys.name
    this.#isBatch = job.settings.isBatch
    const { signal } = job.settings
    const leave = (): void => void this.close()
    const ended = sharedAbortController()
    const sources = job.stages.flatMap(({ inputs }) => inputs.map((input) => input?.source.topic.name))
    for (const { settings } of job.found.values())
      if (!this.#isBatch && sources.includes(settings.name))
        parts.topics.catalog.follow(settings, ended.signal, ({ name: topic }) => {
          const message = `partitions were added to '${topic}', and the results of the stream job '${this.name}' would lack their events; start a new job, or remove this one and run it again`
          this.#leaving.abort(refusal('conflict', message, { job: this.name, topic }))
        })
    this.done = detached(async () => {
      await this.#run(parts, job)
      if (isAlthingError(this.#leaving.signal.reason, 'conflict')) throw this.#leaving.signal.reason
    }).finally(() => {
      signal?.removeEventListener('abort', leave)
      ended.abort()
    })
    const stopped =
      'a stream job has stopped in this process because of an error; fix the cause and start it again'
    this.done.catch((error: unknown) =>
      logUserError(parts.world, 'error', stopped, error, { job: this.name }),
    )
    if (signal?.aborted === true) leave()
    signal?.addEventListener('abort', leave)
  }

  /** Commits, then hands this process's work to the others. State is kept. Safe to call more than once. */
  async close(): Promise<void> {
    this.#leaving.abort(refusal('closed', 'the stream job was closed'))
    await this.done.catch(() => {})
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  /** Drains this object within the shutdown's grace period. `althing.drain()` calls this for you. */
  [drainWithin](budget: ShutdownBudget): Promise<void> {
    // A running job or request may be waiting for the end of a batch run.
    if (this.#isBatch) return Promise.resolve()
    return budget.wait(this.close(), () => [
      { block: 'streams', name: this.name, ids: ['the events since its last checkpoint'] },
    ])
  }

  async #run(parts: JobParts, job: OpenedJob): Promise<void> {
    const { world, keeper } = parts
    const leaving = this.#leaving.signal
    const backoff = new Backoff(world.random, outagePauses)
    while (!leaving.aborted) {
      try {
        const jobRevision = await revisionToJoin(parts, this.name, job.jobId, leaving)
        const lease = await keeper.keep(job.settings.ttlMs, { signal: leaving })
        backoff.reset()
        return await new JobMember({ ...parts, ...job, jobRevision, lease, leaving }).run()
      } catch (error) {
        if (leaving.aborted) return
        if (!isOutage(error) && !isAlthingError(error, 'lost') && !isAlthingError(error, 'lease-not-found'))
          throw error
        world.logger.log('warn', 'this process lost its membership in a stream job; rejoining', {
          job: this.name,
          error: errorText(error),
        })
        await pause(world, backoff.nextMs(), leaving, true)
      }
    }
  }
}
