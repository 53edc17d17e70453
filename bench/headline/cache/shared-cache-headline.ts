import { RedisServer } from '../../../test/engines/servers/redis-server.ts'
import { openCacheReads } from '../../areas/redis.ts'
import { type Comparison, type Featured, type Headline, type Rounds, withRounds } from '../headline.ts'
import { closedLoop, compareThroughput, defaultRounds, roundsText } from '../throughput.ts'

const featured: Featured = {
  what: { en: 'reads from Redis', zh: '从 Redis 读取' },
  rival: { en: 'BentoCache', zh: 'BentoCache' },
  mustMatchRival: true,
}

export const sharedCacheHeadline: Headline = {
  title: { en: 'Cache', zh: '缓存' },
  featured: [featured],
  minutes: 1,
  ...withRounds(defaultRounds, measureReads),
}

async function measureReads(options: Rounds): Promise<Comparison> {
  const server = await RedisServer.start({})
  try {
    await using reads = await openCacheReads(server.url)
    const sides = { ours: closedLoop(reads.ours), theirs: closedLoop(reads.peer) }
    return {
      summary: 'reads per second of 5,000 entries of 100 bytes, through a two-level cache',
      rivals: [featured.rival.en],
      rows: await compareThroughput(featured, sides, options),
      method: [
        `Both use one Redis without persistence, and listen for invalidations. Their in-memory level holds only 100 entries, so reads go to Redis. ${roundsText(options)}`,
      ],
    }
  } finally {
    await server.stop()
  }
}
