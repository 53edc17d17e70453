// A transaction that the application drives by hand, compiled and run with the real package.
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { PostgresServer } from '../../engines/servers/postgres-server.ts'
import { removeScratchFolders } from '../../processes/support/scratch-folder.ts'
import { tool } from '../programs.ts'
import { run } from '../user-folder.ts'
import { projectWith, writeFiles } from './projects.ts'

afterAll(removeScratchFolders)

const main = `import { open } from 'althing'
import { postgres } from 'althing/transactions'
import pg from 'pg'
import { DataSource } from 'typeorm'

const url = process.argv[2] as string
const source = await new DataSource({ type: 'postgres', url }).initialize()
const pool = new pg.Pool({ connectionString: url })
const althing = await open(url, { timeout: '1m' })
const outbox = await althing.transactions.outbox('shop', postgres(pool))
const inbox = await althing.transactions.inbox(postgres(pool))
const mails = althing.queues.open<string>('mails')

for (const order of ['undone', 'kept', 'duplicate']) {
  const transaction = source.createQueryRunner()
  await transaction.startTransaction()
  await inbox.once('payment-1', async () => {
    await mails.add('job ' + order, { transaction })
    await outbox.add(transaction, { topic: 'mails', data: 'message ' + order })
  }, { transaction })
  await (order === 'undone' ? transaction.rollbackTransaction() : transaction.commitTransaction())
  await transaction.release()
}

const seen: string[] = []
outbox.relay()
mails.process(({ data }) => void seen.push(data))
while ((await pool.query('table ' + (await tableOfOutbox()))).rowCount !== 0 || seen.length < 2)
  await new Promise((resolve) => setTimeout(resolve, 50))
await mails.drained()
console.log(JSON.stringify(seen.sort()))
await althing.close()
await Promise.all([pool.end(), source.destroy()])

async function tableOfOutbox(): Promise<string> {
  return (await pool.query("select oid::regclass as name from pg_class where relname = 'althing_outbox'")).rows[0].name
}`

test("jobs, outbox messages and inbox records follow the commit of TypeORM's QueryRunner", async () => {
  const folder = await projectWith('typeorm@0.3.31', 'pg@8.23.1', '@types/pg@8')
  const server = await PostgresServer.start()
  onTestFinished(() => server.stop())
  writeFiles(folder, { 'main.mts': main })
  const flags = '--strict --skipLibCheck --module nodenext --target es2022 --types node'
  await run(folder, 'node', tool('typescript/bin/tsc'), ...flags.split(' '), 'main.mts')
  expect(await run(folder, 'node', 'main.mjs', server.url)).toContain('["job kept","message kept"]')
})
