// Runs that last. Each case holds on keys and in PostgreSQL's tables.
import { expect } from 'vitest'
import type { Workflow, WorkflowContext, WorkflowStepOptions } from '../../src/blocks/workflows/index.ts'
import { reject } from '../../src/core/retries/retry-errors.ts'
import { loanLives } from './loan-lives.ts'
import type { LongLifeBed } from './long-life-bed.ts'
import { dayMs, hourMs, minuteMs } from './trouble.ts'

const failure = (status: number): Error => Object.assign(new Error(`status ${status}`), { status })

/** `gone` once it has expired. */
function stateOf(flow: Workflow<never>, id: string): Promise<string> {
  return flow.status(id).then(
    ({ state, parked }) => (parked === undefined ? state : 'parked'),
    ({ code }: { code: string }) => (code === 'not-found' ? 'gone' : code),
  )
}

async function statesOf(flow: Workflow<never>, ...ids: string[]): Promise<string> {
  return (await Promise.all(ids.map((id) => stateOf(flow, id)))).join()
}

async function outage(bed: LongLifeBed): Promise<void> {
  const limits: Record<string, WorkflowStepOptions> = { own: { attempts: 12 }, timed: { retryFor: '25m' } }
  const [keys, undone] = [new Set<string>(), [] as string[]]
  let isDown = true
  const body = async (workflow: WorkflowContext, status: number) => {
    await workflow.step('reserve', () => {}, { compensate: () => undone.push(workflow.id) })
    const charge = ({ key }: { key: string }) => {
      if (workflow.id === 'plain') keys.add(key)
      if (isDown) throw failure(status)
    }
    await workflow.step('charge', charge, limits[workflow.id])
  }
  const service = await bed.process()
  const [flow, limited] = [service.open('flow', body), service.open('limited', body, { attempts: 2 })]
  for (const id of ['plain', 'own', 'timed', 'cancelled']) await flow.start(503, { id })
  await flow.start(400, { id: 'refused' })
  await limited.start(503, { id: 'defined' })
  await bed.sleep(15 * minuteMs)
  expect(await statesOf(flow, 'plain', 'timed', 'refused')).toBe('parked,parked,aborted')
  expect(JSON.stringify(await service.search({ state: 'parked' }))).toContain('charge: status 503')
  await flow.cancel('cancelled')
  await bed.sleep(25 * minuteMs)
  expect(await statesOf(flow, 'plain', 'timed', 'own', 'cancelled')).toBe('parked,aborted,aborted,aborted')
  isDown = false
  await bed.sleep(5 * minuteMs + 1_000)
  expect([await stateOf(flow, 'plain'), keys.size]).toEqual(['completed', 1])
  expect(undone.sort().join()).toBe('cancelled,defined,own,refused,timed')
}

async function earlyBug(bed: LongLifeBed): Promise<void> {
  const charged: number[] = []
  const release =
    (prices: Record<number, { cents: number }>) => async (workflow: WorkflowContext, month: number) => {
      const { cents } = prices[month] as { cents: number }
      await workflow.step('charge', () => void charged.push(cents))
      return month === 1 ? await workflow.continueAsNew(2) : month
    }
  let flow = await bed.deploy(release({ 1: { cents: 5 } }))
  await flow.start(1, { id: 'renewed' })
  await flow.start(2, { id: 'delayed', delay: '1s' })
  await bed.sleep(5_000)
  expect(await statesOf(flow, 'renewed', 'delayed')).toBe('parked,parked')
  flow = await bed.deploy(release({ 2: { cents: 9 } }))
  await bed.sleep(2 * minuteMs)
  expect([await statesOf(flow, 'renewed', 'delayed'), charged]).toEqual(['completed,completed', [5, 9, 9]])
}

async function retention(bed: LongLifeBed): Promise<void> {
  const flow: Workflow<string, void> = await bed.deploy(async (workflow, fate: string) => {
    if (fate === 'parent') await workflow.child('child', flow, 'fails', { id: `child of ${workflow.id}` })
    await workflow.sleep('a moment', '1s')
    if (fate === 'fails') throw reject('declined')
  })
  for (const id of ['completes', 'fails', 'unread', 'cancelled', 'parent']) await flow.start(id, { id })
  await flow.start('parent', { id: 'set', keepFor: '7d' })
  await Promise.all([flow.signal('unread', 'paid'), flow.cancel('cancelled')])
  await bed.sleep(10 * dayMs)
  expect(await statesOf(flow, 'completes', 'cancelled', 'set', 'child of set')).toBe('gone,gone,gone,gone')
  await bed.sleep(79 * dayMs)
  const kept = ['fails', 'unread', 'parent', 'child of parent']
  expect(await statesOf(flow, ...kept)).toBe('aborted,completed,aborted,aborted')
  await bed.sleep(4 * dayMs)
  expect(await statesOf(flow, ...kept)).toBe('gone,gone,gone,gone')
}

async function oldFailure(bed: LongLifeBed): Promise<void> {
  const flow = await bed.deploy(async (workflow, lifeMs: number) => {
    await workflow.sleep('life', lifeMs)
    throw reject('declined')
  })
  await flow.start(dayMs, { id: 'old' })
  await bed.sleep(1_000)
  await Promise.all(Array.from({ length: 101 }, () => flow.start(0)))
  await bed.sleep(dayMs)
  expect(await bed.lastFailed()).toContain('old')
}

async function todaysDefinition(bed: LongLifeBed): Promise<void> {
  const body = async (workflow: WorkflowContext, periods: number): Promise<void> => {
    await workflow.waitFor('go')
    if (periods > 1) await workflow.continueAsNew(periods - 1)
  }
  let flow = await bed.deploy(body)
  await flow.start(2, { id: 'earlier' })
  await bed.sleep(1_000)
  flow = await bed.deploy(body, { keepFor: '1d' })
  await flow.start(1, { id: 'plain' })
  await flow.start(1, { id: 'own', keepFor: '1d' })
  await flow.start(2, { id: 'continued' })
  for (const id of ['earlier', 'continued']) await flow.signal(id, 'go')
  await bed.sleep(1_000)
  flow = await bed.deploy(body, { keepFor: '30d' })
  const ids = ['plain', 'earlier', 'continued', 'own']
  for (const id of ids) await flow.signal(id, 'go')
  await bed.sleep(20 * dayMs)
  expect(await statesOf(flow, ...ids)).toBe('completed,completed,completed,gone')
}

async function returningCustomer(bed: LongLifeBed): Promise<void> {
  const keys = new Map<string, string>()
  const flow = await bed.deploy(async (workflow, plan: string) => {
    await workflow.step('charge', ({ key }) => void keys.set(key, plan))
    if (await workflow.waitFor<boolean>('end')) throw reject('declined')
  })
  const signUp = (plan: string, replaceEnded?: boolean) => flow.start(plan, { id: 'ada', replaceEnded })
  expect(await signUp('basic')).toEqual({ id: 'ada', isNew: true })
  expect(await signUp('basic', true)).toEqual({ id: 'ada', isNew: false, existing: 'open' })
  for (const [plan, fails] of [
    ['pro', false],
    ['team', true],
  ] as const) {
    await flow.signal('ada', 'end', fails)
    await bed.sleep(dayMs)
    expect(await signUp(plan)).toEqual({ id: 'ada', isNew: false, existing: 'ended' })
    const doubleClick = await Promise.all([signUp(plan, true), signUp(plan, true)])
    expect(doubleClick.map(({ existing = 'new' }) => existing).sort()).toEqual(['new', 'open'])
  }
  await bed.sleep(1_000)
  expect([...keys.values()]).toEqual(['basic', 'pro', 'team'])
  const runs = await Promise.all([1, 2, 3].map((run) => flow.history('ada', { run })))
  expect(runs.map(({ run, input, state }) => [run, input, state].join())).toEqual([
    '1,basic,completed',
    '2,pro,aborted',
    '3,team,running',
  ])
}

async function earlierPeriods(bed: LongLifeBed): Promise<void> {
  // The second is long enough for several parts.
  const invoiceOf = (month: number): string => `invoice ${month} ${'😀"'.repeat(month === 2 ? 80_000 : 0)}`
  const body = async (workflow: WorkflowContext, month: number): Promise<void> => {
    await workflow.step('invoice', () => invoiceOf(month))
    await workflow.sleep('month', '30d')
    await workflow.continueAsNew(month + 1)
  }
  const flow = await bed.deploy(body, { keepFor: '75d' })
  await flow.start(1, { id: 'ada' })
  await bed.sleep(125 * dayMs)
  for (const run of [2, 3, 4, 5]) {
    const { input, state, steps } = await flow.history('ada', { run })
    const isRight = steps[0]?.result === invoiceOf(run)
    expect([input, state, isRight]).toEqual([run, run < 5 ? 'completed' : 'running', true])
  }
  for (const run of [1, 6]) await expect(flow.history('ada', { run })).rejects.toThrow(`has no run ${run}`)
  expect([await bed.holds('invoice 1'), await bed.holds('invoice 2')]).toEqual([false, true])
  await flow.terminate('ada')
  await flow.erase('ada')
  expect([await bed.holds('invoice'), await bed.holds('😀')]).toEqual([false, false])
}

async function restoredKeys(bed: LongLifeBed): Promise<void> {
  const keys: string[] = []
  const deploy = async (): Promise<Workflow<{ month: number; note: string }>> => {
    const service = await bed.process()
    const charge = (workflow: WorkflowContext) => workflow.step('charge', ({ key }) => void keys.push(key))
    const payment = service.open('payment', charge)
    return service.open('flow', async (workflow, { month }: { month: number; note: string }) => {
      await charge(workflow)
      await workflow.child('pay', payment, null)
      await workflow.sleep('month', month < 4 ? '1h' : '30d')
      await workflow.continueAsNew({ month: month + 1, note: 'x'.repeat(month === 2 ? 100_000 : 1) })
    })
  }
  await (await deploy()).start({ month: 1, note: '' })
  await bed.sleep(minuteMs)
  const restore = await bed.backUp()
  await bed.sleep(4 * hourMs)
  const first = keys.splice(0)
  await restore()
  await deploy()
  await bed.sleep(4 * hourMs)
  expect([new Set(first).size, keys]).toEqual([8, first.slice(2)])
}

export const longLives = {
  ...loanLives,
  'a step outlasts an outage, unless it has a limit or gets a verdict': outage,
  'a bug before the first step parks the run': earlyBug,
  'failed and unresolved runs are kept for 90 days, unless keepFor is set': retention,
  'the failure of an old run is found among many newer ones': oldFailure,
  "a run follows today's keepFor, unless its start gave one": todaysDefinition,
  'start tells an open run from an ended one, and replaces only that': returningCustomer,
  'earlier periods are readable until they expire or are erased': earlierPeriods,
  'after a restore, later periods and their children get the same keys': restoredKeys,
}

const months = 37
/** The first customer renews every 30 days, an hour into the day. The restore shifts that by five days. */
const [backupDay, restoreDay, outageDay, buggyDay] = [385, 395, 905, 360]

/** From week 50 on, the code has another step. */
function releaseOf(week: number, charge: (invoice: string, key: string) => void, buggyMonth?: number) {
  return async (workflow: WorkflowContext, month: number): Promise<number> => {
    // The bug concerns only the next invoice, so the sleeping runs replay.
    if (month === buggyMonth) throw new TypeError("Cannot read properties of undefined (reading 'cents')")
    await workflow.step('charge', ({ key }) => charge(`${workflow.id} ${month}`, key))
    if (week >= 50 && workflow.patched('receipt')) await workflow.step('receipt', () => week)
    if (month === months) return month
    await workflow.sleep('month', '30d')
    return await workflow.continueAsNew(month + 1)
  }
}

/** The provider takes money once for each key. */
export async function threeYears(bed: LongLifeBed, customers: number): Promise<void> {
  const [keys, seen] = [new Map<string, Set<string>>(), { refusals: 0, repeats: 0, parked: 0 }]
  const today = (): number => Math.floor(bed.loop.monotonicMs() / dayMs)
  const charge = (invoice: string, key: string): void => {
    if (today() === outageDay && ++seen.refusals > 0) throw failure(503)
    seen.repeats += Number(keys.has(invoice))
    keys.set(invoice, (keys.get(invoice) ?? new Set<string>()).add(key))
  }
  const ids = Array.from({ length: customers }, (_, i) => `customer ${i}`)
  const deploy = (buggyMonth?: number) =>
    bed.deploy(releaseOf(Math.floor(today() / 7), charge, buggyMonth), { keepFor: '1200d' })
  let flow = await deploy()
  for (const [i, id] of ids.entries())
    await flow.start(1, { id, delay: (i * 30 * dayMs) / customers + hourMs })
  let restore: (() => Promise<void>) | undefined
  for (let day = 1; day <= 1_125; day++) {
    await bed.sleep(day * dayMs - bed.loop.monotonicMs())
    if (day === backupDay) restore = await bed.backUp()
    if (day === restoreDay) await restore?.()
    if (day % 7 === 0 || day === restoreDay) flow = await deploy()
    if (day !== buggyDay) continue
    flow = await deploy(buggyDay / 30 + 1)
    await bed.sleep(2 * hourMs)
    seen.parked = (await statesOf(flow, ...ids)).split('parked').length - 1
    flow = await deploy()
  }
  expect(await statesOf(flow, ...ids)).toBe(ids.map(() => 'completed').join())
  expect(keys.size).toBe(customers * months)
  expect([...keys].filter(([, { size }]) => size !== 1)).toEqual([])
  expect(Object.entries(seen).filter(([, count]) => count === 0)).toEqual([])
  for (let run = 1; run <= months; run++) expect((await flow.history('customer 0', { run })).input).toBe(run)
}
