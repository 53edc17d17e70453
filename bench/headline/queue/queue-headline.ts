import { execFileSync } from 'node:child_process'
import { engineTable } from '../../engines/engine-table.ts'
import { Crew, rateOf } from '../../queues/crew.ts'
import { type Comparison, type Headline, type Rounds, type Row, withRounds } from '../headline.ts'
import { compareThroughput, defaultRounds, manyCallers, roundsText, type Throughput } from '../throughput.ts'

const matches = [
  {
    engine: 'redis',
    kind: 'bullmq',
    what: { en: 'jobs on Redis', zh: 'Redis 上的作业' },
    rival: { en: 'BullMQ', zh: 'BullMQ' },
    mustMatchRival: true,
  },
  {
    engine: 'postgres',
    kind: 'pg-boss',
    what: { en: 'jobs on PostgreSQL', zh: 'PostgreSQL 上的作业' },
    rival: { en: 'pg-boss', zh: 'pg-boss' },
    mustMatchRival: true,
  },
] as const

export const queueHeadline: Headline = {
  title: { en: 'Queue', zh: '队列' },
  featured: matches,
  minutes: 5,
  ...withRounds(defaultRounds, measureQueues),
}

async function measureQueues(options: Rounds): Promise<Comparison> {
  const node = process.env['ALTHING_BENCH_NODE'] ?? process.execPath
  const version = execFileSync(node, ['--print', 'process.versions.node'], { encoding: 'utf8' }).trim()
  if (Number.parseInt(version, 10) < 22)
    throw new Error(`pg-boss needs Node.js 22 or later, not ${version}. Set ALTHING_BENCH_NODE to its path`)
  const rows: Row[] = []
  const servers: string[] = []
  for (const match of matches) {
    const engine = await engineTable[match.engine].start()
    const ours = new Crew({ kind: 'althing', url: engine.url, name: 'ours' }, node)
    const theirs = new Crew({ kind: match.kind, url: engine.url, name: 'theirs' }, node)
    try {
      rows.push(...(await compareThroughput(match, { ours: jobsOf(ours), theirs: jobsOf(theirs) }, options)))
      servers.push(`Althing and ${match.rival.en} share ${engine.description}.`)
    } finally {
      await Promise.all([ours.close(), theirs.close()])
      await engine.stop()
    }
  }
  return {
    summary: 'jobs added and processed per second, with 100 bytes of data and an empty handler',
    rivals: ['BullMQ (Redis), pg-boss (PostgreSQL)'],
    rows,
    method: [
      `${servers.join(' ')} All sides run on Node.js ${version}, since pg-boss needs 22 or later.`,
      `Each caller adds one job at a time. A worker in the same process runs up to ${manyCallers} at once, and the clock runs until the queue is empty. pg-boss fetches and completes in batches and keeps completed jobs; the others delete them. ${roundsText(options)}`,
    ],
  }
}

function jobsOf(crew: Crew): Throughput {
  return async (inFlight, seconds) => {
    await crew.work(1, manyCallers)
    const { jobs } = await (await crew.member()).ask('add', { seconds, inFlight })
    return rateOf(await crew.stopAfter(jobs))
  }
}
