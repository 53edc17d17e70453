// `ALTHING_TEST_RUNS=200` makes the first test smaller.
import { afterAll, expect, test } from 'vitest'
import { waitTimeoutMs } from '../../levels/level.ts'
import type { Execution, Order, Receipts } from '../fixtures/serverless-shop.ts'
import { eventually, pause } from '../support/eventually.ts'
import { removeScratchFolders } from '../support/scratch-folder.ts'
import { hostedShop } from './hosted-shop.ts'

const runs = Number(process.env['ALTHING_TEST_RUNS'] ?? 10_000)
const deploys = 10
const batchSize = 100

afterAll(removeScratchFolders)

/** Each has one kind of wait, and one in five has all four. */
function orderOf(n: number): Order {
  const has = (kind: number): boolean => n % 5 === kind || n % 5 === 4
  return {
    id: `${n}`,
    sleepMs: has(0) ? 500 + ((n * 37) % 4_000) : undefined,
    retries: has(1),
    waits: has(2),
    hasChild: has(3),
    slowMs: n % 47 === 0 ? 3_000 : undefined,
  }
}

function batchesOf<T>(items: readonly T[], size: number): T[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) =>
    items.slice(i * size, (i + 1) * size),
  )
}

/** Executions that began after their step's stored one, or that built on a result which was later replaced. */
function repeatsIn(executions: readonly Execution[], results: ReadonlyMap<string, Receipts>): Execution[] {
  const stored = new Set<string>()
  return executions.filter(({ run, step, receipt, earlier }) => {
    const final = results.get(run) ?? {}
    const isRepeat = stored.has(`${run}/${step}`)
    if (final[step] === receipt) stored.add(`${run}/${step}`)
    return isRepeat || Object.entries(earlier).some(([name, each]) => final[name] !== each)
  })
}

function spread(timesMs: readonly number[]): string {
  const sorted = timesMs.toSorted((a, b) => a - b)
  return `median ${sorted[sorted.length >> 1]} ms, maximum ${sorted.at(-1)} ms`
}

test(`${runs} runs end through ten deploys, drops and lost wakes, and no stored step repeats`, async () => {
  const shop = await hostedShop({ maxInstances: 3, cronMs: 15_000, churnMs: 5_000, losesOneIn: 10 })
  const { host, orders, post } = shop
  const all = Array.from({ length: runs }, (_, n) => orderOf(n))
  const hasBegun = (id = ''): boolean => shop.executions().some(({ run }) => run === id)
  let unpaid: string[] = []
  const pay = () => Promise.all(batchesOf(unpaid, batchSize).map((ids) => post('/paid', ids)))
  for (let version = 0; version <= deploys; version++) {
    const part = all.filter((_, n) => Math.floor((n * (deploys + 1)) / runs) === version)
    if (version > 0) shop.deploy(version)
    // So each signal goes to a run that an earlier deployment has started.
    await pay()
    unpaid = part.filter(({ waits }) => waits).map(({ id }) => id)
    for (const batch of batchesOf(part, batchSize)) await post('/orders', batch)
    if (version % 3 === 1) await post('/stall')
    await eventually(`deployment ${version} works`, () => pause(500).then(() => hasBegun(part.at(-1)?.id)))
  }
  await pay()
  // A drop may come before the time limit.
  await eventually('the host kills an instance at its limit', async () => {
    if (host.counts.timeouts === 0 && host.running('/stall').length === 0) await post('/stall')
    return host.counts.timeouts > 0
  })

  const results = new Map<string, Receipts>()
  for (const batch of batchesOf(all, batchSize))
    await Promise.all(
      batch.map(async ({ id }) => {
        const signal = AbortSignal.timeout(waitTimeoutMs)
        const result = await orders.result(id, { signal }).catch(async (cause: unknown) => {
          throw new Error(`${JSON.stringify(await orders.status(id))}\n${host.log.slice(-20).join('\n')}`, {
            cause,
          })
        })
        results.set(id, result)
      }),
    )
  const executions = shop.executions()
  const steps = [...results.values()].flatMap((receipts) => Object.values(receipts))
  const cutOff = executions.length - steps.length - all.filter(({ retries }) => retries).length
  console.log(JSON.stringify({ runs, steps: steps.length, cutOff, ...host.counts }))
  expect(repeatsIn(executions, results)).toEqual([])
  const receipts = new Set(executions.map(({ receipt }) => receipt))
  expect(steps.filter((receipt) => !receipts.has(receipt))).toEqual([])
  const hasAllSteps = ({ id, hasChild }: Order): boolean =>
    ['reserve', 'charge', 'mail', ...(hasChild ? ['pack'] : [])].every((step) => results.get(id)?.[step])
  expect(all.filter((order) => !hasAllSteps(order))).toEqual([])
  const { crashes, freezes, drops, lost } = host.counts
  expect(crashes, host.log.slice(-20).join('\n')).toBe(0)
  expect(Math.min(freezes, drops, lost)).toBeGreaterThan(0)
})

test('wakes alone start each run and end each sleep, and a thaw logs nothing', async () => {
  const { host, orders, post, executions } = await hostedShop({ maxInstances: 1 })
  const sleepMs = 1_500
  const [startsMs, latesMs]: [number[], number[]] = [[], []]
  for (let n = 0; n < 23; n++) {
    const [id, sentMs] = [`${n}`, Date.now()]
    await post('/orders', [{ id, sleepMs }])
    await orders.result(id, { signal: AbortSignal.timeout(waitTimeoutMs) })
    await eventually('the instance is frozen', () => host.isIdle)
    const [first = NaN, second = NaN] = executions().flatMap(({ run, atMs }) => (run === id ? atMs : []))
    expect(second - first).toBeGreaterThanOrEqual(sleepMs)
    startsMs.push(first - sentMs)
    latesMs.push(second - first - sleepMs)
  }
  // The first three warm the instance.
  console.log(`from the request to the first step: ${spread(startsMs.slice(3))}`)
  console.log(`a sleep ends late by: ${spread(latesMs.slice(3))}`)
  expect(host.log).toEqual([])
  expect(host.counts.freezes).toBeGreaterThanOrEqual(23)
})
