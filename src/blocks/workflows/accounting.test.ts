// Limits, timeouts, drains and large values. test/workflow-model combines them at random.
import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { putJson, readKeys, recordIn } from '../../core/block/key-operations.ts'
import { eventually, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { replayWorkflow } from '../../programs/testing/workflows/replay-workflow.ts'
import { testWorkflow } from '../../programs/testing/workflows/test-workflow.ts'
import { reject } from '../queues/job-errors.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'
import { keys } from './adapters/keys/run-keys.ts'
import { payloadBytesMax } from './model/values.ts'
import { indexUpkeep } from './adapters/keys/state-index.ts'
import type { FlatRun } from './model/flat-run.ts'

const tooLarge = 'x'.repeat(payloadBytesMax)
const circular: Record<string, unknown> = {}
circular['self'] = circular

test.each<[string, (saga: WorkflowContext, child: Parameters<WorkflowContext['child']>[1]) => unknown]>([
  ['a large result', () => tooLarge],
  ['a large step result', (saga) => saga.step('a', () => tooLarge)],
  ['a circular step result', (saga) => saga.step('a', () => circular)],
  ['a large transaction result', (saga) => saga.transaction('a', () => tooLarge)],
  [
    'a wide transaction',
    (saga) => saga.transaction('a', (data) => Array.from({ length: 200 }, (_, i) => data.put(`k${i}`, i))),
  ],
  ['a large heartbeat', (saga) => saga.step('a', ({ heartbeat }) => heartbeat(tooLarge))],
  ['a large child input', (saga, child) => saga.child('a', child, tooLarge)],
  ['a bad duration', (saga) => saga.sleep('a', Number.NaN)],
  ['a bad race', (saga) => saga.race({ a: Promise.resolve() })],
])('%s parks the workflow, until its own timeout rolls it back', (what, misuse) =>
  testWorkflow(async ({ althing: { workflows, raw }, sleep: skip }) => {
    let refunds = 0
    const order = workflows.open('order', async (saga) => {
      await saga.step('charge', () => {}, { compensate: () => refunds++ })
      return await misuse(saga, workflows.open('child'))
    })
    await order.start(null, { id: '1', timeout: '5s' })
    await skip('2s')
    expect([await order.status('1'), refunds]).toMatchObject([
      { state: 'running', parked: expect.any(String) },
      0,
    ])
    expect(await keysUnder(raw, `${keys.index}parked/`)).toHaveLength(1)
    await skip('4s')
    expect([await order.status('1'), refunds]).toMatchObject([
      { state: 'aborted', error: 'its time was up' },
      1,
    ])
    // An ordinary step that has run may have had an effect, which nothing has undone.
    const states = /step result|heartbeat/.test(what) ? ['aborted', 'unresolved'] : ['aborted']
    expect(await keysUnder(raw, keys.index)).toEqual(states.map((state) => `${keys.index}${state}/order/1`))
  }),
)

test.each([
  ['1m', ['charge', 'charge', 'refund receipt'], undefined],
  ['1s', ['refund undefined', 'charge', 'charge'], [{ name: 'charge', reason: 'unfinished' }]],
])(
  'a timed-out step is awaited for its stopTimeout of %s, and otherwise reported',
  (stopTimeout, order, unresolved) =>
    simulate(async (app) => {
      const log: string[] = []
      const charge = () => sleep(app.world, 8_000).then(() => log.push('charge') && 'receipt')
      const compensate = (receipt: unknown) => log.push(`refund ${String(receipt)}`)
      const service = new TransactionService(app)
      const pay = service.open('pay', (saga) =>
        saga.step('charge', charge, { timeout: '1s', attempts: 2, stopTimeout, compensate }),
      )
      await expect(pay.run(null, { id: '1' })).rejects.toMatchObject({ cause: { code: 'timeout' } })
      await sleep(app.world, 10_000)
      expect([log, (await pay.status('1')).unresolved]).toEqual([order, unresolved])
      expect((await service.search({ state: 'unresolved' })).runs).toHaveLength(unresolved?.length ?? 0)
    }),
)

test('a drain stops between steps, unless this process awaits the result', () =>
  simulate(async (app) => {
    const pages: Record<string, number[]> = { started: [], awaited: [] }
    const body = async (saga: WorkflowContext) => {
      for (let page = 0; page < 4; page++)
        await saga.step('page', ({ attempt }) =>
          sleep(app.world, 2_000).then(() => pages[saga.id]?.push(attempt)),
        )
    }
    const first = new TransactionService(app)
    await first.open('import', body).start(null, { id: 'started' })
    const awaited = first.open('import').run(null, { id: 'awaited' })
    await sleep(app.world, 1_000)
    await Promise.all([first.drain(), awaited])
    expect(pages).toEqual({ started: [1], awaited: [1, 1, 1, 1] })
    await new TransactionService(app).open('import', body).result('started')
    expect(pages['started']).toEqual([1, 1, 1, 1])
  }))

test.each([
  [effort(1_500_000, payloadBytesMax), false],
  [70_000, true],
])('values of %d bytes pass through steps, children and later runs (crashes: %s)', (bytes, crashes) =>
  testWorkflow(
    async ({ althing: { workflows, raw }, sleep: skip }) => {
      // Quotes double with each encoding, and a part may end inside a surrogate pair.
      const text = '"😀x'.repeat(Math.floor((bytes - 3) / 7))
      const echo = workflows.open('echo', async (_, input: string) => input)
      const body = async (saga: WorkflowContext, input: string): Promise<string> => {
        if (input.startsWith('1')) return await saga.continueAsNew(input.slice(1))
        return await saga.child('echo', echo, await saga.step('copy', () => `2${input}`))
      }
      const relay = workflows.open('relay', body)
      expect((await relay.run(`1${text}`, { id: '1' })) === `2${text}`).toBe(true)
      await replayWorkflow(body, await relay.history('1'))
      await skip(0)
      expect(await keysUnder(raw, keys.attachments)).toEqual([])
    },
    { crashes },
  ),
)

test.each([1, 70_000])(
  'an unread signalWithStart starts the next run, with its input of %d characters',
  (length) =>
    testWorkflow(
      async ({ althing: { workflows, raw }, sleep: skip }) => {
        const digest = workflows.open('digest', async (saga, input: string) => {
          const events = [await saga.waitFor('event'), await saga.waitFor('event')]
          await saga.sleep('mail', '1m')
          return [input.length, ...events]
        })
        await digest.signalWithStart('ada', 'event', 'a', { input: '' })
        for (const event of ['b', 'stale']) await digest.signal('ada', 'event', event)
        await digest.signalWithStart('ada', 'event', 'c', { input: 'x'.repeat(length) })
        await digest.signal('ada', 'event', 'd')
        await skip('5m')
        expect(await digest.result('ada')).toEqual([length, 'c', 'd'])
        for (const prefix of [keys.mail, keys.attachments]) expect(await keysUnder(raw, prefix)).toEqual([])
      },
      { crashes: true },
    ),
)

test('a large store is searched by its index, which catches up with workers that do not write it', () =>
  simulate(async (app) => {
    const { store, world } = app
    const service = new TransactionService(app)
    const order = service.open('order', async (saga) => {
      await saga.pointOfNoReturn()
      await saga.step('ship', () => Promise.reject(reject('no')))
    })
    const parked = async () =>
      (await service.search({ state: 'parked', name: 'order' })).runs.map(({ id }) => id)
    const park = async (id: string) => {
      await order.start(null, { id })
      await eventually(world, async () => expect((await order.status(id)).parked).toBeDefined())
    }
    await park('a')
    const [record] = (await readKeys(store, [`${keys.open}order/a`])).map((kv) => kv && recordIn<FlatRun>(kv))
    const writeAsOld = (id: string, fields = {}) =>
      store.txn({ then: [putJson(`${keys.open}order/${id}`, { ...record, ...fields })] })
    const healthy = { parked: undefined, steps: [] }
    const repair = (afterMs: number) =>
      indexUpkeep.sweep(store, world.clock.wallMs() + afterMs, new AbortController().signal)
    await Promise.all([
      writeAsOld('b'),
      ...Array.from({ length: 1_000 }, (_, i) => writeAsOld(`${i}`, healthy)),
    ])
    expect(await parked()).toEqual(['a', 'b'])
    await repair(0)
    await Promise.all([park('c'), writeAsOld('b', healthy), writeAsOld('d')])
    expect(await parked()).toEqual(['a', 'c'])
    await repair(100_000)
    await Promise.all([order.skip('a'), order.terminate('c')])
    expect(await parked()).toEqual(['d'])
    expect((await store.range(prefixRange(`${keys.index}parked/`))).count).toBe(1)
    expect((await service.search({ state: 'terminated' })).runs).toMatchObject([{ id: 'c' }])
  }))

test.each([true, false])('a workflow whose past sleep version 0.2 refused goes on (caught: %s)', (isCaught) =>
  testWorkflow(async ({ althing: { workflows }, sleep: skip }) => {
    let isOld = true
    const order = workflows.open('order', async (saga) => {
      const remind = async () => await saga.sleep('remind', isOld ? durationArgument('duration', -1) : -1)
      await saga.step('charge', () => {})
      if (isCaught) await remind().catch(() => {})
      await Promise.all([isCaught ? Promise.resolve() : remind(), saga.waitFor('go')])
    })
    await order.start(null, { id: '1' })
    await skip('1s')
    isOld = false
    await order.signal('1', 'go')
    await skip('1m')
    expect((await order.status('1')).state).toBe('completed')
  }),
)

test("a rollback is parked while the code lacks a child's compensation", () =>
  testWorkflow(async ({ althing: { workflows }, sleep: skip }) => {
    let [hasRefund, refunds] = [true, 0]
    const pay = workflows.open('pay', async () => 'paid')
    const order = workflows.open('order', async (saga) => {
      await saga.child('pay', pay, null, hasRefund ? { compensate: () => refunds++ } : {})
      await saga.waitFor('shipped')
    })
    await order.start(null, { id: '1', timeout: '1h' })
    await skip('1m')
    hasRefund = false
    await skip('2h')
    hasRefund = true
    expect(await order.retry('1')).toBe(true)
    await skip('1m')
    expect([(await order.status('1')).state, refunds]).toEqual(['aborted', 1])
  }))

type Charge = () => Promise<unknown>

test.each<[string, number[], (charge: Charge) => unknown, boolean]>([
  ['a 402 that is caught', [402], (charge) => charge().catch(() => {}), false],
  ['a 404 that is caught', [404], (charge) => Promise.allSettled([charge()]), false],
  ['a 402 after an attempt without a clear answer', [504, 402], (charge) => charge().catch(() => {}), true],
  ['a caught 504', [504, 504], (charge) => charge().catch(() => {}), true],
  ['a 402 that nothing awaits', [402], (charge) => void charge(), true],
  ['a 402 in a helper that nothing awaits', [402], (charge) => void (async () => await charge())(), true],
])('%s is unresolved only if the workflow may have missed an effect', (_, statuses, use, isListed) =>
  testWorkflow(async ({ althing: { workflows } }) => {
    const pay = ({ attempt }: { attempt: number }) =>
      Promise.reject(Object.assign(new Error('not paid'), { status: statuses[attempt - 1] }))
    const leases = workflows.open('lease', async (workflow) => {
      await use(() => workflow.step('rent', pay, { attempts: 2, compensate: () => {} }))
      await workflow.sleep('grace', '1d')
    })
    await leases.run(null, { id: '1' })
    const { runs } = await workflows.search({ state: 'unresolved' })
    expect([(await leases.status('1')).unresolved ?? [], runs.length]).toEqual(
      isListed ? [[{ name: 'rent', reason: 'failed' }], 1] : [[], 0],
    )
  }),
)
