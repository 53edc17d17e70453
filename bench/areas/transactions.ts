import { type Althing, open } from 'althing'
import { postgres } from 'althing/transactions'
import pg from 'pg'
import { PostgresServer, postgresUnavailable } from '../../test/engines/servers/postgres-server.ts'
import { engineNames } from '../engines/engine.ts'
import { engineTable } from '../engines/engine-table.ts'
import { type Figure, headlineOf, ratioOf, reportOf, tableOfFigures } from '../figure.ts'
import type { BenchOptions } from '../options.ts'
import type { AreaResult } from '../report.ts'
import { inTurn } from '../workflows/in-turn.ts'

const inFlight = 50

async function onEngine(
  engine: string,
  { transactions, queues }: Althing,
  { seconds, rounds }: BenchOptions,
): Promise<Figure[]> {
  const order = transactions.open('order', async (saga) => {
    for (const name of ['reserve', 'charge', 'ship']) await saga.step(name, () => 1, { compensate: () => {} })
  })
  // Each job adds the next with its own end: the cheapest durable way to do three steps on a queue.
  const queue = queues.open<{ readonly id: number; readonly left: number }>('steps', { results: { max: 0 } })
  const waiting = new Map<number, (settled: Promise<void>) => void>()
  let lastId = 0
  queue.process(
    async (job) => {
      const { id, left } = job.data
      if (left > 1) return job.atEnd((await queue.writes({ id, left: left - 1 })).then)
      waiting.get(id)?.(job.settled)
      waiting.delete(id)
    },
    { concurrency: 100 },
  )
  const saga = () => order.run(null)
  const jobs = () =>
    Promise.all([
      new Promise((resolve) => waiting.set(++lastId, resolve)),
      queue.add({ id: lastId, left: 3 }),
    ])
  const once = () => transactions.once('pay', { key: String(++lastId) }, () => 1)
  const loaded = await inTurn([saga, jobs], inFlight, seconds, rounds)
  const alone = await inTurn([once], 1, 0.3, rounds)
  return [
    {
      name: `${engine}: sagas / three jobs`,
      unit: '1/s',
      better: 'more',
      ours: loaded(saga, 'perSecond'),
      peer: loaded(jobs, 'perSecond'),
      goal: { must: 0.5 },
    },
    {
      name: `${engine}: ... p99`,
      unit: 'ms',
      better: 'less',
      ours: loaded(saga, 'p99Ms'),
      peer: loaded(jobs, 'p99Ms'),
    },
    {
      name: `${engine}: a new idempotency key`,
      unit: 'ms',
      better: 'less',
      ours: alone(once, 'p50Ms'),
      peer: [],
    },
  ]
}

async function outboxCost(rounds: number): Promise<Figure> {
  const server = await PostgresServer.start()
  const pool = new pg.Pool({ connectionString: server.url }).on('error', () => {})
  const althing = await open('memory:')
  try {
    const database = postgres(pool)
    const outbox = await althing.transactions.outbox('shop', database)
    outbox.relay({ to: { send: () => {} } })
    await pool.query('create table orders (id serial primary key)')
    const order = (sends: boolean) => () =>
      database.transaction(async (db) => {
        await db.query('insert into orders default values')
        if (sends) await outbox.add(db, { topic: 'orders', key: 'ada', data: { total: 7 } })
      })
    const [sending, plain] = [order(true), order(false)]
    const of = await inTurn([sending, plain], 1, 1, rounds)
    return {
      name: 'an insert in PostgreSQL with / without outbox',
      unit: 'ms',
      better: 'less',
      ours: of(sending, 'p50Ms'),
      peer: of(plain, 'p50Ms'),
    }
  } finally {
    await althing.close()
    await pool.end()
    await server.stop()
  }
}

/** Sagas of three steps beside three chained jobs, on each engine; and what an idempotency key and the outbox add to a request. */
export async function benchTransactions(
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const figures: Figure[] = []
  for (const name of options.engines ?? engineNames) {
    const missing = engineTable[name].unavailable()
    print(`${name} ${missing ?? '...'}`)
    if (missing !== undefined) continue
    const engine = await engineTable[name].start()
    const althing = await open(engine.url, { accept: ['durable', ...(engine.accept ?? [])] })
    try {
      figures.push(...(await onEngine(name, althing, options)))
    } finally {
      await althing.close()
      await engine.stop()
    }
  }
  if (postgresUnavailable() === undefined) figures.push(await outboxCost(options.rounds))
  print(tableOfFigures(figures))
  const [worst] = figures
    .filter(({ goal }) => goal !== undefined)
    .sort((a, b) => Number(ratioOf(a)) - Number(ratioOf(b)))
  if (worst === undefined) throw new Error('none of the engines can run here')
  const setup = {
    ours: `${worst.name}, the lowest ratio; ${inFlight} in flight`,
    peer: 'our own queue',
    figures: figures.map(reportOf),
  }
  return {
    area: 'transactions',
    ...headlineOf(worst),
    unit: 'sagas/s',
    setup,
  }
}
