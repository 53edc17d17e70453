import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { postgres } from '../../src/blocks/workflows/index.ts'
import { open } from '../../src/index.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { poolOn } from './sql/library-cases.ts'

describe.skipIf(postgresUnavailable() !== undefined)('on PostgreSQL', () => {
  let server: PostgresServer
  beforeAll(async () => void (server = await PostgresServer.start()))
  afterAll(() => server.stop())

  async function scene() {
    const [pool, althing] = [poolOn(server.url, 4), await open(server.url, { timeout: '1m' })]
    onTestFinished(() => althing.close().then(() => pool.end()))
    return { pool, database: postgres(pool), workflows: althing.workflows }
  }

  test('a signal for a run whose start is still a job does not reach the next run with its id', async () => {
    const { database, workflows } = await scene()
    const order = workflows.open('order')
    for (const id of ['kept', 'replaced'])
      await database.transaction(async (transaction) => {
        await order.start('café', { id, transaction })
        await order.signal(id, 'paid', 'old', { transaction })
      })
    await order.terminate('replaced')
    await order.erase('replaced')
    await order.start(null, { id: 'replaced' })
    await database.transaction((transaction) => order.signal('replaced', 'paid', 'new', { transaction }))
    workflows.open('order', (workflow) => workflow.waitFor('paid'))
    expect([await order.result('kept'), await order.result('replaced')]).toEqual(['old', 'new'])
  })

  test('a SQL step that was given up commits once after a resume', async () => {
    const { pool, database, workflows } = await scene()
    const pay = workflows.open(
      'pay',
      (workflow) =>
        workflow.transaction(
          'book',
          database,
          async (db) => void (await db.query('insert into payments values (1)')),
        ),
      { attempts: 1 },
    )
    await expect(pay.run(null, { id: '1' })).rejects.toThrow('payments')
    await pool.query('create table payments (cents int)')
    await pay.resume('1')
    await pay.result('1')
    expect((await pool.query('table payments')).rowCount).toBe(1)
  })
})
