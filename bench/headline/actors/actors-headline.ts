import type { CounterSide } from '../../actors/counters.ts'
import { startOurCounters } from '../../actors/our-counters.ts'
import { startRedisCounters } from '../../actors/redis-counters.ts'
import { type Comparison, count, type Featured, type Headline, type Rounds, withRounds } from '../headline.ts'
import { compareThroughput, defaultRounds, roundsText, type Throughput } from '../throughput.ts'

const counters = 1_000
const featured: Featured = {
  what: { en: 'durable remote calls on Redis', zh: 'Redis 上的持久远程调用' },
  rival: { en: 'none: a bare Lua script is a lower bound on cost', zh: '无：单个 Lua 脚本是开销的下限' },
}

export const actorsHeadline: Headline = {
  title: { en: 'Actors', zh: 'Actor' },
  featured: [featured],
  minutes: 1.1,
  ...withRounds(defaultRounds, measureActors),
}

async function measureActors(options: Rounds): Promise<Comparison> {
  const theirs = await startRedisCounters()
  let ours: CounterSide | undefined
  try {
    ours = await startOurCounters('redis')
    return {
      summary: `increments per second of ${count(counters)} counters with 100 bytes of state`,
      rivals: ['a bare Lua script (lower bound on cost)'],
      rows: await compareThroughput(
        featured,
        { ours: increments(ours), theirs: increments(theirs) },
        options,
      ),
      method: [
        `Both use ${ours.description}. The script is no rival: it has no mailbox, ownership or code of yours, and takes one pipelined round trip. An actor call takes two: over TCP to its host, which shares the callers' process, and from there to Redis.`,
        `${roundsText(options)} The run fails if any update is lost or duplicated.`,
      ],
    }
  } finally {
    await ours?.stop()
    await theirs.stop()
  }
}

function increments(side: CounterSide): Throughput {
  return async (callers, seconds) => {
    const before = await side.sum(counters)
    const { calls, ms } = await side.run({ method: 'add', counters, callers, ms: 1_000 * seconds })
    const added = (await side.sum(counters)) - before
    if (added !== calls) throw new Error(`${side.description} counted ${added} of ${calls} calls`)
    return (1_000 * calls) / ms
  }
}
