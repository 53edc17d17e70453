// Programs of 0.4 to 0.6 that `types.test.ts` cannot judge: they bring their own fields, or derive types from ours.
// The compiler checks this file, and the tests show that the programs also run.
import type { Pool } from 'pg'
import { expect, expectTypeOf, test, vi } from 'vitest'
import { createMemoryCache } from '../../src/blocks/cache/index.ts'
import type { SagaQuery } from '../../src/blocks/transactions/index.ts'
import type { WorkflowKind, WorkflowQuery, WorkflowStatus } from '../../src/blocks/workflows/index.ts'
import type { CallOptions } from '../../src/core/contracts/store.ts'
import { type Althing, type Duration, open } from '../../src/index.ts'

test('an option that 0.4 ignored may hold a value of any type', async () => {
  using _warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  const ky = { signal: new AbortController().signal, timeout: false as number | false }
  const shared = {
    ...ky,
    maxStaleness: null,
    ttl: null,
    idle: false,
    keepFor: { days: 1 },
    onEnd() {},
  }
  await using althing = await open('memory:', { compatibility: '0.4' })
  await althing.store.put('a', 1, shared)
  expect((await althing.store.get('a', shared))?.value).toBe(1)
  expect(await althing.caches.open('users').getOrLoad('a', () => 2, ky)).toBe(2)
  const memory = createMemoryCache({ world: althing.world })
  memory.set('a', 3, shared)
  expect(memory.get('a')).toBe(3)
  const queue = althing.queues.open('mail', { attempts: 1, keepFor: shared.keepFor })
  queue.process(() => 'sent')
  const own = { id: 'a', onEnd() {} }
  expect(await (await queue.add(1, own)).result(shared)).toBe('sent')

  const timeoutOf = (options: CallOptions): Duration | undefined => options.timeout
  expect(timeoutOf({ timeout: '1s' })).toBe('1s')
})

test('a table of search states compiles with and without `failed`', async () => {
  type Derived = NonNullable<NonNullable<Parameters<Althing['transactions']['search']>[0]>['state']>
  type Of04 = Record<Exclude<NonNullable<WorkflowQuery['state']>, 'failed'>, string>
  expectTypeOf<Of04>().toExtend<Record<Derived, string>>()
  expectTypeOf<Of04>().toExtend<Record<NonNullable<SagaQuery['state']>, string>>()
  expectTypeOf<'failed'>().toExtend<Derived>()

  await using althing = await open('memory:')
  const query: SagaQuery = { state: 'failed' }
  expect((await althing.transactions.search(query)).transactions).toEqual([])
  // @ts-expect-error There is no such state.
  await expect(althing.workflows.search({ state: 'faild' })).rejects.toThrow('faild')
})

test('a table of purge states compiles with and without `completed`', () => {
  type Derived = NonNullable<Parameters<Althing['queues']['overview']['purge']>[1]['state']>
  const of05: Record<Derived, string> = { waiting: '', delayed: '', active: '', retrying: '', dead: '' }
  const of06: Record<Derived, string> = { ...of05, completed: 'Completed' }
  const labelOf = (state: Derived) => of06[state]
  expect(labelOf('completed')).toBe('Completed')
  expectTypeOf<'cancelled'>().not.toExtend<Derived>()
})

test("a status's `kind` has the five values of 0.5, and `WorkflowKind` adds `workflow`", () => {
  type Of05 = 'saga' | 'choreography' | '2pc' | '3pc' | 'tcc'
  expectTypeOf<WorkflowStatus['kind']>().toEqualTypeOf<Of05>()
  expectTypeOf<WorkflowKind>().toEqualTypeOf<Of05 | 'workflow'>()
})

test("the result of a workflow's `start` can be passed as a record of fields", async () => {
  await using althing = await open('memory:', { compatibility: '0.6' })
  const fields: Record<string, string | boolean> = await althing.workflows.open('order').start(1, { id: '7' })
  expect(fields).toEqual({ id: '7', isNew: true })
})

test('`skip` returns a boolean for options that have no type', async () => {
  await using althing = await open('memory:', { compatibility: '0.6' })
  const orders = althing.workflows.open('order')
  await orders.start(1, { id: '7' })
  const skipped: boolean = await orders.skip('7', JSON.parse('{}'))
  expect(skipped).toBe(false)
  expect((await orders.skip('7', { dryRun: true })).applies).toBe(false)
})

test('a wrapper of open may read its URL, or pass a pool', async () => {
  const schemes: unknown[] = []
  const logged = (...given: Parameters<typeof open>) => {
    schemes.push(given[0].split(':')[0])
    return open(...given)
  }
  const typed: typeof open = (target, options) => logged(target, options)
  await (await typed('memory:')).close()
  expect(schemes).toEqual(['memory'])
  expectTypeOf<[Pool]>().toExtend<Parameters<typeof logged>>()
  // @ts-expect-error A variable of the environment may be missing.
  await expect(open(process.env['ALTHING_NO_SUCH_URL'])).rejects.toMatchObject({ code: 'invalid-argument' })
})

test("the type of a workflow's handle can be derived from `open` and its type arguments", async () => {
  await using althing = await open('memory:')
  type Derived = ReturnType<typeof althing.workflows.open<number, string>>
  const handle: Derived = althing.workflows.open('text', async (_, count: number) => String(count))
  expectTypeOf(handle.result).returns.resolves.toBeString()
  expect(await handle.run(1)).toBe('1')
})

test('an option that 0.5 ignored without a setting stays ignored', async () => {
  using _warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  await using althing = await open('memory:')
  const shared = { every: '1h', standalone: 'yes' }
  const database = { ttl: 1_000, schema: 'public' }
  expect(await althing.caches.open<number>('users', database).getOrLoad('a', () => 2)).toBe(2)
  const described: { ttl: number; schema: Intl.CollatorOptions } = { ttl: 1_000, schema: {} }
  expect(await althing.caches.open<number>('teams', described).getOrLoad('a', () => 3)).toBe(3)
  const queue = althing.queues.open('mail', { results: { data: true } })
  await queue.repeat('hourly', 1, shared)
  queue.process(() => 'sent')
  await (await queue.add('secret', { id: 'a' })).result()
  expect(JSON.stringify(await althing.queues.overview.jobs('mail', { state: 'completed' }))).not.toContain(
    'secret',
  )
})
