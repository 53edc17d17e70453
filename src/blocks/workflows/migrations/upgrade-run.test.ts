// Each test begins a run, gives it the marks that an earlier setting stored, and lets it go on.
import { setTimeout as realSleep } from 'node:timers/promises'
import { describe, expect, test, vi } from 'vitest'
import { z } from 'zod'
import { putJson, readKeys, recordIn } from '../../../core/block/key-operations.ts'
import { type App, keysUnder, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import type { KeyValue, Store } from '../../../core/contracts/store.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import { replayWorkflow, testWorkflow } from '../../../programs/testing/workflows/index.ts'
import { open } from '../../althing.ts'
import { TransactionService } from '../../transactions/transaction-service.ts'
import { KeySearch } from '../adapters/keys/key-search.ts'
import { keys } from '../adapters/keys/run-keys.ts'
import { passOf } from '../engine/function-pass.ts'
import type { WorkflowContext } from '../engine/workflow-context.ts'
import { countFailed } from '../repair/late-requests.ts'
import { plugin } from '../server/workflow-metrics.ts'
import { markedRun, type MarkedRun, upgradeRun } from './upgrade-run.ts'
import type { FlatRun } from '../model/flat-run.ts'

const marksOf = {
  '0.1': { rules: '0.1', release: '0.1' },
  '0.2': { release: '0.2' },
  unmarked: {},
  '0.4': { release: '0.3' },
  '0.5': { release: '0.3', defaults: '0.5' },
  '0.6': { release: '0.3', defaults: '0.5', setting: '0.6' },
  '0.7': { release: '0.3', defaults: '0.5', setting: '0.7' },
} as const

type Setting = keyof typeof marksOf
type Body = (workflow: WorkflowContext, input: unknown) => Promise<unknown>

const noMarks = { rules: undefined, release: undefined, defaults: undefined, setting: undefined }
const dayMs = 86_400_000

async function storedKey(store: Store, id: string): Promise<KeyValue> {
  const kvs = await readKeys(store, [`${keys.open}flow/${id}`, `${keys.ended}flow/${id}`])
  return kvs.find(Boolean) as KeyValue
}

async function storedMarks(store: Store, id = 'a'): Promise<object> {
  const { rules, release, defaults, setting, quirks } = recordIn<MarkedRun>(await storedKey(store, id))
  return { rules, release, defaults, setting, quirks }
}

async function rewrite(store: Store, change: (record: FlatRun) => object, id = 'a'): Promise<void> {
  const kv = await storedKey(store, id)
  const record = recordIn<FlatRun>(kv)
  await store.txn({ then: [putJson(kv.key, { ...record, ...noMarks, ...change(record) })] })
}

/** The run `a` of this function, once it waits. */
async function begunUnder(app: App, setting: Setting, body: Body, input: unknown = null) {
  const service = new TransactionService(app)
  const flow = service.open('flow', body)
  await flow.start(input, { id: 'a' })
  await sleep(app.world, 1_000)
  await rewrite(app.store, () => marksOf[setting])
  const go = async () => {
    await flow.signal('a', 'go')
    await sleep(app.world, 1_000)
    return await flow.status('a')
  }
  return { service, flow, go }
}

const after =
  (rest: Body): Body =>
  async (workflow, input) => {
    await workflow.waitFor('go')
    return await rest(workflow, input)
  }

describe('the marks that workers of 0.7 read', () => {
  test('are those of its own newest setting for a new run, from the start on', () =>
    simulate(async (app) => {
      const service = new TransactionService(app)
      await service.open('flow').start(null, { id: 'a' })
      expect(await storedMarks(app.store)).toEqual(marksOf['0.7'])
      await service.open('flow', (workflow) => workflow.step('a', () => 1)).result('a')
      expect(await storedMarks(app.store)).toEqual(marksOf['0.7'])
    }))

  test.each(Object.keys(marksOf) as Setting[])('stay for %s, through a save and each repair', (setting) =>
    simulate(async (app) => {
      const body = after((workflow) => workflow.waitFor('never'))
      const { flow, go } = await begunUnder(app, setting, body)
      const terminate = () => flow.terminate('a')
      for (const act of [go, terminate, () => flow.resume('a'), () => flow.restart('a', { step: 'never' })]) {
        await act()
        await sleep(app.world, 1_000)
        expect(await storedMarks(app.store)).toEqual(marksOf[setting])
      }
    }),
  )

  test.each(['0.1', '0.4'] as const)('of %s give way if the run has no steps yet', (setting) =>
    simulate(async (app) => {
      const service = new TransactionService(app)
      await service.open('flow').start(null, { id: 'a' })
      await rewrite(app.store, () => marksOf[setting])
      const flow = service.open('flow', (workflow) => workflow.step('read', () => new Date(5)))
      expect([await flow.result('a'), await storedMarks(app.store)]).toEqual([new Date(5), marksOf['0.7']])
    }),
  )

  test('give way at continueAsNew, as does the default retention of that time', () =>
    simulate(async (app) => {
      const body: Body = (workflow, input) =>
        input === null ? after(() => workflow.continueAsNew(1))(workflow, input) : Promise.resolve(input)
      const { go } = await begunUnder(app, '0.4', body)
      const retention = { keepMs: dayMs, isKeepUnset: undefined, isKeepDefault: undefined }
      await rewrite(app.store, () => ({ ...marksOf['0.4'], ...retention }))
      await go()
      expect(recordIn(await storedKey(app.store, 'a'))).toMatchObject({
        ...marksOf['0.7'],
        keepMs: 7 * dayMs,
      })
    }))

  test('give a commit protocol no quirks', () => {
    const commit = { kind: '2pc', checkedFrom: 0, steps: [{ name: 'prepare bank' }] } as unknown as FlatRun
    expect(markedRun({ ...commit })).toEqual({ ...commit, release: '0.3' })
    expect(upgradeRun(markedRun({ ...commit }))).toEqual(commit)
  })
})

test.each([
  ['0.1', true],
  ['0.2', false],
] as const)("under %s, a compensation gets its step's key: %s", (setting, isShared) =>
  simulate(async (app) => {
    const seen = new Set<string>()
    const { go } = await begunUnder(app, setting, async (workflow) => {
      await workflow.step('pay', ({ key }) => void seen.add(key), {
        compensate: (_, { key }) => seen.add(key),
      })
      await workflow.waitFor('go')
      throw reject('sold out')
    })
    expect([(await go()).runState, seen.size]).toEqual(['failed', isShared ? 1 : 2])
  }),
)

test.each([
  ['0.1', 'completed'],
  ['0.2', 'parked'],
] as const)('under %s, a run whose step was renamed is %s', (setting, state) =>
  simulate(async (app) => {
    let name = 'pay'
    const body: Body = (workflow) => workflow.step(name, () => 1).then(() => workflow.waitFor('go'))
    const { go } = await begunUnder(app, setting, body)
    name = 'charge'
    expect((await go()).runState).toBe(state)
  }),
)

test.each([
  ['0.5', 'completed'],
  ['0.6', 'parked'],
] as const)('under %s, a run with a step inside a step is %s', (setting, state) =>
  simulate(async (app) => {
    const body = after((workflow) => workflow.step('outer', () => workflow.step('inner', () => 1)))
    const { go } = await begunUnder(app, setting, body)
    expect((await go()).runState).toBe(state)
  }),
)

test.each([
  ['0.4', '1970-01-01T00:00:00.005Z', {}],
  ['0.5', new Date(5), {}],
  ['0.6', new Date(5), new Set([1])],
] as const)('under %s, the results of steps keep the types that they had', (setting, date, set) =>
  simulate(async (app) => {
    using _ = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const body = after((workflow) => workflow.step('read', () => [new Date(5), new Set([1])]))
    const { flow, go } = await begunUnder(app, setting, body)
    await go()
    expect(await flow.result('a')).toEqual([date, set])
  }),
)

test.each([0, 3_000])(
  'a run that holds a date of keepDates, beside %i characters, keeps later dates',
  (chars) =>
    simulate(async (app) => {
      const body = after((workflow) => workflow.step('read', () => new Date(5)))
      const { flow, go } = await begunUnder(app, '0.4', body, ['x'.repeat(chars), new Date(1)])
      // The option wrote the tab without a space.
      const [page] = await readKeys(app.store, await keysUnder(app.store, keys.history))
      const kv = page ?? (await storedKey(app.store, 'a'))
      const record = recordIn<FlatRun>(kv)
      await app.store.txn({
        then: [putJson(kv.key, { ...record, input: record.input.replace(' \t', '\t') })],
      })
      await go()
      expect(await flow.result('a')).toEqual(new Date(5))
    }),
)

test.each([
  ['0.6', 'completed'],
  ['0.7', 'parked'],
] as const)(
  'under %s, a run whose input the schema refuses is %s, also after continueAsNew',
  (setting, state) =>
    simulate(async (app) => {
      const body: Body = (workflow, input) =>
        input === 1 ? after(() => workflow.continueAsNew(2))(workflow, input) : Promise.resolve(input)
      const { service, go } = await begunUnder(app, setting, body, 1)
      service.open('flow', body, { schema: z.string().transform(Number), replace: true })
      expect((await go()).runState).toBe(state)
    }),
)

test.each([
  ['0.6', false],
  ['0.7', true],
] as const)(
  'under %s, late tools are steps: %s. The replay of a saved history agrees',
  async (setting, finds) => {
    const seen: unknown[] = []
    const body = after(async (workflow) => seen.push(passOf(workflow)?.findsLateTools))
    const history = await simulate(async (app) => {
      const { flow, go } = await begunUnder(app, setting, body)
      await go()
      return await flow.history('a')
    })
    await replayWorkflow(body, JSON.parse(JSON.stringify(history)))
    expect(seen).toEqual([finds, finds])
  },
)

test('under 0.6, a replay waits for a call after a timer, although the step has no mark', async () => {
  await using althing = await open('memory:', { logger: { log() {} } })
  let isReplay = false
  const flow = althing.workflows.open('flow', (workflow) => {
    const step = () => workflow.step('late', () => 1)
    const wait = () => workflow.waitFor('go')
    // The replay reaches the two calls in the other order.
    const [first, second] = isReplay ? [wait, step] : [step, wait]
    const early = realSleep(5).then(first)
    return Promise.all([early, (isReplay ? realSleep(100) : early).then(second)])
  })
  await flow.start(null, { id: 'a' })
  const isResting = async () => recordIn<FlatRun>(await storedKey(althing.raw, 'a')).job === undefined
  await expect.poll(async () => (await flow.status('a')).openSteps.includes('go') && isResting()).toBe(true)
  await rewrite(althing.raw, ({ steps }) => ({
    ...marksOf['0.6'],
    steps: steps.map((step) => ({ ...step, isLate: undefined })),
  }))
  isReplay = true
  await flow.signal('a', 'go', 3)
  await expect.poll(async () => (await flow.status('a')).runState, { timeout: 10_000 }).toBe('completed')
})

test.each([
  ['0.5', 'completed'],
  ['0.6', 'failed'],
] as const)('under %s, a run whose unawaited helper has thrown is %s', (setting, state) =>
  testWorkflow(async ({ althing, sleep }) => {
    const flow = althing.workflows.open('flow', async (workflow) => {
      void workflow.step('mail', () => {}).then(() => Promise.reject(reject('no address')))
      await workflow.waitFor('go')
    })
    await flow.start(null, { id: 'a' })
    await sleep('1s')
    await rewrite(althing.raw, () => marksOf[setting])
    await flow.signal('a', 'go')
    await sleep('1s')
    expect((await flow.status('a')).runState).toBe(state)
  }),
)

test.each([
  ['0.6', ['early']],
  ['0.7', ['early', 'late']],
] as const)(
  'under %s, a guard in two places, of which the run has passed one, runs %j',
  (setting, expected) =>
    simulate(async (app) => {
      const charged: string[] = []
      let isMoved = false
      const { go } = await begunUnder(app, setting, async (workflow) => {
        const charge = (when: string) => workflow.step('charge', () => void charged.push(when))
        if (!(isMoved && workflow.patched('move'))) await charge('early')
        await workflow.waitFor('go')
        if (isMoved && workflow.patched('move')) await charge('late')
      })
      isMoved = true
      expect([(await go()).runState, charged]).toEqual(['completed', expected])
    }),
)

test.each([
  ['0.4', 'completed'],
  ['0.7', 'parked'],
] as const)('under %s, a run that replays a state with NaN is %s', (setting, state) =>
  simulate(async (app) => {
    using _ = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    // Today's code cannot store NaN, so the first task publishes what it became.
    let share: number | null = null
    const { go } = await begunUnder(app, setting, (workflow) => {
      workflow.setState({ share })
      return workflow.waitFor('go')
    })
    share = Number.NaN
    expect((await go()).runState).toBe(state)
  }),
)

test('a run that failed under 0.4 counts as exhausted, and its late requests expire with it', () =>
  testWorkflow(async ({ althing, sleep }) => {
    const fail = () => Promise.reject(new Error('503'))
    const flow = althing.workflows.open('flow', (workflow) => workflow.step('call', fail, { attempts: 2 }))
    await expect(flow.run(null, { id: 'a', keepFor: '1d' })).rejects.toThrow('503')
    await rewrite(althing.raw, () => ({ ...marksOf['0.4'], hasExhaustedStep: undefined }))
    // Such a run scheduled no expiry for a history without pages.
    for (const key of await keysUnder(althing.raw, '/althing/transactions/history-expiry/'))
      await althing.raw.txn({ then: [{ op: 'delete', key }] })
    expect((await countFailed(new KeySearch(althing.raw), {})).get('flow')).toEqual({
      exhausted: 1,
      rejected: 0,
    })
    expect([await flow.signal('a', 'late'), await flow.cancel('a')]).toEqual([false, true])
    expect(await keysUnder(althing.raw, keys.history)).toHaveLength(2)
    await sleep('2d')
    expect(await keysUnder(althing.raw, keys.history)).toEqual([])
  }))

test('a signal that 0.7 has stored by name, before the first task, comes first and only once', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    await service.open('flow').start(null, { id: 'a' })
    await app.store.txn({ then: [putJson(`${keys.signals}flow/a`, [['item', '1']])] })
    await service.open('flow').signal('a', 'item', 2)
    const flow = service.open('flow', async (workflow) => {
      const first = await workflow.waitFor('item')
      await workflow.sleep('rest', '1s')
      return [first, await workflow.waitFor('item')]
    })
    expect(await flow.result('a')).toEqual([1, 2])
  }))

test('a worker leaves a run of a newer Althing to others, says so, and runs the rest', () =>
  simulate(async (app) => {
    const [logged, ran] = [[] as string[], [] as string[]]
    const world = { ...app.world, logger: { log: (_: string, message: string) => void logged.push(message) } }
    const flow = new TransactionService({ ...app, world }).open('flow', async (workflow) => {
      await workflow.waitFor('go')
      await workflow.step('pay', () => void ran.push(workflow.id))
    })
    const mark = (setting: string) => rewrite(app.store, () => ({ ...marksOf['0.7'], setting }), 'newer')
    const findings = async () =>
      (await plugin.examine?.({ ...app, timeoutMs: 5_000 }))?.map(({ message }) => message)
    for (const id of ['newer', 'own']) await flow.start(null, { id })
    await sleep(world, 1_000)
    await mark('0.99')
    for (const id of ['newer', 'own']) await flow.signal(id, 'go')
    await sleep(world, 100_000)
    expect([ran, (await flow.status('newer')).state]).toEqual([['own'], 'running'])
    expect(logged).toEqual(Array(4).fill(expect.stringContaining('needs Althing 0.99')))
    expect(await findings()).toEqual([expect.stringMatching(/'flow' are too old .*0\.99.* newer/)])

    await mark('0.7')
    await flow.result('newer')
    await sleep(world, 61_000)
    expect([ran, await findings()]).toEqual([['own', 'newer'], []])
  }))
