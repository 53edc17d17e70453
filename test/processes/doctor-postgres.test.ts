import { open } from 'althing'
import { expect, onTestFinished, test } from 'vitest'
import { dumpPostgres } from '../compatibility/dumps/postgres.ts'
import { newDatabase } from '../engines/restore/incidents.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { Child } from './support/child.ts'
import { postgres } from 'althing/transactions'
import pg from 'pg'

async function doctor(url: string, home: string): Promise<string> {
  const child = Child.command(['doctor', '--json', '--url', url], { env: { ALTHING_HOMES: `east=${home}` } })
  return `${(await child.ending()).code} ${child.lines.join('')}`
}

test.skipIf(postgresUnavailable())('doctor leaves empty databases ready for a restore', async () => {
  const server = await PostgresServer.start()
  onTestFinished(() => server.stop())
  const [home, empty] = [await newDatabase(server), await newDatabase(server)]
  await using althing = await open(server.url, { homes: { east: home }, timeout: '1m' })
  await althing.actors.open('a', { state: {}, methods: {}, partitions: 1 }).setHomes(['east'])
  await althing.close()
  expect(await doctor(empty, home)).toMatch(/^0 .*no Althing tables/)
  expect(await doctor(server.url, empty)).toMatch(/^1 .*its database is empty/)
  expect(dumpPostgres(empty).match(/CREATE.*/)).toBeNull()
})

test.skipIf(postgresUnavailable())(
  'parked outbox messages show until they are sent',
  { tags: 'long' },
  async () => {
    const server = await PostgresServer.start()
    const pool = new pg.Pool({ connectionString: server.url }).on('error', () => {})
    onTestFinished(() => pool.end().then(() => server.stop()))
    await using althing = await open(server.url, { timeout: '1m' })
    const database = postgres(pool)
    const outbox = await althing.transactions.outbox('shop', database)
    await database.transaction((db) => outbox.add(db, { topic: 't', data: 1 }))
    let sends = 0
    outbox.relay({ attempts: 1, to: { send: () => sends++ > 0 || Promise.reject(new Error('no')) } })
    const findings = () => expect.poll(() => doctor(server.url, server.url), { interval: 20_000 })
    await findings().toMatch(/^0 .*"dead-letters","severity":"warning".*parked messages/)
    await outbox.retry()
    await findings().not.toContain('parked')
  },
)
