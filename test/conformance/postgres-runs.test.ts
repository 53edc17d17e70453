// What is particular to runs in tables. The recipes run the conformance suite and the features on them.
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, open, reject } from 'althing'
import type { WorkflowContext, WorkflowOptions } from 'althing/workflows'
import { describe, expect, onTestFinished, test } from 'vitest'
import { postgresUnavailable, urlAt } from '../engines/servers/postgres-server.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { numberOf, server, session, useServer } from './shared-postgres.test-support.ts'

async function connect(schema: string, url = server.url): Promise<Althing> {
  const althing = await open(`${url}?schema=${schema}`, { timeout: '2m' })
  onTestFinished(() => althing.close())
  return althing
}

type Body = (workflow: WorkflowContext, input: unknown) => Promise<unknown>

/** Resolves once this process holds the runs that it starts. */
async function holding(althing: Althing, schema: string, body: Body, options?: WorkflowOptions) {
  const isHeld = (id: string) => numberOf(`select count(owner) from ${schema}.runs where id = '${id}'`)
  const probe: Body = (workflow) => workflow.step('probe', () => isHeld(workflow.id))
  const flow = althing.workflows.open<unknown, unknown>(
    'flow',
    (workflow, input) => (input === 'probe' ? probe : body)(workflow, input),
    options,
  )
  await expect.poll(() => flow.run('probe')).toBe(1)
  return flow
}

const threeSteps: Body = async (workflow) => {
  for (const name of ['a', 'b', 'c']) await workflow.step(name, () => name)
  return 'done'
}

const sqlIn = (text: string) => [...text.matchAll(/```sql\n([^`]+)```/g)].map(([, sql = '']) => sql)

describe.skipIf(postgresUnavailable() !== undefined)('runs in tables', () => {
  useServer()

  test("plain runs start and end while another connection holds the store's lock, and others wait", async () => {
    const althing = await connect('unlocked')
    const flow = await holding(althing, 'unlocked', async (workflow, input) => {
      if (input === 'keys') await workflow.transaction('write', (data) => data.put('written', true))
      if (input === 'rest') await workflow.sleep('rest', 20)
      return await threeSteps(workflow, input)
    })
    const caller = (await connect('unlocked')).workflows.open('flow')
    await caller.run(null)
    const locker = await session(
      `begin; select pg_advisory_xact_lock(hashtextextended('"unlocked"_write', 0)); select from unlocked.store_head for update`,
    )
    const withKeys = flow.run('keys', { id: 'keys' })
    expect(await Promise.all([flow.run(null), flow.run('rest'), caller.run(null)])).toEqual([
      'done',
      'done',
      'done',
    ])
    expect((await flow.status('keys')).state).toBe('running')
    await locker.query('commit')
    expect([await withKeys, (await althing.store.get('written'))?.value]).toEqual(['done', true])
  })

  test('a step and a result of 16 MiB reach another process and the views, which show a Map as pairs', async () => {
    // The escape makes the views take their slower path.
    const text = `${'x'.repeat(16 * 2 ** 20 - 8)}\0`
    const hits = new Map([['a', 1n]])
    const althing = await connect('large')
    althing.workflows.open('flow', async (workflow) => {
      await workflow.step('search', () => hits)
      const loaded = await workflow.step('load', () => text)
      await workflow.sleep('rest', 20)
      return loaded
    })
    const caller = (await connect('large')).workflows.open('flow')
    expect((await caller.run(null, { id: 'a' })) === text).toBe(true)
    expect((await caller.history('a')).steps[0]?.result).toEqual(hits)
    const length = `length(result #>> '{}')`
    expect([
      await numberOf(`select ${length} from large.workflow_runs`),
      await numberOf(`select ${length} from large.workflow_steps where name = 'load'`),
      await numberOf(`select count(*) from large.workflow_steps where result = '[["a", 1]]'`),
    ]).toEqual([text.length, text.length, 1])
  })

  test('a run that ends in its starter writes no key and no job, and each step once', async () => {
    const althing = await connect('lean')
    const flow = await holding(althing, 'lean', threeSteps)
    const written = async () => [
      await numberOf('select sum(added) from lean.job_queues'),
      await numberOf(
        `select count(*) from lean.history where encode(key, 'escape') like '/althing/transactions/%'`,
      ),
    ]
    const before = await written()
    let rounds = 0
    const stepsOfTenRuns = async () => {
      const prefix = `round ${++rounds} `
      for (let n = 0; n < 10; n++) await flow.run(null, { id: prefix + n })
      const steps = `from lean.run_steps s join lean.runs r using (run) where id like '${prefix}%'`
      return [
        await numberOf(`select count(*) ${steps}`),
        await numberOf(`select count(*) ${steps} and s.xmax::text <> '0'`),
      ]
    }
    // A step that takes 20 ms has its start stored too, and a busy machine can make any step take so long.
    await expect.poll(stepsOfTenRuns).toEqual([30, 0])
    expect(await written()).toEqual(before)
  })

  test("a held run's start, steps and end check their conditions in their own writes", async () => {
    const althing = await connect('shortcut')
    const flow = await holding(althing, 'shortcut', threeSteps)
    await session('drop function shortcut.run_conditions_hold, shortcut.change_runs')
    expect(await flow.run(null, { id: 'a' })).toBe('done')
    expect((await flow.history('a')).steps.map(({ result }) => result)).toEqual(['a', 'b', 'c'])
  })

  test("a step's commit finds a cancellation whose notice was lost", async () => {
    const althing = await connect('unheard')
    const ran: string[] = []
    const cancel = `update unheard.runs set cancel = 'cancelled' where id = 'a'`
    const flow = await holding(althing, 'unheard', async (workflow) => {
      await workflow.step('a', async () => void (await session(cancel)))
      await workflow.step('b', () => ran.push('b'))
    })
    await expect(flow.run(null, { id: 'a' })).rejects.toThrow(/cancel/)
    expect(ran).toEqual([])
  })

  test('a signal and a cancellation that come while a run is held reach it, and no other worker runs it meanwhile', async () => {
    const [althing, other, gate, ran] = [
      await connect('held'),
      await connect('held'),
      Promise.withResolvers<void>(),
      [] as string[],
    ]
    const body: Body = async (workflow) => {
      await workflow.step('slow', () => (ran.push(workflow.id), gate.promise))
      return await workflow.waitFor('go')
    }
    const flow = await holding(althing, 'held', body, { abortOnCancel: false })
    for (const id of ['signalled', 'cancelled']) await flow.start(null, { id })
    const elsewhere = other.workflows.open('flow', body)
    await Promise.all([elsewhere.signal('signalled', 'go', 7), elsewhere.cancel('cancelled')])
    await expect
      .poll(() =>
        numberOf('select (select count(*) from held.jobs) + (select count(*) from held.job_staged)'),
      )
      .toBe(0)
    gate.resolve()
    expect(await elsewhere.result('signalled')).toBe(7)
    await expect(elsewhere.result('cancelled')).rejects.toThrow('cancelled')
    expect(ran).toEqual(['signalled', 'cancelled'])
  })

  test('terminating a held run stops its step', async () => {
    const [althing, stopped] = [await connect('stopped'), Promise.withResolvers<void>()]
    const flow = await holding(althing, 'stopped', (workflow) =>
      workflow.step(
        'wait',
        ({ signal }) => (signal.addEventListener('abort', () => stopped.resolve()), stopped.promise),
      ),
    )
    await flow.start(null, { id: '1' })
    await (await connect('stopped')).workflows.open('flow').terminate('1')
    await stopped.promise
    expect((await flow.status('1')).state).toBe('terminated')
  })

  test('held runs and jobs share one concurrency, and a paused queue holds none', async () => {
    const althing = await connect('limited')
    let [running, most] = [0, 0]
    const work = async (ms: unknown) => {
      most = Math.max(most, ++running)
      await sleep(ms as number)
      running -= 1
    }
    const flow = await holding(althing, 'limited', (workflow, ms) => workflow.step('work', () => work(ms)), {
      concurrency: 3,
    })
    await Promise.all(Array.from({ length: 12 }, (_, i) => flow.run(i < 2 ? 700 : 30)))
    expect(most).toBe(3)
    const queue = althing.queues.open('transactions/flow')
    await queue.pause()
    const { id } = await flow.start(0)
    expect((await flow.status(id)).steps).toEqual([])
    await queue.resume()
    await flow.result(id)
  })

  test('a process that closes hands its held runs over, and one that drains finishes the step', async () => {
    const [closing, draining, gate] = [
      await connect('handed'),
      await connect('handed'),
      Promise.withResolvers<void>(),
    ]
    const attempts: string[] = []
    const bodyOf =
      (isFirst: boolean): Body =>
      async (workflow) => {
        await workflow.step('work', async ({ attempt }) => {
          attempts.push(`${workflow.id} ${attempt}`)
          if (isFirst) await (workflow.id === 'closed' ? new Promise(() => {}) : gate.promise)
        })
        await workflow.step('more', () => {})
      }
    await (await holding(closing, 'handed', bodyOf(true))).start(null, { id: 'closed' })
    await expect.poll(() => attempts).toHaveLength(1)
    const flow = await holding(draining, 'handed', bodyOf(true))
    await flow.start(null, { id: 'drained' })
    await expect.poll(() => attempts).toHaveLength(2)
    const drained = flow.close()
    await closing.close()
    gate.resolve()
    await drained
    const next = (await connect('handed')).workflows.open('flow', bodyOf(false))
    await Promise.all([next.result('closed'), next.result('drained')])
    expect(attempts).toEqual(['closed 1', 'drained 1', 'closed 2'])
  })

  test('commits whose replies are lost apply once', async () => {
    const proxy = await TcpProxy.start(server.address)
    onTestFinished(() => proxy.close())
    const [althing, ran] = [await connect('cut', urlAt(proxy.address)), [] as string[]]
    const flow = await holding(althing, 'cut', async (workflow) => {
      for (let n = 0; n < 3; n++) await workflow.step('work', ({ key }) => void ran.push(key))
      await workflow.transaction('count', async (data) =>
        data.put(workflow.id, ((await data.get<number>(workflow.id)) ?? 0) + 1),
      )
    })
    const locker = await session('begin; lock table cut.run_sessions')
    const starts = Array.from({ length: 5 }, (_, id) => flow.start(null, { id: `${id}` }))
    await expect
      .poll(() => numberOf(`select count(*) from pg_locks where not granted and locktype = 'relation'`))
      .toBeGreaterThan(0)
    proxy.drop()
    await locker.query('commit')
    expect((await Promise.all(starts)).map(({ isNew }) => isNew)).toEqual(Array(5).fill(true))
    for (let id = 0; id < 5; id++)
      expect([await flow.result(`${id}`), (await althing.store.get(`${id}`))?.value]).toEqual([undefined, 1])
    expect([ran.length, new Set(ran).size]).toEqual([15, 15])
  })

  test('deleting every key leaves the level as it is', async () => {
    const althing = await connect('wiped')
    const flow = althing.workflows.open('flow', threeSteps)
    await flow.run(null, { id: '1' })
    await flow.close()
    await althing.raw.txn({ then: [{ op: 'delete', key: '\u0001', end: null }] })
    expect(await (await connect('wiped')).workflows.open('flow').result('1')).toBe('done')
  })

  test("the manual's queries and grant work, whatever text the runs hold", async () => {
    const althing = await connect('althing')
    const odd = 'a\u0000\ud800 \\u0000 \\\u0000'
    const order = althing.workflows.open(
      'order',
      async (workflow, { fate }: { fate: string; total: number; odd: string }) => {
        await workflow.step('reserve', () => odd, { compensate() {} })
        if (fate === 'wait') await workflow.waitFor('paid', { timeout: '1h' })
        if (fate === 'retry')
          await workflow.step('charge', () => Promise.reject(new Error(odd)), {
            backoff: { first: '1h', max: '1h' },
          })
        if (fate === 'fail') await workflow.step('charge', () => Promise.reject(reject('declined')))
        return { odd }
      },
    )
    const fates = ['complete', 'wait', 'retry', 'fail']
    for (const fate of fates)
      await order.start({ fate, total: 700, odd }, { id: `${fate}/é`, key: 'customer-42', tags: ['web'] })
    const page = readFileSync(new URL('../../docs/engines/postgres-workflows.md', import.meta.url), 'utf8')
    const blocks = sqlIn(page.slice(0, page.indexOf('## Query jobs')))
    await server.query(blocks.at(-1) ?? '')
    const analyst = await session('set role analyst')
    const rows = async (sql: string) => (await analyst.query({ text: sql, rowMode: 'array' })).rows
    await expect
      .poll(() => rows('select id, state, is_failing, due_at > now() from althing.workflow_runs order by id'))
      .toEqual([
        ['complete/é', 'completed', false, null],
        ['fail/é', 'failed', false, null],
        ['retry/é', 'running', true, true],
        ['wait/é', 'running', false, true],
      ])
    expect(
      await rows(
        `select name, state, result, is_compensated from althing.workflow_steps where run_id = 'fail/é' order by position`,
      ),
    ).toEqual([
      ['reserve', 'completed', 'a\ufffd\ufffd \\u0000 \\\ufffd', true],
      ['charge', 'failed', null, false],
    ])
    const counts = []
    for (const sql of blocks.slice(0, -1))
      counts.push((await rows(sql.replace('order-17', 'retry/é'))).length)
    expect(counts).toEqual([4, 3, 1, 2, 2])
    await expect(analyst.query('select from althing.runs')).rejects.toThrow('permission denied')
    expect(await order.result('complete/é')).toEqual({ odd })
  })

  test("the view of jobs agrees with the overview, and the manual's queries work", async () => {
    const { queues } = await connect('shop')
    const [name, key, odd] = ['mails', 'customer-7', 'a\u0000\ud800\n%41']
    const mails = queues.open<{ order: string; odd: string }>(name, { backoff: { first: '1h', max: '1h' } })
    const add = (order: string, options = {}) =>
      mails.add({ order, odd }, { id: `${order}/é 100%`, key, ...options })
    for (const order of ['order-42', 'dead', 'retrying', 'active']) await add(order)
    const later = await add('delayed', { delay: '1h' })
    await add('blocked', { after: [later] })
    await mails.cancel((await add('cancelled')).id)
    await add('waiting', { key: undefined, priority: -1 })
    await queues.open('é/other').add('malformed')
    await server.query(`update shop.jobs set body = replace(body, '"malformed"', '{no')`)
    mails.process(async ({ data, progress, signal }) => {
      if (data.order === 'order-42') return 'sent'
      if (data.order !== 'active') throw data.order === 'dead' ? reject('no address') : new Error('down')
      await progress(50)
      return await sleep(1e6, undefined, { signal })
    })
    const page = readFileSync(new URL('../../docs/engines/postgres-workflows.md', import.meta.url), 'utf8')
    const blocks = sqlIn(page.slice(page.indexOf('## Query jobs')).replaceAll('althing', 'shop'))
    await server.query((blocks.at(-1) ?? '').replaceAll('support', 'shop_support'))
    const support = await session('set role shop_support')
    const rows = async (sql: string) => (await support.query({ text: sql, rowMode: 'array' })).rows
    const ofMails = (columns: string) =>
      rows(`select ${columns} from shop.queue_jobs where queue = 'mails' order by id`)
    await expect
      .poll(() => ofMails(`data->>'order', state, attempts, result, progress, error`))
      .toEqual([
        ['active', 'active', 1, null, 50, null],
        ['blocked', 'waiting', 0, null, null, null],
        [null, 'cancelled', 0, null, null, null],
        ['dead', 'dead', 1, null, null, 'no address'],
        ['delayed', 'delayed', 0, null, null, null],
        ['order-42', 'completed', 1, 'sent', null, null],
        ['retrying', 'retrying', 1, null, null, 'down'],
        ['waiting', 'waiting', 0, null, null, null],
      ])
    for (const [id, state, ownKey, addedAt, endedAt] of await ofMails('id, state, key, added_at, ended_at')) {
      const job = await queues.overview.job(name, id)
      const shown = [state, ownKey ?? undefined, addedAt?.getTime(), endedAt?.getTime()]
      expect(shown).toEqual([
        job.state,
        job.key,
        job.addedAtMs && expect.closeTo(job.addedAtMs, -1),
        job.endedAtMs && expect.closeTo(job.endedAtMs, -1),
      ])
    }
    expect(await rows(`select data from shop.queue_jobs where queue = 'é/other'`)).toEqual([['{no']])
    const counts = []
    for (const sql of blocks.slice(0, -1)) counts.push((await rows(sql)).length)
    expect(counts).toEqual([1, 7])
    expect((await rows(`explain ${blocks[0]}`)).join()).not.toContain('job_rows')
    await expect(support.query('select from shop.keys')).rejects.toThrow('permission denied')
  })
})
