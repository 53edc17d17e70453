import * as current from 'althing'
import pg from 'pg'
import { afterAll, beforeAll, onTestFinished } from 'vitest'
import { all } from '../../src/blocks/topics/changed-log.test-support.ts'
import { PostgresServer } from '../engines/servers/postgres-server.ts'

export let server: PostgresServer
export const types = { paid: {} }
export const paid = (data: number) => [{ type: 'paid' as const, data }]
export const dataOf = async (items: AsyncIterable<{ data: unknown }>) =>
  (await all(items)).map(({ data }) => data)
export const numberOf = async (sql: string) => Number(Object.values((await server.query(sql))[0] ?? {})[0])

export async function connect(schema: string, release = current): Promise<current.Althing> {
  const althing = await release.open(`${server.url}?schema=${schema}`, { timeout: '2m' })
  onTestFinished(() => althing.close())
  return althing
}

export async function session(sql: string): Promise<pg.Client> {
  const client = new pg.Client(server.url)
  await client.connect()
  onTestFinished(() => client.end())
  await client.query(sql)
  return client
}

/** Starts {@link server} for the tests of one suite. */
export function useServer(): void {
  beforeAll(async () => {
    server = await PostgresServer.start({ shared_preload_libraries: 'pg_stat_statements' })
    await server.query('create extension pg_stat_statements')
  })
  afterAll(() => server?.stop())
}
