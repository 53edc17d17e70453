import { Althing, isAlthingError, open } from 'althing'
import { openPostgresStore } from 'althing/engines'
import { createNodeWorld } from 'althing/world'
import { postgres } from 'althing/transactions'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { blocksWithoutRows, limits, operations } from '../bursts/operations.ts'
import { setUps, singleServer } from '../compatibility/outside-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { effort } from '../levels/level.ts'
import { blockNames } from '../random-program/every-block.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

interface Server {
  readonly url: string
  stop(): Promise<void>
}

const size = effort(80, 10_000)
/** A block may hold a lease of its own. */
const ownLeases = 2
const embedded = async (url: string): Promise<Server> => ({ url, stop: async () => {} })

const engines: Record<string, { readonly missing?: string | undefined; start(): Promise<Server> }> = {
  ...Object.fromEntries(Object.entries(setUps).map(([name, { store }]) => [name, store])),
  memory: { start: () => embedded('memory:') },
  file: { start: () => embedded(`file:${scratchFolder('bursts')}`) },
  cluster: { start: () => NodeCluster.startInsecure(effort(1, 3)) },
  shards: {
    async start() {
      const cluster = await NodeCluster.startInsecure(1)
      return { url: `${cluster.url}?shards=users`, stop: () => cluster.stop() }
    },
  },
}

afterAll(removeScratchFolders)

test('every block has rows, or a reason to have none', () => {
  expect(Object.keys({ ...operations, ...blocksWithoutRows }).toSorted()).toEqual(blockNames.toSorted())
})

for (const [engine, kind] of Object.entries(engines)) {
  if (!effort(['postgres', 'redis'].includes(engine), true)) continue
  // etcd keeps no topics.
  const blocks = Object.entries(operations).filter(([block]) =>
    engine === 'shards' ? block === 'store' : engine !== 'etcd' || block !== 'topics',
  )
  describe.skipIf(kind.missing !== undefined)(`a burst on ${engine}`, () => {
    let server: Server
    beforeAll(async () => {
      server = await kind.start()
      return () => server.stop()
    })

    test.each(blocks)('%s succeeds, or is refused at a stated limit', async (block, rowsOf) => {
      const blobs = ['etcd', 'nats', 'redis'].includes(engine) ? `file:${scratchFolder('blobs')}` : undefined
      await using althing = await open(server.url, { accept: singleServer.accept, blobs })
      for (const [name, call] of Object.entries(await rowsOf(althing))) {
        const ends = await Promise.allSettled(Array.from({ length: size }, async (_, i) => await call(i)))
        const errors = ends.flatMap((end) => (end.status === 'rejected' ? [end.reason] : []))
        const others = errors.filter(
          (error) => !isAlthingError(error, 'overloaded') || error.outcome !== 'none',
        )
        const excess = size + ownLeases - (limits[`${block} ${name}`] ?? Infinity)
        expect.soft(others.slice(0, 2).map(String), name).toEqual([])
        expect.soft(errors.length, `${name}: ${errors[0]}`).toBeLessThanOrEqual(Math.max(0, excess))
      }
    })
  })
}

test.skipIf(postgresUnavailable())("parallel SQL steps wait outside the store's pool", async () => {
  const server = await PostgresServer.start()
  const pool = new pg.Pool({ connectionString: server.url, connectionTimeoutMillis: effort(30_000, 2_500) })
  pool.on('error', () => {})
  onTestFinished(() => pool.end().then(() => server.stop()))
  await pool.query('create table rows (i integer)')
  const world = createNodeWorld({ dataFolder: scratchFolder('steps') })
  await using althing = new Althing(await openPostgresStore(world, { pool }), world)
  const [length, database] = [effort(200, 5_000), postgres(pool)]
  let maxWaiting = 0
  pool.on('acquire', () => (maxWaiting = Math.max(maxWaiting, pool.waitingCount)))
  const load = althing.workflows.open('load', async (saga) => {
    const insert = (i: number) =>
      saga.transaction(
        `row ${i}`,
        database,
        async (sql) => void (await sql.query('insert into rows values ($1)', [i])),
        { attempts: 1 },
      )
    await Promise.all(Array.from({ length }, (_, i) => insert(i)))
  })
  await load.run(null)
  expect((await pool.query('select from rows')).rowCount).toBe(length)
  expect(maxWaiting).toBeLessThan(60)
})
