import { describe, expect, test } from 'vitest'
import { putJson } from '../../../../core/block/key-operations.ts'
import { keysUnder, overriding, simulate, sleep } from '../../../../core/block/test-bed.test-support.ts'
import type { Store } from '../../../../core/contracts/store.ts'
import { Althing, open } from '../../../althing.ts'
import { TransactionService } from '../../../transactions/transaction-service.ts'
import type { WorkflowQuery } from '../../api/workflow-search.ts'
import { fated, idsOf, testRunSearch } from '../../storage/run-search-cases.test-support.ts'
import { copyRuns, trustLists } from './run-lists.test-support.ts'
import { keys } from './run-keys.ts'
import { builtIndexes } from './state-index.ts'

const simulated = (body: (althing: Althing) => Promise<void>): Promise<void> =>
  simulate(({ store, world }) => body(new Althing(store, world)))

describe('from the records', () => testRunSearch(() => open('memory:')))

describe('from the lists', () =>
  testRunSearch(async () => {
    const althing = await open('memory:')
    await trustLists(althing.raw)
    return althing
  }))

test('a run without a key or tags writes one small entry, once', () =>
  simulated(async ({ workflows, raw }) => {
    const orders = workflows.open('order', async (workflow) => {
      await workflow.step('charge', () => {})
      await workflow.sleep('rest', '1s')
    })
    await orders.run(null, { id: '1' })
    const { kvs } = await raw.range({ key: keys.lists, end: `${keys.lists}~` })
    expect(kvs.map(({ key, value, version }) => [key.length + value.length, version])).toEqual([[45, 1]])
  }))

test('erasure, expiry and a new run under the same id leave no entry', () =>
  simulated(async ({ workflows, raw, world }) => {
    await trustLists(raw)
    const [child, labels] = [workflows.open('child', fated), { key: 'ada', tags: ['web'] }]
    const orders = workflows.open('order', (workflow) => workflow.child('child', child, 'fail', labels))
    const ending = (id: string) =>
      expect(orders.run(null, { id, keepFor: '1m', ...labels })).rejects.toThrow('no')
    await ending('erased')
    expect(await keysUnder(raw, keys.lists)).not.toEqual([])
    await orders.erase('erased')
    expect(await keysUnder(raw, keys.lists)).toEqual([])
    await ending('expired')
    for (const tag of ['first', 'second']) {
      await child.signalWithStart('again', 'go', null, { input: 'wait', tags: [tag], keepFor: '1m' })
      await sleep(world, 1_000)
    }
    await sleep(world, 100_000)
    expect(await keysUnder(raw, keys.lists)).toEqual([])
  }))

test('the expiry of a resumed run keeps the entries of its later end', () =>
  simulated(async (althing) => {
    await trustLists(althing.raw)
    const orders = althing.workflows.open('order', fated)
    await expect(orders.run('fail', { id: '1', keepFor: '1m' })).rejects.toThrow('no')
    await sleep(althing.world, 50_000)
    await orders.restart('1')
    await sleep(althing.world, 40_000)
    expect(await idsOf(althing, { order: 'newest' })).toEqual(['1'])
  }))

test('a small store loses the entries of runs that another release has deleted', () =>
  simulated(async ({ workflows, raw, world }) => {
    const orders = workflows.open('order', fated)
    for (const id of ['kept', 'gone']) await orders.run('complete', { id, tags: ['web'] })
    await raw.txn({ then: [{ op: 'delete', key: `${keys.ended}order/gone` }] })
    await sleep(world, 100_000)
    expect((await keysUnder(raw, keys.lists)).map((key) => key.split('/').at(-1))).toEqual([
      'kept',
      'kept',
      'kept',
    ])
  }))

test("a transaction that leaves no room for a run's entries still commits", () =>
  simulated(async ({ workflows, raw }) => {
    let tries = 0
    const orders = workflows.open('order', (workflow) =>
      workflow.transaction('wide', (data) => {
        if (tries++ === 0) throw new Error('down')
        for (let i = 0; i < 120; i++) data.add({ then: [putJson(`k${i}`, i)] })
      }),
    )
    await orders.run(null, { tags: [...'abcdefghij'] })
    expect(await keysUnder(raw, 'k')).toHaveLength(120)
  }))

test('old runs are found before and after the repair, and then a page reads no more in a larger store', () =>
  simulate(async (app) => {
    const { store, world } = app
    let read = 0
    const counting: Store = overriding(store, {
      range: (request, options) =>
        store.range(request, options).then((reply) => ((read += reply.kvs.length), reply)),
      txn: (request, options) =>
        store.txn(request, options).then((reply) => ((read += reply.replies.length), reply)),
    })
    const reader = { workflows: new TransactionService({ ...app, store: counting }) }
    const queries: WorkflowQuery[] = [
      { key: 'key-7' },
      { key: 'key-7', state: 'failed' },
      { tags: ['web'] },
      { state: 'failed' },
      { state: 'completed' },
      { state: 'running' },
      {},
    ]
    const pages = async () => {
      const all = []
      for (const query of queries)
        for (const order of [undefined, 'newest'] as const) {
          read = 0
          const { runs } = await reader.workflows.search({ ...query, order, limit: 5 })
          all.push({ ids: runs.map(({ id }) => id), read })
        }
      return all
    }
    const repair = async (): Promise<void> => {
      const worker = new TransactionService(app)
      worker.open('order', fated)
      do await sleep(world, 1_000)
      while (!(await builtIndexes(store, {})).hasLists)
      await worker.close()
    }
    const copy = await copyRuns(new TransactionService(app), store)
    await new TransactionService(app).open('order').start('wait', { id: 'waiting' })
    await copy(0, 3_000, 60)
    const scanned = await pages()
    await repair()
    const few = await pages()
    expect(few.map(({ ids }) => ids)).toEqual(scanned.map(({ ids }) => ids))
    expect(few.filter(({ ids }) => ids.length === 0)).toEqual([])
    await copy(3_000, 9_000, 60_000)
    await store.txn({ then: [{ op: 'delete', key: '/althing/transactions/list-repair' }] })
    await repair()
    for (const [i, page] of (await pages()).entries())
      expect(page.read, `${i}`).toBeLessThan((few[i]?.read ?? 0) + 50)
  }))
