// What searches must do on every `RunStore`. The cases run in real time, through the public API.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import type { Althing } from '../../althing.ts'
import { reject } from '../../queues/job-errors.ts'
import type { WorkflowContext } from '../engine/workflow-context.ts'
import type { WorkflowQuery } from '../api/workflow-search.ts'
import { engine } from '../api/workflow-service.ts'
import type { WorkflowStatus } from '../model/workflow-status.ts'
import { countedStates } from './run-search.ts'

/** Opens an empty store. The case closes it. */
export type OpenAlthing = () => Promise<Althing>

type Fate = 'complete' | 'fail' | 'wait' | 'park' | 'retry'

const patiently = { timeout: 60_000, interval: 50 }

export async function fated(workflow: WorkflowContext, fate: Fate): Promise<void> {
  if (fate === 'wait') await workflow.waitFor('go')
  if (fate === 'park') await workflow.pointOfNoReturn()
  if (fate === 'park' || fate === 'fail') await workflow.step('ship', () => Promise.reject(reject('no')))
  const slowly = { attempts: 9, backoff: { first: '1h', max: '1h' } } as const
  if (fate === 'retry') await workflow.step('ship', () => Promise.reject(new Error('down')), slowly)
}

export async function found(
  { workflows }: Pick<Althing, 'workflows'>,
  query: WorkflowQuery,
): Promise<WorkflowStatus[]> {
  const all: WorkflowStatus[] = []
  for await (const status of workflows.search(query)) all.push(status)
  return all
}

export async function idsOf(althing: Pick<Althing, 'workflows'>, query: WorkflowQuery): Promise<string[]> {
  return (await found(althing, query)).map(({ id }) => id)
}

export function testRunSearch(openEmpty: OpenAlthing): void {
  async function open(): Promise<Althing> {
    const althing = await openEmpty()
    onTestFinished(() => althing.close())
    return althing
  }
  testFilters(open)
  testLifeCycle(open)
  testArguments(open)
}

interface Planned {
  readonly name: string
  readonly id: string
  readonly fate: Fate
  readonly key: string | undefined
  readonly tags: readonly string[]
}

const statesOf: Record<Fate, readonly string[]> = {
  complete: ['completed'],
  fail: ['aborted', 'failed'],
  wait: ['open', 'running'],
  park: ['open', 'running', 'parked'],
  retry: ['open', 'running', 'failing'],
}

/** Ids do not ascend with time, one name begins with the other, and some labels have hundreds of runs. */
function plan(count: number): Planned[] {
  const fates: Fate[] = [
    'fail',
    'complete',
    'fail',
    'wait',
    'fail',
    'complete',
    'fail',
    'park',
    'fail',
    'retry',
    'fail',
  ]
  return Array.from({ length: count }, (_, i) => ({
    name: i % 7 === 0 ? 'order-é/x' : 'order',
    id: `${(i * 7919) % 10_007}`,
    fate: fates[i % fates.length] as Fate,
    key: i % 13 === 0 ? 'ada/1' : i % 17 === 0 ? undefined : 'ada',
    tags: [...(i % 29 === 0 ? [] : ['web']), ...(i % 5 === 0 ? ['ada'] : [])],
  }))
}

function isWanted(run: Planned, { name, key, tags = [], state }: WorkflowQuery): boolean {
  if ((name ?? run.name) !== run.name || (key ?? run.key) !== run.key) return false
  return (
    tags.every((tag) => run.tags.includes(tag)) && (state === undefined || statesOf[run.fate].includes(state))
  )
}

const pathOf = ({ name, id }: { readonly name: string; readonly id: string }): string =>
  `${encodeURIComponent(name)}/${id}`

function testFilters(open: OpenAlthing): void {
  test('each combination of filters finds its runs once, in its order, over several pages', async () => {
    const althing = await open()
    const runs = plan(520)
    for (const name of new Set(runs.map((run) => run.name))) althing.workflows.open(name, fated)
    for (let from = 0; from < runs.length; from += 40)
      await Promise.all(
        runs
          .slice(from, from + 40)
          .map(({ name, fate, ...options }) => althing.workflows.open(name).start(fate, options)),
      )
    const wanted = (query: WorkflowQuery) => runs.filter((run) => isWanted(run, query))
    for (const state of ['failed', 'completed', 'parked', 'failing'] as const)
      await expect.poll(() => idsOf(althing, { state }), patiently).toHaveLength(wanted({ state }).length)
    // A store orders the names as they are, or as they are encoded.
    const [firstName] = (await found(althing, { state: 'failed' })).map(({ name }) => name)
    const rankOf = (path: string): number =>
      Number(!path.startsWith(pathOf({ name: `${firstName}`, id: '' })))
    const inNameOrder = (a: string, b: string): number => rankOf(a) - rankOf(b) || (a < b ? -1 : 1)
    const filters: WorkflowQuery[] = [
      ...[
        {},
        { name: 'order' },
        { key: 'ada' },
        { key: 'ada/1' },
        { key: 'web' },
        { name: 'order-é/x', key: 'ada' },
      ],
      ...[{ tags: ['web'] }, { tags: ['web', 'ada'] }, { key: 'ada', tags: ['web'] }],
    ]
    for (const filter of filters)
      for (const state of [undefined, 'open', 'completed', 'failed', 'parked', 'failing'] as const) {
        const query = { ...filter, state, limit: 70 }
        const inOrder = [true, false].flatMap((isOpen) =>
          wanted(query)
            .filter(({ fate }) => statesOf[fate].includes('open') === isOpen)
            .map(pathOf)
            .sort(inNameOrder),
        )
        expect((await found(althing, query)).map(pathOf), JSON.stringify(query)).toEqual(inOrder)
        const newest = await found(althing, { ...query, order: 'newest' })
        const times = newest.map(({ atMs }) => atMs)
        expect(newest.map(pathOf).sort(), JSON.stringify(query)).toEqual(inOrder.toSorted())
        expect(times).toEqual(times.toSorted((a, b) => b - a))
      }
    expect(await idsOf(althing, { order: 'newest', limit: 7 })).toEqual(
      await idsOf(althing, { order: 'newest' }),
    )
    const counts = await althing.workflows[engine].parts.search.counts({})
    expect(counts.map(({ name }) => name)).toEqual(['order', 'order-é/x'])
    for (const each of counts)
      for (const state of countedStates) {
        const { length } = wanted({ name: each.name, state })
        if (each.capped.includes(state)) expect(each[state]).toBeLessThanOrEqual(length)
        else expect(each[state], `${each.name} ${state}`).toBe(length)
      }
  })

  test('newest respects the ages', async () => {
    const althing = await open()
    const orders = althing.workflows.open('order', fated)
    await orders.run('complete', { id: 'old' })
    await sleep(5)
    await orders.run('complete', { id: 'new' })
    await sleep(5)
    for (const [ages, ids] of [
      [{ newerThan: '1h', olderThan: 1 }, ['new', 'old']],
      [{ newerThan: 1 }, []],
      [{ olderThan: '1h' }, []],
    ] as const)
      expect(await idsOf(althing, { order: 'newest', ...ages })).toEqual(ids)
  })

  test("a parent's children are found, without its grandchildren or those of another", async () => {
    const althing = await open()
    const leaf = althing.workflows.open('leaf', fated)
    const branch = althing.workflows.open('branch', (workflow) => workflow.child('leaf', leaf, 'complete'))
    const root = althing.workflows.open('root', async (workflow, count: number) => {
      await workflow.child('branch', branch, null, { id: workflow.id, tags: ['first'] })
      await workflow.child('bad', leaf, 'fail', { id: `${workflow.id} bad` }).catch(() => {})
      await Promise.all(Array.from({ length: count }, () => workflow.child('leaf', leaf, 'complete')))
    })
    await Promise.all([root.run(260, { id: 'a', tags: ['root'] }), root.run(1, { id: 'a/b' })])
    const parent = { name: 'root', id: 'a' }
    for (const order of [undefined, 'newest'] as const) {
      const children = await found(althing, { parent, order })
      expect([children.length, new Set(children.map(pathOf)).size]).toEqual([262, 262])
      expect(children.at(order === 'newest' ? -1 : 0)).toMatchObject({ id: 'a', parent, tags: ['first'] })
      expect(await idsOf(althing, { parent, order, state: 'failed' })).toEqual(['a bad'])
      expect(await idsOf(althing, { parent, order, name: 'branch' })).toEqual(['a'])
      expect(await idsOf(althing, { parent: { name: 'root', id: 'a/b' }, order })).toHaveLength(3)
      expect(await idsOf(althing, { tags: ['root'], order })).toEqual(['a'])
    }
  })
}

function testLifeCycle(open: OpenAlthing): void {
  test('a run keeps its key and tags through continueAsNew, resume and restart, until it is erased', async () => {
    const althing = await open()
    let isFixed = false
    const orders = althing.workflows.open('order', async (workflow, round: number) => {
      if (round === 0) await workflow.continueAsNew(1)
      await workflow.step('ship', async () => isFixed || (await Promise.reject(reject('no'))))
    })
    const labels = { key: 'ada', tags: ['web', 'pro'] }
    const expectIn = async (wanted: 'failed' | 'completed' | undefined): Promise<void> => {
      for (const order of [undefined, 'newest'] as const)
        for (const filter of [{}, { key: 'ada' }, { tags: ['pro'] }])
          for (const state of ['failed', 'completed', 'open'] as const)
            expect(await found(althing, { ...filter, order, state })).toMatchObject(
              state === wanted ? [labels] : [],
            )
    }
    await expect(orders.run(0, { id: '1', key: 'ada', tags: ['web', 'pro', 'web'] })).rejects.toThrow('no')
    await expectIn('failed')
    isFixed = true
    for (const action of ['resume', 'restart'] as const) {
      await orders[action]('1')
      await orders.result('1')
      await expectIn('completed')
    }
    await orders.erase('1')
    await expectIn(undefined)
  })

  test('a run that signalWithStart starts takes the place of the ended one', async () => {
    const althing = await open()
    const carts = althing.workflows.open('cart', fated)
    for (const [id, tag] of [
      ['a', 'old'],
      ['b', 'old'],
      ['a', 'new'],
    ] as const) {
      await carts.signalWithStart(id, 'go', null, { input: 'wait', tags: [tag] })
      await carts.result(id)
      await sleep(5)
    }
    expect(await idsOf(althing, { order: 'newest' })).toEqual(['a', 'b'])
    expect([await idsOf(althing, { tags: ['old'] }), await idsOf(althing, { tags: ['new'] })]).toEqual([
      ['b'],
      ['a'],
    ])
  })

  test('a run is found before any worker has seen it', async () => {
    const althing = await open()
    await althing.workflows.open('order').start(null, { id: '1', key: 'ada', tags: ['web'] })
    expect(await idsOf(althing, { key: 'ada', tags: ['web'], state: 'queued', order: 'newest' })).toEqual([
      '1',
    ])
  })

  test('without perKey, the runs of a key neither wait for each other nor warn', async () => {
    const althing = await open()
    const warnings: Error[] = []
    const note = (warning: Error): void => void warnings.push(warning)
    process.on('warning', note)
    onTestFinished(() => void process.off('warning', note))
    const orders = althing.workflows.open('unlimited', fated)
    await orders.start('wait', { key: 'ada' })
    await orders.run('complete', { key: 'ada' })
    expect(warnings.filter(({ message }) => message.includes('unlimited'))).toEqual([])
  })
}

function testArguments(open: OpenAlthing): void {
  test('the most and the longest tags fit, through every state', async () => {
    const althing = await open()
    const tags = Array.from({ length: 10 }, (_, i) => `${i}${'界'.repeat(255)}`)
    const [orders, key] = [althing.workflows.open('order', fated), '界'.repeat(256)]
    await expect(orders.run('fail', { id: '1', key, tags })).rejects.toThrow('no')
    expect(await found(althing, { key, tags, state: 'failed', order: 'newest' })).toMatchObject([
      { key, tags },
    ])
    expect(await orders.erase('1')).toBe(true)
  })

  test('bad tags and filters are refused, with their field', async () => {
    const althing = await open()
    const refusalOf = (field: string) => ({
      code: 'invalid-argument',
      message: expect.stringContaining(field),
    })
    for (const tags of ['web', [''], [1], ['x'.repeat(257)], [...'abcdefghijk']] as never[]) {
      await expect(althing.workflows.open('order').start(null, { tags })).rejects.toMatchObject(
        refusalOf('tags'),
      )
      await expect(found(althing, { tags })).rejects.toMatchObject(refusalOf('tags'))
    }
    expect(await idsOf(althing, { tags: [] })).toEqual([])
    const bad = [
      { key: '' },
      { order: 'oldest' },
      { parent: 'a' },
      { parent: { name: 'a' } },
      { cursor: 'x', order: 'newest' },
    ]
    for (const query of bad)
      await expect(found(althing, query as never)).rejects.toMatchObject(
        refusalOf(Object.keys(query)[0] as string),
      )
  })
}
