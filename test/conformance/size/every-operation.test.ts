// Each declared read, each block's metrics and its main write cost about the same among 100 times as many items.
import { type Althing, open } from 'althing'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { z } from 'zod'
import { declared } from '../../../src/blocks/declared.ts'
import { eachAtOnce } from '../../../src/blocks/files/tree-walk.ts'
import { openedStores } from '../../../src/core/block/opened-store.ts'
import type { RangeReply, RangeRequest, Store } from '../../../src/core/contracts/store.ts'
import { declaredOperations } from '../../../src/programs/declared-operations.ts'
import { examineStore } from '../../../src/programs/diagnosis/examine-store.ts'
import { loadPlugins } from '../../../src/programs/load-plugins.ts'
import type { BlockMetrics } from '../../../src/server/metrics/block-metrics.ts'
import { postgresUnavailable } from '../../engines/servers/postgres-server.ts'
import { redisUnavailable } from '../../engines/servers/redis-server.ts'
import { type MeteredServer, meteredPostgres, meteredRedis, workOf } from './metered-servers.ts'
import { inputs, type Population, populations, scans, scansOnPostgres } from './populations.ts'
import { processFindings, workFindings } from '../../../src/programs/diagnosis/work-findings.ts'

type Calls = Record<string, () => Promise<unknown>>
type Cost = typeof slack

const smallSize = 11
/** A cost may be three times that of the small size, plus this. */
const slack = { keys: 50, bytes: 20_000, server: 200 }
const grown = Object.entries(populations).flatMap(([name, each]) =>
  typeof each === 'object' ? { name, ...each } : [],
)
const operations = await declaredOperations()

/** A page with a total counts as all its range's keys. `countOnly` is cheap, as `pages.test.ts` shows. */
function meter(store: Store): { keys: number; bytes: number } {
  const read = { keys: 0, bytes: 0 }
  const add = ({ countOnly, skipCount }: RangeRequest, { kvs, count }: Omit<RangeReply, 'revision'>) => {
    read.keys += Math.max(1, countOnly === true || skipCount === true ? kvs.length : count)
    for (const { key, value } of kvs) read.bytes += key.length + value.length
  }
  const [range, txn] = [store.range.bind(store), store.txn.bind(store)]
  store.range = async (request, options) => {
    const reply = await range(request, options)
    add(request, reply)
    return reply
  }
  store.txn = async (request, options) => {
    const reply = await txn(request, options)
    const asked = (reply.succeeded ? request.then : request.else) ?? []
    for (const [i, each] of reply.replies.entries()) if (each.op === 'range') add(asked[i]!, each)
    return reply
  }
  return read
}

async function readsOf(
  althing: Althing,
  population: Population & { name: string },
  writes: () => number,
): Promise<Calls> {
  const isOwn = ([name]: readonly [string, unknown]) =>
    [population.name, ...(population.aliases ?? [])].includes(name)
  const context = { ...openedStores.get(althing.raw)!.parts, signer: () => undefined }
  const given: Record<string, unknown> = { ...inputs, ...population.inputs }
  const calls: Calls = {
    doctor: () =>
      Promise.all([
        examineStore(context.store, context.world, true),
        processFindings(context.store),
        workFindings(context),
      ]),
  }
  for (const [block, table] of operations.filter(isOwn))
    for (const [name, operation] of Object.entries(table.operations)) {
      if (operation.kind !== 'read') continue
      calls[`${block}.${name}`] = () => {
        const fields = Object.keys(operation.input ?? {}).map((field) => {
          const value = given[`${name}.${field}`] ?? given[field]
          return [field, typeof value === 'function' ? value(writes()) : value]
        })
        return operation.run(context, z.object(operation.input).parse(Object.fromEntries(fields)), {})
      }
    }
  const metrics = await loadPlugins<BlockMetrics>(
    Object.fromEntries(Object.entries(declared('metrics')).filter(isOwn)),
  )
  calls['metrics'] = () => Promise.all(metrics.map(({ read }) => read({ ...context, timeoutMs: 60_000 })))
  for (const [name, read] of Object.entries(population.reads ?? {})) calls[name] = () => read(althing)
  return calls
}

async function expectFlatCosts(
  server: MeteredServer,
  population: (typeof grown)[number],
  known: typeof scans,
): Promise<void> {
  const althing = await open(server.url, { timeout: '1m' })
  onTestFinished(() => althing.close())
  const read = meter(althing.raw)
  const write = await population.open(althing)
  let stored = 0
  const calls = { ...(await readsOf(althing, population, () => stored)), write: () => write(stored++) }
  const growTo = async (size: number) => {
    await eachAtOnce(Array.from({ length: size - stored }), calls.write, 50)
    await population.settle?.(althing, size)
  }
  const costOf = async (call: Calls[string]): Promise<Cost> => {
    const least = { keys: Infinity, bytes: Infinity }
    const work = await workOf(server, async () => {
      const before = { ...read }
      await call()
      for (const unit of ['keys', 'bytes'] as const)
        least[unit] = Math.min(least[unit], read[unit] - before[unit])
    })
    return { ...least, server: work }
  }
  const small: Record<string, Cost> = {}
  await growTo(smallSize)
  for (const [name, call] of Object.entries(calls)) small[name] = await costOf(call)
  await growTo(100 * smallSize)
  for (const [name, call] of Object.entries(calls)) {
    const excess = async () => {
      const large = await costOf(call)
      return (['keys', 'bytes', 'server'] as const)
        .filter((unit) => large[unit] > 3 * small[name]![unit] + slack[unit])
        .map((unit) => `${name}: ${unit} grew from ${small[name]![unit]} to ${large[unit]}`)
    }
    if (name in known) expect(await excess(), `${name} is no longer a scan`).not.toEqual([])
    // Watches may still be catching up with the growth.
    else await expect.poll(excess, { timeout: 20_000, interval: 500 }).toEqual([])
  }
}

test('every block that declares a service, operations or metrics has a population, or a reason for none', () => {
  const known = [...Object.keys(populations), ...grown.flatMap(({ aliases = [] }) => aliases)]
  const names = Object.keys({ ...declared('services'), ...declared('operations'), ...declared('metrics') })
  expect(names.filter((name) => !known.includes(name))).toEqual([])
})

const builtIn = async (): Promise<MeteredServer> => ({
  url: 'memory:',
  work: async () => 0,
  stop: async () => {},
})

describe.for([
  {
    engine: 'the built-in store',
    start: builtIn,
    isMissing: false,
    inCi: /^(?!barriers|config|elections|semaphores|tree)/,
  },
  { engine: 'PostgreSQL', start: meteredPostgres, isMissing: postgresUnavailable(), inCi: /queues|locks/ },
  { engine: 'Redis', start: meteredRedis, isMissing: redisUnavailable(), inCi: /queues/ },
])('on $engine', ({ start, isMissing, inCi }) => {
  let server: MeteredServer
  beforeAll(async () => {
    if (!isMissing) server = await start()
  })
  afterAll(() => server?.stop())

  for (const population of grown) {
    const needsBlobs = population.name === 'files' && start === meteredRedis
    const options =
      isMissing || needsBlobs ? { skip: true } : { tags: inCi.test(population.name) ? [] : ['long'] }
    test(`${population.name}: only the listed scans grow`, options, () =>
      expectFlatCosts(server, population, start === meteredPostgres ? scansOnPostgres : scans),
    )
  }
})
