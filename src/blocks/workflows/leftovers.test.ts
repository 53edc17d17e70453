// What a run leaves behind is erased with it, or listed.
import { describe, expect, test } from 'vitest'
import { putJson } from '../../core/block/key-operations.ts'
import { type App, eventually, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { Althing } from '../althing.ts'
import { keys } from './adapters/keys/run-keys.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

const opened = ({ store, world }: App) => new Althing(store, world)
const unread = [{ name: 'paid', reason: 'unread-signal' }]

test("a handle without output erases the streams of a run and its child, and no other run's", () =>
  simulate(async (app) => {
    const { workflows, bus } = opened(app)
    const output = (id: string) => bus.live(`answer/${id}`)
    const write = (workflow: WorkflowContext) =>
      workflow.step('write', (step) => output(workflow.id).produce(step, (out) => out.write('secret')))
    const child = workflows.open('child', write, { output })
    const both = (workflow: WorkflowContext) =>
      Promise.all([write(workflow), workflow.child('ask', child, null, { id: 'kid' })])
    await workflows.open('parent', both, { output }).run(null, { id: 'top' })
    await child.run(null, { id: 'other' })
    expect(await opened(app).workflows.open('parent').erase('top')).toBe(true)
    const streams = await Promise.all(['top', 'kid', 'other'].map((id) => output(id).read()))
    expect(streams.map((stream) => stream?.chunks)).toEqual([[], [], ['secret']])
  }))

describe('erase finds the children that were discarded', () => {
  test.each([
    ['restart', undefined],
    ['restart', 'named'],
    ['resume', undefined],
    ['retry', undefined],
  ] as const)('by %s, with the id %s', (repair, id) =>
    simulate(async (app) => {
      const { workflows } = opened(app)
      let isBroken = repair !== 'restart'
      const check = (workflow: WorkflowContext) =>
        workflow.step('check', () => isBroken && Promise.reject(reject('no')))
      const leaf = workflows.open(
        'leaf',
        async (workflow) => void (repair === 'retry' && (await check(workflow))),
      )
      const rent = workflows.open('rent', (workflow) => workflow.child('leaf', leaf, null))
      const tenancies = workflows.open('tenancy', async (workflow) => {
        if (repair === 'retry') await workflow.pointOfNoReturn()
        await workflow.child('rent', rent, null, { id, compensate: () => {} })
        await check(workflow)
      })
      await tenancies.start(null, { id: '1' })
      for (const isLast of [false, true]) {
        await sleep(app.world, 5_000)
        isBroken &&= !isLast
        await tenancies[repair]('1')
      }
      await tenancies.result('1')
      expect((await workflows.search({ name: 'leaf' })).runs).toHaveLength(3)
      expect(await tenancies.erase('1')).toBe(true)
      expect((await workflows.search({})).runs).toEqual([])
    }),
  )

  test('by a stored run, and asks for the database of a discarded SQL step', () =>
    simulate(async (app) => {
      const { workflows, raw } = opened(app)
      const stored = `{"kind":"saga","state":"running","queue":"transactions/order","atMs":1,"keepMs":60000,
        "release":"0.3","defaults":"0.5","setting":"0.7","nonce":"${'a'.repeat(32)}","input":"null","steps":[],
        "discarded":[["reply","r"],["child","rent/1","child-1"],["sql","b.book","book"]]}`
      await raw.txn({ then: [putJson(`${keys.open}order/1`, JSON.parse(stored))] })
      const orders = workflows.open('order', (workflow) => workflow.waitFor('go'))
      await orders.signal('1', 'go')
      await orders.result('1')
      await expect(orders.erase('1')).rejects.toThrow('the SQL step "book"')
      expect(await orders.erase('1', { databases: [] })).toBe(true)
    }))
})

test('a stored run names its stream, and the signal that a loser took', () =>
  simulate(async (app) => {
    const { workflows, bus, raw } = opened(app)
    const step = `"atMs":1,"endMs":2,"state":"done","attempts":0,"failures":0`
    const stored = `{"kind":"saga","state":"running","queue":"transactions/order","atMs":1,"keepMs":60000,
      "release":"0.3","defaults":"0.5","setting":"0.7","nonce":"${'a'.repeat(32)}","input":"null","checkedFrom":0,
      "hasOutput":true,"outputName":"answer/1","steps":[
      {"name":"paid","kind":"wait","index":0,"order":1,"result":"30","lateSignal":"paid",${step}},
      {"name":"limit","kind":"sleep","index":1,"order":0,${step}}]}`
    await raw.txn({ then: [putJson(`${keys.open}order/1`, JSON.parse(stored))] })
    await bus.live('answer/1').produce({}, (output) => output.write('secret'))
    const orders = workflows.open('order', async (w) => {
      await Promise.race([w.waitFor('paid').then(String), w.sleep('limit', '1d')])
      await w.waitFor('go')
    })
    await orders.signal('1', 'go')
    await orders.result('1')
    expect((await orders.status('1')).unresolved).toEqual(unread)
    await orders.erase('1')
    expect((await bus.live('answer/1').read())?.chunks).toEqual([])
  }))

describe('a signal from a SQL transaction that comes too late is listed', () => {
  test.each([
    ['has completed', 0, async () => {}],
    ['has failed', 0, () => Promise.reject(reject('no'))],
    ['is rolling back', 60_000, () => Promise.reject(reject('no'))],
  ])('if the run %s', (_, undoMs, end) =>
    simulate(async (app) => {
      const { workflows, queues } = opened(app)
      const orders = workflows.open('order', async (workflow) => {
        await workflow.step('hold', () => {}, { compensate: () => sleep(app.world, undoMs) })
        await end()
      })
      await orders.start(null, { id: '1' })
      await sleep(app.world, 5_000)
      const signal = { queue: 'transactions/order', name: 'paid', value: '30', key: 'k' }
      await queues.open(signal.queue).add({ path: 'order/1', signal }, { key: '/order/1' })
      await sleep(app.world, undoMs + 5_000)
      const { runs } = await workflows.search({ state: 'unresolved' })
      expect(runs).toMatchObject([{ id: '1', unresolved: unread }])
    }),
  )
})

test('a first step is listed if its run is terminated before its start is stored', () =>
  simulate(async (app) => {
    const [begun, stopped] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const charge = () => (begun.resolve(), stopped.promise)
    const orders = opened(app).workflows.open('order', (workflow) => workflow.step('charge', charge))
    await sleep(app.world, 1_000)
    await orders.start(null, { id: '1' })
    await begun.promise
    await orders.terminate('1')
    expect((await orders.status('1')).steps).toEqual([])
    stopped.resolve()
    await eventually(app.world, async () =>
      expect((await orders.status('1')).unresolved).toEqual([{ name: 'charge', reason: 'terminated' }]),
    )
  }))
