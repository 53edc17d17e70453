import { type CounterRates, measureCounters } from '../../actors/counter-rates.ts'
import type { CounterSide } from '../../actors/counters.ts'
import { startOurCounters } from '../../actors/our-counters.ts'
import { startRedisCounters } from '../../actors/redis-counters.ts'
import { spreadOf } from '../../statistics.ts'
import { type Comparison, count, type Headline, type Rounds, rowsOf, withRounds } from '../headline.ts'

export const actorsHeadline: Headline = {
  title: { en: 'Actors', zh: 'Actor' },
  featured: { en: 'durable writes per second, embedded', zh: '每秒持久写入（嵌入式）' },
  minutes: 1.4,
  ...withRounds({ rounds: 5, seconds: 1 }, measureActors),
}

async function measureActors(options: Rounds): Promise<Comparison> {
  const sides = new Map<string, CounterSide>()
  try {
    sides.set('redis', await startRedisCounters())
    for (const engine of ['file', 'cluster'] as const) sides.set(engine, await startOurCounters(engine))
    const loads = await measureCounters(sides, options)
    const rate = (load: CounterRates | undefined, side: string): string =>
      count(spreadOf(load?.rates.get(side) ?? []).median)
    const row = rowsOf(['redis', 'cluster'], 'file')
    return {
      summary: 'durable counters with 100 bytes of state and 64 concurrent callers',
      rivals: ['Redis script', 'Althing, three nodes'],
      featured: {
        ours: rate(loads[0], 'file'),
        theirs: rate(loads[0], 'redis'),
        rival: { en: 'Redis, one Lua script, fsync always', zh: 'Redis，单个 Lua 脚本，每次写入 fsync' },
      },
      rows: loads.map((load) => row(`${load.title}, per second`, (side) => rate(load, side))),
      method: [
        `The rival is ${sides.get('redis')?.description}. Its client pipelines calls. The last column is the embedded engine, which is equally durable but has no network hop. Three nodes add replication, and callers reach the actors over TCP.`,
        `Results are medians of ${options.rounds} alternating rounds of ${options.seconds} s. The run fails if any update is lost or duplicated.`,
      ],
    }
  } finally {
    for (const side of sides.values()) await side.stop()
  }
}
