// Runs in PostgreSQL's tables: with workers in other processes, in a large store, and while vacuum is blocked.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { open } from 'althing'
import pg from 'pg'
import { type Figure, headlineOf, reportOf, tableOfFigures } from '../figure.ts'
import type { BenchOptions } from '../options.ts'
import type { AreaResult } from '../report.ts'
import { inTurn } from '../workflows/in-turn.ts'
import { ourThreeSteps } from '../workflows/three-steps.ts'
import { onPostgres } from './workflows.ts'

const callers = 32
const rate = { unit: '1/s', better: 'more' } as const

async function startWorker(side: string, url: string): Promise<Disposable> {
  const child = fork(new URL('../workflows/remote-worker.js', import.meta.url), [side, url])
  await once(child, 'message')
  return { [Symbol.dispose]: () => void child.kill('SIGKILL') }
}

/** Each side has two workers. Only the side that is being measured has its workers running, since DBOS's poll. */
async function remoteRuns(url: string, { seconds, rounds }: BenchOptions): Promise<Figure[]> {
  const { DBOSClient } = await import('@dbos-inc/dbos-sdk')
  const measure = async (side: string, run: () => Promise<unknown>): Promise<number[][]> => {
    using _first = await startWorker(side, url)
    using _second = await startWorker(side, url)
    const rates: number[][] = []
    for (const count of [1, callers])
      rates.push((await inTurn([run], count, seconds, rounds))(run, 'perSecond'))
    return rates
  }
  await using althing = await open(url)
  const order = althing.workflows.open('order')
  const ours = await measure('ours', async () => await order.result((await order.start(null)).id))
  const client = await DBOSClient.create({ systemDatabaseUrl: url, systemDatabasePoolSize: 20 })
  const enqueue = () => client.enqueue({ queueName: 'orders', workflowName: 'order' })
  const peer = await measure('dbos', async () => await (await enqueue()).getResult({ pollingIntervalMs: 10 }))
  await client.destroy()
  return [1, callers].map((count, i) => ({
    name: `start and result, workers elsewhere, ${count} at once / DBOS's queue`,
    ...{ ...rate, ours: ours[i] ?? [], peer: peer[i] ?? [] },
  }))
}

/** Copies of one real run, with ascending ids and times as real ones have. */
const copies = (count: number): string => `
  create temp table model as select * from large.runs where state = 7 limit 1;
  create temp table copy as select n, to_hex(started_ms - ${count} + n) || left(md5(n::text), 21) as id from model, generate_series(1, ${count}) n;
  insert into large.runs select name, '0' || left(c.id, 31), ('0' || left(c.id, 31))::uuid, state, started_ms - ${count} + n, expires_ms - ${count} + n,
    owner, last_signal, key, parent_name, parent_id, tags, cancel, input, result, head, pending, bytes, stamp from model, copy c order by n;
  insert into large.run_steps select ('0' || left(c.id, 31))::uuid, s.n, step, s.result from model join large.run_steps s using (run), copy c order by c.n, s.n;
  analyze large.runs, large.run_steps; checkpoint`

async function storedRuns(url: string, { seconds, rounds, queue }: BenchOptions): Promise<Figure[]> {
  const count = queue?.jobs ?? 500_000
  await using largeStore = await open(`${url}?schema=large`)
  await using smallStore = await open(`${url}?schema=small`)
  const [large, small] = [ourThreeSteps(largeStore), ourThreeSteps(smallStore)]
  const sql = new pg.Client(url)
  await sql.connect()
  await using _ = { [Symbol.asyncDispose]: () => sql.end() }
  await large()
  await sql.query(copies(count))
  const of = await inTurn([large, small], callers, seconds, rounds)
  const size = `(select sum(pg_total_relation_size(oid)) from pg_class where relnamespace = 'small'::regnamespace and relname in ('runs', 'run_steps'))`
  const { rows } = await sql.query<{ bytes: number }>(
    `select (${size} / count(*))::int as bytes from small.runs`,
  )
  await sql.query('begin isolation level repeatable read; select from small.runs limit 1')
  const blocked = (await inTurn([small], callers, seconds, 45))(small, 'perSecond')
  const free = of(small, 'perSecond')
  return [
    {
      name: `among ${count} ended runs / in a new store`,
      ...rate,
      ours: of(large, 'perSecond'),
      peer: free,
      goal: { must: 0.9 },
    },
    {
      name: 'on disk for each real run, with indexes / 2 kB',
      unit: 'bytes',
      better: 'less',
      ours: rows.map(({ bytes }) => bytes),
      peer: [2_000],
    },
    {
      name: `after ${45 * seconds} s without vacuum / before`,
      ...rate,
      ours: blocked.slice(-rounds),
      peer: free,
    },
  ]
}

export async function benchWorkflowTables(
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const figures = [
    ...(await onPostgres((url) => remoteRuns(url, options))),
    ...(await onPostgres((url) => storedRuns(url, options))),
  ]
  print(tableOfFigures(figures))
  const setup = {
    ours: "workflows in PostgreSQL's tables",
    peer: "DBOS's queue",
    figures: figures.map(reportOf),
  }
  return { area: 'workflows-tables', ...headlineOf(figures[1]), unit: 'workflows/s', setup }
}
