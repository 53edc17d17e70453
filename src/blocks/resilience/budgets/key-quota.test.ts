import { expect, test } from 'vitest'
import { type App, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import { failureKind } from '../../../core/retries/failure-kind.ts'
import { refusalIn, refusalWait } from '../../../core/retries/refusal-wait.ts'
import { Althing } from '../../althing.ts'
import { Budget } from './budget.ts'

const budgetOf = ({ store, world }: App, exceeded: 'fail' | 'wait' = 'fail'): Budget =>
  new Althing(store, world).resilience
    .budget('model', { tokens: 1e6, perKey: { tokens: 1_000, every: '30d', exceeded } })
    .for({ key: 'ada' })

/** Returns `ran`, or the kind of the failure. */
const use = (budget: Budget, tokens: number): Promise<string> =>
  budget.run({ tokens }, () => 'ran').catch(failureKind)

test("a key's quota holds across processes, and a failed call does not use it", () =>
  simulate(async (app) => {
    const budgets = [budgetOf(app), budgetOf(app)] as const
    await budgets[0].run({ tokens: 900 }, () => Promise.reject(new Error('down'))).catch(() => {})
    await budgets[0].run({ tokens: 900 }, ({ used }) => used(400))
    const ends = await Promise.all([...budgets, ...budgets, ...budgets].map((each) => use(each, 200)))
    expect(ends.sort()).toEqual(['quota', 'quota', 'quota', 'ran', 'ran', 'ran'])
    expect(await use(budgets[1].for({ key: 'bob' }), 900)).toBe('ran')
  }))

test('a call in flight delays the next for as long as it runs, and does not get it refused', () =>
  simulate(async (app) => {
    const events: string[] = []
    const first = budgetOf(app).run({ tokens: 1_000 }, async ({ used }) => {
      await sleep(app.world, 60_000)
      used(100)
      events.push('first')
    })
    await sleep(app.world, 1_000)
    const other = budgetOf(app)
    const second = other.run({ tokens: 1_000 }, () => events.push('second'))
    await sleep(app.world, 10_000)
    expect((await other.usage()).waiting).toBe(1)
    await Promise.all([first, second])
    expect([events, await use(other, 1)]).toEqual([['first', 'second'], 'quota'])
  }))

test('the estimate of a killed process uses none of the quota', () =>
  simulate(async (app, bed) => {
    const worker = bed.spawn('worker', (each) =>
      budgetOf(each).run({ tokens: 1_000 }, () => sleep(each.world, 60_000)),
    )
    await sleep(app.world, 5_000)
    worker.crash()
    expect(await use(budgetOf(app, 'wait'), 1_000)).toBe('ran')
    expect(bed.simulation.nowMs).toBeLessThan(30_000)
  }))

test.for([
  ['closed', 'ran'],
  ['lost', 'ran'],
  ['aborted', 'quota'],
] as const)('after a call whose work was %s, the next ends as: %s', ([code, next]) =>
  simulate(async (app) => {
    const budget = budgetOf(app)
    const work = new AbortController()
    const stopped = budget.run({ tokens: 1_000, during: work }, () => {
      work.abort(refusal(code, 'the work has stopped'))
      work.signal.throwIfAborted()
    })
    await expect(stopped).rejects.toMatchObject({ code })
    expect(await use(budget, 1)).toBe(next)
  }),
)

test("a terminated run's call uses its estimate", () =>
  simulate(async (app) => {
    const budget = budgetOf(app)
    const runs = new Althing(app.store, app.world).workflows.open('ask', (workflow) =>
      workflow.step('call', (step) =>
        budget.run({ tokens: 1_001, during: step }, () =>
          untilAborted(sleep(app.world, 60_000), step.signal),
        ),
      ),
    )
    await runs.start(null, { id: '1' })
    await sleep(app.world, 5_000)
    await runs.terminate('1')
    expect(await use(budget, 1)).toBe('quota')
  }))

test("our own guess at a model call's tokens never keeps a key from the rest of its quota", () =>
  simulate(async (app) => {
    const budget = budgetOf(app, 'wait')
    const request = {
      input: 'and '.repeat(40_000),
      tokensOf: () => ({ input: 40_000, output: 0, counted: 300 }),
    }
    let calls = 0
    for (let i = 0; i < 6; i++) void Budget.callModel(budget, request, async () => calls++).catch(() => {})
    await sleep(app.world, 60_000)
    expect(calls).toBe(4)
  }))

test('work that a budget has sent to the store waits for longer than a day', () => {
  const error = refusal('overloaded', 'no room', { by: 'limit', budget: 'model', retryAfterMs: 2e8 })
  const world = { clock: { wallMs: () => 1e9 }, random: { float: () => 0.5 } }
  const wait = refusalWait(world, refusalIn(error), { maxAttempts: 3, refusedSinceMs: 0 })
  expect(wait).toEqual({ delayMs: 2e8, isUncounted: true, refusedSinceMs: 1e9 })
})

test('reads the stored hold and the stored waiter of another process', () =>
  simulate(async (app) => {
    const waiter = `{"name":"model","limit":{"tokens":1000000,"everyMs":60000},"key":"bob",
      "work":{"kind":"job","name":"prompts","id":"a"}}`
    const put = (key: string, json: string) =>
      ({ op: 'put', key: `/althing/resilience/${key}`, value: Buffer.from(json) }) as const
    await app.store.txn({
      then: [put('holds/model/ada/p', '{"tokens":1000}'), put('waiters/model/bob/w', waiter)],
    })
    const budget = budgetOf(app)
    void use(budget, 1)
    await sleep(app.world, 5_000)
    expect((await budget.usage()).keys).toEqual([
      { key: 'ada', tokens: 0, waiting: 1 },
      { key: 'bob', tokens: 0, waiting: 1 },
    ])
  }))
