import type { RunningEngine } from '../../engines/engine.ts'
import { engineTable } from '../../engines/engine-table.ts'
import { Crew, rateOf } from '../../queues/crew.ts'
import {
  type Comparison,
  count,
  type Featured,
  type Headline,
  type Rounds,
  type Row,
  withRounds,
} from '../headline.ts'
import {
  allDemands,
  busy,
  compareThroughput,
  defaultRounds,
  fleet,
  fleetText,
  manyCallers,
  roundsText,
  type Throughput,
} from '../throughput.ts'

const localQueueSize = 500
/** For each second of a round. */
const backlogJobs = 7_500

function workloadsOf(server: string, rival: string): Record<'flow' | 'backlog', Featured> {
  const both = { rival: { en: rival, zh: rival }, mustMatchRival: true } as const
  return {
    flow: {
      ...both,
      what: { en: `jobs added and run on ${server}`, zh: `在 ${server} 上添加并运行作业` },
      demands: allDemands,
    },
    backlog: {
      ...both,
      what: { en: `jobs from a backlog on ${server}`, zh: `在 ${server} 上处理积压作业` },
      demands: [busy, fleet],
    },
  }
}

const matches = [
  { engine: 'redis', kind: 'bullmq', prefetch: undefined, ...workloadsOf('Redis', 'BullMQ') },
  {
    engine: 'postgres',
    kind: 'graphile',
    prefetch: localQueueSize,
    ...workloadsOf('PostgreSQL', 'graphile-worker'),
  },
] as const

export const queueHeadline: Headline = {
  title: { en: 'Queue', zh: '队列' },
  featured: matches.flatMap(({ flow, backlog }) => [flow, backlog]),
  minutes: 6.5,
  ...withRounds(defaultRounds, measureQueues),
}

async function measureQueues(options: Rounds): Promise<Comparison> {
  const rows: Row[] = []
  const servers: string[] = []
  for (const { engine: name, kind, prefetch, flow, backlog } of matches) {
    const engine = await engineTable[name].start()
    const ours = new Crew({ kind: 'althing', url: engine.url, name: 'ours' })
    const theirs = new Crew({ kind, url: engine.url, name: 'theirs', prefetch })
    try {
      rows.push(...(await compareThroughput(flow, { ours: flowing(ours), theirs: flowing(theirs) }, options)))
      const jobs = backlogJobs * options.seconds
      const sides = { ours: draining(ours, engine, jobs), theirs: draining(theirs, engine, jobs) }
      rows.push(...(await compareThroughput(backlog, sides, options)))
      servers.push(`Althing and ${flow.rival.en} share ${engine.description}.`)
    } finally {
      await Promise.all([ours.close(), theirs.close()])
      await engine.stop()
    }
  }
  return {
    summary: 'jobs per second, with 100 bytes of data and an empty handler',
    rivals: ['BullMQ (Redis), graphile-worker (PostgreSQL)'],
    rows,
    method: [
      `${servers.join(' ')} All sides delete completed jobs.`,
      `graphile-worker has the batching of [its own benchmark](https://worker.graphile.org/docs/performance): a local queue of ${localQueueSize} jobs, batched completions and a pool of 25 connections. Althing's workers size their claims themselves.`,
      `Every process has a worker that runs up to ${manyCallers} jobs at once, and the clock runs from the first handler to the last. Each caller adds one job at a time. Althing batches concurrent adds by itself, and BullMQ pipelines them. For graphile-worker, the benchmark merges them into calls of \`addJobs\`, which is many times faster than separate calls of \`addJob\`. ${roundsText(options)}`,
      `A backlog has no callers: each round adds ${count(backlogJobs * options.seconds)} jobs in batches before the workers start. PostgreSQL is then vacuumed and analysed. One such round is the warm-up.`,
      fleetText(options),
    ],
  }
}

function flowing(crew: Crew): Throughput {
  return async (callers, seconds, processes) => {
    await crew.work(processes, manyCallers)
    return rateOf(await crew.stopAfter(await crew.add(seconds, callers / processes)))
  }
}

function draining(crew: Crew, engine: RunningEngine, jobs: number): Throughput {
  return async (_callers, _seconds, processes) => {
    await crew.fill(jobs)
    await engine.vacuum?.()
    await crew.work(processes, manyCallers)
    return rateOf(await crew.stopAfter(jobs))
  }
}
