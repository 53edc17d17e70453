import { randomBytes } from 'node:crypto'
import { setTimeout as wait } from 'node:timers/promises'
import { bytesCodec, open } from 'althing'
import { PostgresServer } from '../../test/engines/servers/postgres-server.ts'
import type { BenchOptions } from '../options.ts'
import type { AreaResult } from '../report.ts'

const batch = Array.from({ length: 100 }, () => ({ data: randomBytes(256) }))
const batchEveryMs = 100
/** Offset commits fill the store's history, which has its own bound. */
const sizeQuery = `select round(sum(size) filter (where relname <> 'history'), 1) as mib, round(sum(size) filter (where relname = 'history'), 1) as history
from pg_class, lateral (select pg_total_relation_size(oid) / 1048576.0 as size) s
where relnamespace = 'althing'::regnamespace and relkind = 'r'`

/** The size of all tables, minute by minute, while 1,000 messages a second are published, consumed and kept for a minute. */
export async function benchPostgresRetention(
  { minutes }: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const server = await PostgresServer.start()
  const sizes: number[] = []
  const count = (minutes * 60_000 * batch.length) / batchEveryMs
  try {
    await using althing = await open(server.url, { timeout: '5m' })
    const topic = althing.topics.open('bench', {
      partitions: 4,
      codec: bytesCodec,
      retention: { time: '1m' },
    })
    await topic.describe()
    let consumed = 0
    const over = new AbortController()
    const consume = async (): Promise<void> => {
      for await (const { messages } of topic.consume('bench', { signal: over.signal }).batches())
        consumed += messages.length
    }
    const publish = async (): Promise<void> => {
      const beganMs = performance.now()
      for (let atMs = batchEveryMs; atMs <= minutes * 60_000; atMs += batchEveryMs) {
        await topic.publishMany(batch, { timeout: 300_000 })
        await wait(Math.max(0, beganMs + atMs - performance.now()))
        if (atMs % 60_000 !== 0) continue
        const { mib, history } = (await server.query(sizeQuery))[0] as Record<string, string>
        sizes.push(Number(mib))
        print(`minute ${sizes.length}: ${mib} MiB and ${history} MiB of store history, ${consumed} consumed`)
      }
      over.abort()
    }
    await Promise.all([consume(), publish()])
  } finally {
    await server.stop()
  }
  const setup = {
    headline: 'largest size of the tables',
    ours: 'all tables but the history of keys',
    peer: 'none',
    messages: count,
    sizes,
  }
  return { area: 'postgres-retention', ours: Math.max(...sizes), peer: null, ratio: null, unit: 'MiB', setup }
}
