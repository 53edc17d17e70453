import { sum } from '../../core/base/sum.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { byCreation, readWholeRange } from '../../core/block/range-pages.ts'
import type { MemberRecord } from '../../blocks/queues/claims/membership.ts'
import { lastName } from './storage/bull-keys.ts'
import type { Entry, JobState } from './storage/entry.ts'
import { dependencyRows } from './storage/job-dependencies.ts'
import { ownerOf } from './storage/job-duplicates.ts'
import { countOf, jobStates, type JobType, listJobs, sliceOf } from './storage/job-lists.ts'
import { logsOf } from './storage/job-logs.ts'
import {
  type JobSchedulerJson,
  listSchedulers,
  type Scheduler,
  schedulerJson,
} from './storage/job-schedulers.ts'
import { type RateLimit, readLimits } from './storage/queue-limits.ts'
import { type Metrics, readMetrics } from './storage/queue-metrics.ts'
import { nodeOf, readFlow } from './flow-reader.ts'
import { Job } from './job.ts'
import type { JobJson } from './job-fields.ts'
import { QueueBase, type QueueBaseOptions } from './queue-base.ts'
import { meterCounts } from './telemetry.ts'
import { workerNameMark } from './worker-options.ts'

/** The query methods of a queue. Index ranges are inclusive, and -1 means the last job. */
export class QueueGetters<
  Data,
  Result,
  Name extends string,
  Options extends QueueBaseOptions,
> extends QueueBase<Options> {
  /** Returns the job with this id, or `undefined` if it does not exist. */
  getJob(jobId: string): Promise<Job<Data, Result, Name> | undefined> {
    return Job.fromId(this, jobId)
  }

  /** Lists the jobs in the given states. The index range applies to each state separately. */
  async getJobs(
    types?: readonly JobType[] | JobType,
    start = 0,
    end = -1,
    asc = false,
  ): Promise<Job<Data, Result, Name>[]> {
    const data = await this.data()
    const found = new Map<string, Entry>()
    for (const type of typesIn(types))
      for (const entry of await listJobs(data, type, start, end, asc)) found.set(entry.id, entry)
    return Array.from(found.values(), (entry) => Job.fromEntry(this, entry))
  }

  /** Lists the ids of the jobs in the given states. */
  async getRanges(types: readonly JobType[], start = 0, end = 1, asc = false): Promise<string[]> {
    return (await this.getJobs(types, start, end, asc)).map(({ id }) => id)
  }

  /** Lists the jobs in the `waiting` state, from index `start` to `end` inclusive. Default: all. */
  getWaiting(start = 0, end = -1): Promise<Job<Data, Result, Name>[]> {
    return this.getJobs('waiting', start, end, true)
  }

  /** Counts the jobs in the `waiting` state. */
  getWaitingCount(): Promise<number> {
    return this.getJobCountByTypes('waiting')
  }

  /** Lists the jobs in the `active` state, from index `start` to `end` inclusive. Default: all. */
  getActive(start = 0, end = -1): Promise<Job<Data, Result, Name>[]> {
    return this.getJobs('active', start, end, true)
  }

  /** Counts the jobs in the `active` state. */
  getActiveCount(): Promise<number> {
    return this.getJobCountByTypes('active')
  }

  /** Lists the jobs in the `delayed` state, from index `start` to `end` inclusive. Default: all. */
  getDelayed(start = 0, end = -1): Promise<Job<Data, Result, Name>[]> {
    return this.getJobs('delayed', start, end, true)
  }

  /** Counts the jobs in the `delayed` state. */
  getDelayedCount(): Promise<number> {
    return this.getJobCountByTypes('delayed')
  }

  /** Lists the jobs in the `prioritized` state, from index `start` to `end` inclusive. Default: all. */
  getPrioritized(start = 0, end = -1): Promise<Job<Data, Result, Name>[]> {
    return this.getJobs('prioritized', start, end, true)
  }

  /** Counts the jobs in the `prioritized` state. */
  getPrioritizedCount(): Promise<number> {
    return this.getJobCountByTypes('prioritized')
  }

  /** Lists the jobs in the `waiting-children` state, from index `start` to `end` inclusive. Default: all. */
  getWaitingChildren(start = 0, end = -1): Promise<Job<Data, Result, Name>[]> {
    return this.getJobs('waiting-children', start, end, true)
  }

  /** Counts the jobs in the `waiting-children` state. */
  getWaitingChildrenCount(): Promise<number> {
    return this.getJobCountByTypes('waiting-children')
  }

  /** Lists the jobs in the `completed` state, from index `start` to `end` inclusive. Default: all. */
  getCompleted(start = 0, end = -1): Promise<Job<Data, Result, Name>[]> {
    return this.getJobs('completed', start, end)
  }

  /** Counts the jobs in the `completed` state. */
  getCompletedCount(): Promise<number> {
    return this.getJobCountByTypes('completed')
  }

  /** Lists the jobs in the `failed` state, from index `start` to `end` inclusive. Default: all. */
  getFailed(start = 0, end = -1): Promise<Job<Data, Result, Name>[]> {
    return this.getJobs('failed', start, end)
  }

  /** Counts the jobs in the `failed` state. */
  getFailedCount(): Promise<number> {
    return this.getJobCountByTypes('failed')
  }

  /** Counts the jobs in each of the given states. */
  async getJobCounts(...types: JobType[]): Promise<Record<string, number>> {
    const status = await (await this.data()).link.status()
    return Object.fromEntries(typesIn(types).map((type) => [type, countOf(status, type)]))
  }

  /** Returns the total number of jobs in the given states. */
  async getJobCountByTypes(...types: JobType[]): Promise<number> {
    return sum(Object.values(await this.getJobCounts(...types)))
  }

  /** Counts the jobs that have not started. */
  count(): Promise<number> {
    return this.getJobCountByTypes('waiting', 'delayed', 'prioritized', 'waiting-children')
  }

  /** Counts the waiting jobs of each priority. For priorities other than 0, this reads the jobs. */
  async getCountsPerPriority(priorities: readonly number[]): Promise<Record<string, number>> {
    const { link } = await this.data()
    const counts: Record<string, number> = {}
    for (const priority of priorities) {
      const query = { state: 'waiting', priority: { min: -priority, max: -priority }, limit: 1_000 } as const
      let count = priority === 0 ? await this.getWaitingCount() : 0
      if (priority !== 0) for await (const jobs of link.pages(query)) count += jobs.length
      counts[priority] = count
    }
    return counts
  }

  /** Returns the job's current state, or `'unknown'` if it does not exist. */
  async getJobState(jobId: string): Promise<JobState | 'unknown'> {
    return (await (await this.data()).find(jobId))?.bullState ?? 'unknown'
  }

  /** Returns a range of a job's log lines, and their total count. */
  async getJobLogs(
    jobId: string,
    start = 0,
    end = -1,
    asc = true,
  ): Promise<{ logs: string[]; count: number }> {
    const rows = await logsOf(await this.data(), jobId)
    return { logs: sliceOf(asc ? rows : rows.toReversed(), start, end), count: rows.length }
  }

  /** Lists a job's processed or pending children. */
  async getDependencies(
    id: string,
    type: 'processed' | 'pending',
    start: number,
    end: number,
  ): Promise<{ items: { id: string; v?: unknown }[]; jobs: JobJson[]; total: number }> {
    const { editor, name: queue } = await this.data()
    const rows = await editor.run((edit) =>
      dependencyRows(edit, { queue, id }, type === 'pending' ? 'unprocessed' : type),
    )
    const items = sliceOf(rows, start, end).map(([key, v]) =>
      type === 'pending' ? { id: key } : { id: key, v },
    )
    const nodes = await Promise.all(items.map((item) => readFlow(this, { ...nodeOf(item.id), depth: 1 })))
    return { items, jobs: nodes.map((node) => node?.job.asJSON() ?? {}), total: rows.length }
  }

  /** Lists the queue's job schedulers. */
  async getJobSchedulers(start = 0, end = -1, asc = false): Promise<JobSchedulerJson<Data>[]> {
    const data = await this.data()
    const found = await listSchedulers(data)
    return sliceOf(asc ? found : found.toReversed(), start, end).map(schedulerJson)
  }

  /** Returns a job scheduler, or `undefined` if it does not exist. */
  async getJobScheduler(id: string): Promise<JobSchedulerJson<Data> | undefined> {
    const { editor, keys } = await this.data()
    const found = await editor.run((edit) => edit.read<Scheduler>(keys.of('schedulers', id)))
    return found && schedulerJson(found)
  }

  /** Counts the queue's job schedulers. */
  async getJobSchedulersCount(): Promise<number> {
    const { link, keys } = await this.data()
    return (await link.store.range({ ...keys.range('schedulers'), countOnly: true })).count
  }

  /** Returns the id of the job that has this deduplication id, or `null`. */
  async getDeduplicationJobId(id: string): Promise<string | null> {
    const { editor, name } = await this.data()
    return (await editor.run((edit) => ownerOf(edit, name, id)))?.job ?? null
  }

  /** Returns the id of the job that has this deduplication id, or `null`. */
  getDebounceJobId(id: string): Promise<string | null> {
    return this.getDeduplicationJobId(id)
  }

  /** Returns whether the queue is paused. */
  async isPaused(): Promise<boolean> {
    return (await (await this.data()).link.status()).isPaused
  }

  /** Returns whether the queue has reached its global concurrency limit. */
  async isMaxed(): Promise<boolean> {
    const { counts, limits } = await (await this.data()).link.status()
    return limits.concurrency !== undefined && counts.active >= limits.concurrency
  }

  /** Returns the global concurrency limit, or `null` if none is set. */
  async getGlobalConcurrency(): Promise<number | null> {
    return (await readLimits(await this.data())).concurrency ?? null
  }

  /** Returns the global rate limit, or `null` if none is set. */
  async getGlobalRateLimit(): Promise<RateLimit | null> {
    return (await readLimits(await this.data())).rate ?? null
  }

  /**
   * Returns the remaining rate-limit time in milliseconds. If the queue is not limited now, it returns 0 when
   * `maxJobs` or a global limit is set, and otherwise -2.
   */
  async getRateLimitTtl(maxJobs?: number): Promise<number> {
    const { heldForMs } = await (await this.data()).link.status()
    return heldForMs > 0 || maxJobs || (await this.getGlobalRateLimit()) ? heldForMs : -2
  }

  /** Lists the queue's workers. */
  async getWorkers(): Promise<Record<string, string>[]> {
    const { link } = await this.data()
    // BullMQ names its Redis clients `PREFIX:BASE64_OF_QUEUE`, plus `:w:NAME` for a named worker.
    const client = this.qualifiedName.slice(0, -this.name.length) + Buffer.from(this.name).toString('base64')
    return byCreation((await readWholeRange(link.store, link.keys.range('members'))).kvs).map((kv) => {
      const [addr = '', name] = recordIn<MemberRecord>(kv).program.split(workerNameMark)
      return { id: lastName(kv.key), addr, name: this.name, rawname: name ? `${client}:w:${name}` : client }
    })
  }

  /** Counts the queue's workers. */
  async getWorkersCount(): Promise<number> {
    return (await this.getWorkers()).length
  }

  /** Returns the number of completed or failed jobs per minute. Workers must set the `metrics` option. */
  async getMetrics(type: 'completed' | 'failed', start = 0, end = -1): Promise<Metrics> {
    return await readMetrics(await this.data(), type, start, end)
  }

  /** Returns the job counts by state, and records them as a telemetry gauge if one is configured. */
  async recordJobCountsMetric(...types: JobType[]): Promise<Record<string, number>> {
    const counts = await this.getJobCounts(...types)
    meterCounts(this, counts)
    return counts
  }

  /** Returns the queue's job counts in the Prometheus text format. */
  async exportPrometheusMetrics(labels: Readonly<Record<string, string>> = {}): Promise<string> {
    const lines: string[] = []
    const family = (name: string, type: string, help: string, samples: readonly [object, number][]): void => {
      lines.push(`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`)
      for (const [sampleLabels, value] of samples) {
        const pairs = Object.entries({ queue: this.name, ...sampleLabels, ...labels })
        const labelText = pairs.map(([label, text]) => `${label}="${escaped(text)}"`).join(', ')
        lines.push(`${name}{${labelText}} ${value}`)
      }
    }
    const counts = Object.entries(await this.getJobCounts())
    const byState = counts.map(([state, count]): [object, number] => [{ state }, count])
    family('bullmq_job_count', 'gauge', 'Number of jobs in the queue by state', byState)
    for (const type of ['completed', 'failed'] as const) {
      const { meta } = await this.getMetrics(type)
      family(`bullmq_job_${type}_total`, 'counter', `Total number of ${type} jobs`, [[{}, meta.count]])
    }
    return lines.join('\n')
  }
}

function escaped(label: string | number): string {
  return String(label).replace(/["\\\n]/g, (char) => `\\${char === '\n' ? 'n' : char}`)
}

function typesIn(types?: readonly JobType[] | JobType): readonly JobType[] {
  const given = [types ?? []].flat()
  return given.length === 0 ? jobStates : given
}
