import { open } from 'althing'
import pg from 'pg'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually, pause } from './support/eventually.ts'

afterAll(killAllChildren)

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}

async function inTransaction(
  pool: pg.Pool,
  work: (client: pg.PoolClient) => Promise<unknown>,
): Promise<void> {
  const client = await pool.connect()
  try {
    await client.query('begin; set local synchronous_commit = on')
    await work(client)
    await pause(20)
    await client.query('commit')
    client.release()
  } catch (error) {
    client.release(true)
    throw error
  }
}

test.skipIf(postgresUnavailable())(
  'nothing acknowledged is lost, skipped or counted twice while PostgreSQL and consumers are killed',
  async () => {
    // With these settings, a kill loses every commit that did not ask for a sync.
    const server = await PostgresServer.start({ synchronous_commit: 'off', wal_writer_delay: '10s' })
    const pool = new pg.Pool({ connectionString: server.url })
    pool.on('error', () => {}).on('connect', (client) => client.on('error', () => {}))
    onTestFinished(() => pool.end().finally(() => server.stop()))
    await using althing = await open(server.url, { timeout: '1m' })
    const numbers = althing.topics.open<number>('numbers', { partitions: 4 })
    const events = althing.topics.events('events', { types: { counted: {} } })
    await numbers.describe()
    const acknowledged: number[] = []
    const load = { isOn: true, next: 0, version: 0 }
    onTestFinished(() => void (load.isOn = false))
    const publish = async (isStaged: boolean) => {
      while (load.isOn) {
        const batch = Array.from({ length: 10 }, () => ({ key: `${load.next}`, data: load.next++ }))
        const sent = isStaged
          ? inTransaction(pool, (transaction) => numbers.publishMany(batch, { transaction }))
          : numbers.publishMany(batch)
        await sent.then(
          () => acknowledged.push(...batch.map(({ data }) => data)),
          () => {},
        )
        await pause(20)
      }
    }
    const append = async () => {
      for (; load.isOn; await pause(10))
        load.version = await events.append('a', [{ type: 'counted', data: load.version }], {
          expectedVersion: load.version,
        })
    }
    const start = () => Child.script(fixture('postgres-consumer'), [server.url])
    const consumers = [start(), start()]
    const disturb = async () => {
      for (let round = 0; round < 4; round++) {
        await eventually('both consumers work', () =>
          consumers.slice(-2).every(({ lines }) => lines.length > 20),
        )
        await Promise.all([consumers.at(-2)?.kill(), server.kill()])
        await server.restart()
        consumers.push(start())
      }
      load.isOn = false
    }
    await Promise.all([publish(false), publish(false), publish(true), publish(true), append(), disturb()])

    const messages = await all(numbers.read({ until: 'end' }))
    const stored = new Set(messages.map(({ data }) => data))
    const ends = (await numbers.describe()).partitions.reduce((sum, { end }) => sum + end, 0)
    expect([acknowledged.filter((n) => !stored.has(n)), stored.size, ends]).toEqual([
      [],
      ends,
      messages.length,
    ])
    expect((await all(events.read('a'))).map(({ data }) => data)).toEqual([...Array(load.version).keys()])
    const seen = () => new Set(consumers.flatMap((child) => child.events.flatMap((event) => event['seen'])))
    await eventually('every message is consumed', () => seen().size >= stored.size)
    expect([...seen()].filter((n) => !stored.has(n as number))).toEqual([])
    const counts = () => all(althing.topics.open<number>('counts').read({ until: 'end' }))
    await eventually('every message is counted', async () => (await counts()).length >= stored.size)
    expect((await counts()).map(({ data }) => data - 1)).toEqual([...messages.keys()])
  },
)
