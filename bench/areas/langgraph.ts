import { PostgresSaver } from '@langchain/langgraph-checkpoint-postgres'
import { open } from 'althing'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { PostgresServer, query } from '../../test/engines/servers/postgres-server.ts'
import type { Figure } from '../figure.ts'
import type { Order, Side } from '../langgraph/conversation-worker.ts'
import type { BenchOptions } from '../options.ts'
import type { AreaResult } from '../report.ts'
import { resultOfFigures } from './id-figures.ts'

const [turns, conversations] = [50, 16]
const inTree = (path: string): string => fileURLToPath(new URL(path, import.meta.url))
type Urls = Record<Side, string>

/** Conversations of 50 turns on one PostgreSQL server, with our checkpointer and with LangGraph's. */
export async function benchLangGraph(
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const server = await PostgresServer.start({ max_connections: '300' })
  try {
    const urls = { ours: await database(server, 'ours'), peer: await database(server, 'peer') }
    await (await open(urls.ours)).close()
    const saver = PostgresSaver.fromConnString(urls.peer)
    await saver.setup()
    await saver.end()
    const figures = [...(await measure(urls, 1, options.rounds)), ...(await measure(urls, 8, options.rounds))]
    const setup = {
      ours: "AlthingSaver; its bytes include the store's history, before any compaction",
      peer: "@langchain/langgraph-checkpoint-postgres with its defaults; both with LangGraph's default durability",
      workload: `${conversations} conversations at once; a turn is a question, a tool call, its result and an answer, with 1.8 kB of text; the scripted model answers at once`,
    }
    return resultOfFigures(options, figures, setup, print)
  } finally {
    await server.stop()
  }
}

async function database(server: PostgresServer, name: string): Promise<string> {
  await server.query(`create database ${name}`)
  return Object.assign(new URL(server.url), { pathname: name }).href
}

async function measure(urls: Urls, processes: number, rounds: number): Promise<Figure[]> {
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^LANG(SMITH|CHAIN)_/.test(name)),
  )
  const args = [urls.ours, urls.peer, inTree('../../../CHANGELOG.md')]
  const workers = Array.from({ length: processes }, () =>
    fork(inTree('../langgraph/conversation-worker.js'), args, { env }),
  )
  const [rates, sizes] = [0, 1].map(() => ({ ours: [] as number[], peer: [] as number[] })) as [Sides, Sides]
  try {
    await Promise.all(workers.map(answerOf))
    await converse(workers, `${processes} warm-up`, turns)
    for (let round = 0; round < rounds; round++) {
      const before = { ours: await bytesOf(urls.ours), peer: await bytesOf(urls.peer) }
      const spentMs = await converse(workers, `${processes} ${round}`, turns)
      for (const side of ['ours', 'peer'] as const) {
        rates[side].push((turns * conversations * 1_000) / spentMs[side])
        sizes[side].push(((await bytesOf(urls[side])) - before[side]) / conversations / 1_000)
      }
    }
  } finally {
    for (const worker of workers) worker.kill()
  }
  const name = processes === 1 ? 'one process' : `${processes} processes`
  return [
    { name: `turns, ${name}`, unit: 'turns/s', better: 'more', ...rates, goal: { must: 2 } },
    { name: `a conversation on disk, ${name}`, unit: 'kB', better: 'less', ...sizes, goal: { must: 2 } },
  ]
}
type Sides = Record<Side, number[]>

/** The sides alternate at each turn. A thread's next turn goes to the next process, as behind a load balancer. */
async function converse(
  workers: readonly ChildProcess[],
  name: string,
  count: number,
): Promise<Record<Side, number>> {
  const spentMs = { ours: 0, peer: 0 }
  const all = Array.from({ length: conversations }, (_, at) => `${name} ${at}`)
  for (let turn = 0; turn < count; turn++)
    for (const side of turn % 2 === 0 ? (['ours', 'peer'] as const) : (['peer', 'ours'] as const)) {
      const startMs = performance.now()
      await Promise.all(
        workers.map((worker, index) => {
          const threads = all.filter((_, at) => (at + turn) % workers.length === index)
          worker.send({ side, threads, turn } satisfies Order)
          return answerOf(worker)
        }),
      )
      spentMs[side] += performance.now() - startMs
    }
  return spentMs
}

async function answerOf(worker: ChildProcess): Promise<void> {
  const done = new AbortController()
  const exited = once(worker, 'exit', done).then(() => Promise.reject(new Error('a worker has failed')))
  await Promise.race([once(worker, 'message', done), exited]).finally(() => done.abort())
}

/** All tables, with their indexes and TOAST. */
async function bytesOf(url: string): Promise<number> {
  const [row] = await query(
    url,
    'select sum(pg_total_relation_size(relid)) as bytes from pg_stat_user_tables',
  )
  return Number(row?.['bytes'])
}
