import { LatencyHistogram } from '../load/latency-histogram.ts'
import { millisecondsOf } from '../milliseconds-of.ts'
import type { QueueOperation } from '../options.ts'
import { concurrency, type Crew, rateOf } from './crew.ts'

/** One workload. It starts and ends with an empty queue. */
export interface Trial {
  readonly operation: QueueOperation
  readonly processes: number
  /** Of the values that `run` resolves with. */
  readonly names: readonly string[]
  /** `jobs` is what the round before would have done in `seconds`. */
  run(crew: Crew, size: { readonly seconds: number; readonly jobs: number }): Promise<readonly number[]>
}

function adding(inFlight: number): Trial['run'] {
  return async (crew, { seconds }) => {
    const { jobs, ms } = await (await crew.member()).ask('add', { seconds: seconds / 2, inFlight })
    await crew.work()
    await crew.stopAfter(jobs)
    return [(1_000 * jobs) / ms]
  }
}

function doing(processes: number, atOnce: number): Trial['run'] {
  return async (crew, { jobs }) => {
    const fillMs = await millisecondsOf(() => crew.fill(jobs))
    await crew.work(processes, atOnce)
    return [rateOf(await crew.stopAfter(jobs)), (1_000 * jobs) / fillMs]
  }
}

const coldJobs = 10_000

/** New processes with new connections, timed from the call that starts the workers. */
const doingCold: Trial['run'] = async (crew) => {
  await crew.fill(coldJobs)
  await crew.close()
  await crew.work(4)
  const reports = await crew.stopAfter(coldJobs)
  await crew.close()
  return [rateOf(reports.map((report) => ({ ...report, firstMs: report.startMs })))]
}

const addingAndDoing: Trial['run'] = async (crew, { seconds }) => {
  await crew.work(1, 50)
  const jobs = await crew.add(seconds, 50)
  return [rateOf(await crew.stopAfter(jobs))]
}

function delays(processes: number, where: string): Trial {
  return {
    operation: 'delay',
    processes,
    names: ['p50', 'p99'].map((percentile) => `add to handler, ${where}, ${percentile}`),
    async run(crew, { seconds }) {
      // One job shows that the worker has started.
      await crew.fill(1, processes - 1)
      await crew.work()
      await crew.untilDone(1)
      const { jobs } = await (await crew.member(processes - 1)).ask('trickle', seconds)
      const histogram = new LatencyHistogram()
      for (const { delaysMs } of await crew.stopAfter(jobs + 1))
        for (const ms of delaysMs) histogram.record(ms)
      return [histogram.percentileMs(50), histogram.percentileMs(99)]
    },
  }
}

export const bulkName = 'added in bulks of 1,000'

export const trials: readonly Trial[] = [
  { operation: 'done', processes: 1, names: ['done, 1 process', bulkName], run: doing(1, concurrency) },
  { operation: 'done', processes: 4, names: ['done, 4 processes'], run: doing(4, concurrency) },
  { operation: 'add', processes: 1, names: ['added, one at a time'], run: adding(1) },
  { operation: 'add', processes: 1, names: ['added, 50 in flight'], run: adding(50) },
  delays(1, 'same process'),
  delays(2, 'other process'),
  { operation: 'serial', processes: 1, names: ['done, one at a time'], run: doing(1, 1) },
  { operation: 'mixed', processes: 1, names: ['added and done at once, by 50'], run: addingAndDoing },
  { operation: 'cold', processes: 4, names: ['done, 4 new processes, backlog of 10,000'], run: doingCold },
]
