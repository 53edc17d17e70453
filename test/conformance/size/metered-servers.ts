import pg from 'pg'
import { PostgresServer } from '../../engines/servers/postgres-server.ts'
import { RedisServer } from '../../engines/servers/redis-server.ts'

export interface MeteredServer {
  readonly url: string
  /** A running total: buffers on PostgreSQL, and commands on Redis, also those in scripts. */
  work(): Promise<number>
  stop(): Promise<void>
}

export async function meteredPostgres(): Promise<MeteredServer & { readonly admin: pg.Client }> {
  const server = await PostgresServer.start({
    shared_preload_libraries: 'pg_stat_statements',
    autovacuum: 'off',
  })
  const admin = new pg.Client(server.url)
  await admin.connect()
  await admin.query('create extension pg_stat_statements')
  const sum =
    'select sum(shared_blks_hit + shared_blks_read + temp_blks_written) from pg_stat_statements(false)'
  return {
    url: server.url,
    admin,
    work: async () => Number((await admin.query(sum)).rows[0].sum),
    stop: () => admin.end().then(() => server.stop()),
  }
}

export async function meteredRedis(): Promise<MeteredServer & Pick<RedisServer, 'command'>> {
  const server = await RedisServer.start()
  const work = async () =>
    Number(/total_commands_processed:(\d+)/.exec(String(await server.command('INFO', 'stats')))?.[1])
  return { url: server.url, work, command: server.command.bind(server), stop: () => server.stop() }
}

/** The least of several runs, which leaves out cold caches and background work. */
export async function workOf(server: MeteredServer, run: () => Promise<unknown>, runs = 4): Promise<number> {
  let least = Infinity
  for (let i = 0; i < runs; i++) {
    const before = await server.work()
    await run()
    least = Math.min(least, (await server.work()) - before)
  }
  return least
}
