// Public bug reports of similar products. Those that need a database are in `sql/sql-cases.test-support.ts`.
import { expect, test } from 'vitest'
import { aborted, eventually, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { testWorkflow } from '../../programs/testing/workflows/test-workflow.ts'
import { digestOf } from '../../core/block/digest.ts'
import { retryAfter, type WorkflowContext, TransactionService } from './index.ts'

// powertools-lambda-typescript#2692
test('a wrapped method keeps its object', () =>
  simulate(async (app) => {
    const pay = new TransactionService(app).idempotent(
      'pay',
      (key: string) => ({ key }),
      function (this: { currency: string }) {
        return this.currency
      },
    )
    expect(await { currency: 'EUR', pay }.pay('a')).toBe('EUR')
  }))

// powertools-lambda-typescript#2058
test.each<[string, (text: string) => unknown]>([
  ['URLSearchParams', (euros) => new URLSearchParams({ euros })],
  ['ArrayBuffer', (text) => new TextEncoder().encode(text).buffer],
  ['File', (text) => ({ upload: new File([text], 'a.txt') })],
])('different requests are told apart as %s', (_, request) => {
  expect(digestOf(request('5'))).toBe(digestOf(request('5')))
  expect(digestOf(request('5'))).not.toBe(digestOf(request('500')))
})

// powertools-lambda-typescript#1501
test('calls without a key do not share an answer', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    for (const key of [undefined, null, ''] as string[])
      await expect(service.once('pay', { key }, () => 1)).rejects.toMatchObject({ code: 'invalid-argument' })
  }))

// dbos-transact-ts#523
test.each([undefined, 3])(
  'a step that keeps killing its process stops in the end (attempts: %s)',
  (attempts) =>
    simulate(async (app, bed) => {
      let starts = 0
      const body = (workflow: WorkflowContext) =>
        workflow.step('resize', ({ signal }) => (++starts > 5 ? 'ran' : aborted(signal)), { attempts })
      const service = new TransactionService(app)
      const { id } = await service.open('upload').start(null)
      for (let round = 1; round <= 5; round++) {
        const victim = bed.spawn(`victim-${round}`, async (other) => {
          new TransactionService({ ...other, ttl: '1s' }).open('upload', body)
        })
        await eventually(app.world, () => expect(starts).toBe(round))
        victim.crash()
      }
      const upload = service.open('upload', body)
      await eventually(app.world, async () =>
        expect((await upload.status(id)).parked).toContain('its process died 5 times'),
      )
      expect(starts).toBe(5)
    }),
)

// dbos-transact-py#688
test('parallel branches get their own results when a replay reaches them in another order', () =>
  simulate(async (app) => {
    const trip = new TransactionService(app).open('trip', async (workflow) => {
      const results = await Promise.all(
        [300, 200, 100].map(async (ms) => {
          await workflow.step(`wait ${ms}`, () => sleep(app.world, ms))
          return await workflow.step(`after ${ms}`, () => ms)
        }),
      )
      await workflow.sleep('pause', '1s')
      return results
    })
    expect(await trip.run(null)).toEqual([300, 200, 100])
  }))

// dbos-transact-ts#451 and #903
test('timeouts do not begin again with a replay, and that of a parent ends its child', () =>
  testWorkflow(async ({ althing: { transactions }, sleep }) => {
    const child = transactions.open('child', (workflow) => workflow.waitFor('never'))
    const parent = transactions.open('parent', async (workflow) => {
      workflow.setState(await workflow.waitFor('go', { timeout: '2d' }).catch(() => 'late'))
      await workflow.child('wait', child, null, { id: 'c' })
    })
    await parent.start(null, { id: 'p', timeout: '3d' })
    for (const state of [undefined, 'late', 'late']) {
      await parent.signal('p', 'other')
      await sleep('1d')
      expect(await parent.state('p')).toBe(state)
    }
    expect([await parent.status('p'), await child.status('c')]).toMatchObject([
      { state: 'aborted' },
      { state: 'aborted' },
    ])
  }))

// dbos-transact-py#667
test('no pause follows the last attempt', () =>
  simulate(async (app) => {
    const trip = new TransactionService(app).open('trip', (workflow) =>
      workflow.step('book', () => Promise.reject(retryAfter('1m', 'busy')), { attempts: 1 }),
    )
    const { id } = await trip.start(null)
    await sleep(app.world, 2_000)
    expect((await trip.status(id)).state).toBe('aborted')
  }))

// temporalio/sdk-typescript#462 and #1675
test.each([
  [{ status: 402 }, '402'],
  [Object.assign(Object.create(null), { status: 402 }), '402'],
  [new AggregateError([new Error('refused on ::1')], ''), 'refused on ::1'],
  [new Error('fetch failed', { cause: new Error('no such host') }), 'fetch failed: no such host'],
])('the reason of a failure is readable, whatever was thrown (%#)', (thrown, text) =>
  simulate(async (app) => {
    const trip = new TransactionService(app).open('trip', (workflow) =>
      workflow.step('book', () => Promise.reject(thrown), { attempts: 1 }),
    )
    await expect(trip.run(null, { timeout: '5s' })).rejects.toThrow(text)
  }),
)

// temporalio/sdk-typescript#797
test('a loop that forgets to await its sleep parks only its workflow', () =>
  simulate(async (app) => {
    const loop = new TransactionService(app).open('loop', async (workflow) => {
      for (;;) void workflow.sleep('year', '365d')
    })
    const { id } = await loop.start(null)
    await sleep(app.world, 500)
    await eventually(app.world, async () =>
      expect((await loop.status(id)).parked).toContain('at most 20000 steps'),
    )
  }))

test("options under another product's names are refused", () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    const options: object = { workflowId: '7' }
    await expect(service.open('a').start(0, options)).rejects.toThrow('workflowId')
    await expect(service.once('a', { ...options, key: 'k' }, () => 1)).rejects.toThrow('workflowId')
  }))

test('a misspelt option does not leave a step without its compensation or its time limit', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    const options: object = { undo: () => {} }
    const bodies = [
      (workflow: WorkflowContext) => workflow.step('book', () => 1, options),
      (workflow: WorkflowContext) => workflow.waitFor('approval', options),
      (workflow: WorkflowContext) => workflow.lock('room', options),
    ]
    for (const [i, body] of bodies.entries()) {
      const trip = service.open<null, unknown>(`trip-${i}`, body)
      const { id } = await trip.start(null)
      await eventually(app.world, async () => expect((await trip.status(id)).parked).toContain('undo is not'))
    }
    expect(() => service.choreography('trip', ['book'], { book: { ...options, run: () => 1 } })).toThrow(
      'undo',
    )
  }))
