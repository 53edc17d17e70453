import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { open } from 'althing'
import { onTestFinished } from 'vitest'
import { PgBouncer } from '../../engines/servers/pg-bouncer.ts'
import { PostgresServer, query } from '../../engines/servers/postgres-server.ts'
import type { Execution, Order, Receipts } from '../fixtures/serverless-shop.ts'
import { fixture } from '../support/child.ts'
import { eventually } from '../support/eventually.ts'
import { scratchFolder } from '../support/scratch-folder.ts'
import { FreezingHost, type HostOptions } from './freezing-host.ts'

const workMs = 10_000

/** PostgreSQL behind a transaction pooler, until the test ends. */
export async function pooledPostgres(): Promise<{ server: PostgresServer; pooler: PgBouncer }> {
  const server = await PostgresServer.start()
  onTestFinished(() => server.stop())
  const pooler = await PgBouncer.start(server, 'pool_mode = transaction\nstats_users = postgres')
  onTestFinished(() => pooler.stop())
  return { server, pooler }
}

/** The shop on a host and a database of its own, until the test ends. */
export async function hostedShop(options: Omit<HostOptions, 'limitMs'>) {
  const { server, pooler } = await pooledPostgres()
  const host = await FreezingHost.start({ ...options, limitMs: 1.5 * workMs })
  onTestFinished(() => host.stop())
  const ledger = join(scratchFolder('ledger'), 'steps')
  writeFileSync(ledger, '')
  // It defines nothing and has no hook, so it cannot help the host.
  const observer = await open(server.url, { serverless: true })
  onTestFinished(() => observer.close())
  const orders = observer.workflows.open<Order, Receipts>('order')
  const env = { ...process.env, DATABASE_URL: pooler.url, LEDGER: ledger, WORK_TIMEOUT: `${workMs}` }
  const deploy = (version: number): void =>
    host.deploy({ args: [fixture('serverless-shop')], env: { ...env, VERSION: `${version}` } })
  deploy(0)
  return {
    host,
    orders,
    deploy,
    /** Repeats the request until an instance has answered it. */
    post: (path: string, body?: unknown) =>
      eventually(`POST ${path}`, async () => {
        const response = await fetch(host.url + path, { method: 'POST', body: JSON.stringify(body) })
        if (!response.ok) throw new Error(`${response.status}: ${await response.text()}\n${host.log.at(-1)}`)
        return true
      }),
    /** In the order in which they began. */
    executions: (): Execution[] =>
      readFileSync(ledger, 'utf8')
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line) as Execution),
    /** The statements that the application has sent, as the pooler counts them. */
    async statements(): Promise<number> {
      const stats = await query(
        Object.assign(new URL(pooler.url), { pathname: 'pgbouncer' }).href,
        'show stats',
      )
      return Number(stats.find((row) => row['database'] === 'postgres')?.['total_query_count'])
    },
  }
}
