// The features that generated workflows lack, through the public API, on a store whose runs are in tables.
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { signalKinds, stateCodes } from '../../src/blocks/workflows/adapters/postgres/sql/tables.ts'
import { engine } from '../../src/blocks/workflows/api/workflow-service.ts'
import { postgres, reject, type WorkflowContext } from '../../src/blocks/workflows/index.ts'
import { testRunSearch } from '../../src/blocks/workflows/storage/run-search-cases.test-support.ts'
import { followRun } from '../../src/core/block/run-output.ts'
import { open } from '../../src/index.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { poolOn } from './sql/library-cases.ts'

const isAbsent = postgresUnavailable() !== undefined
let server: PostgresServer
let stores = 0

beforeAll(async () => {
  if (!isAbsent) server = await PostgresServer.start()
})
afterAll(() => server?.stop())

/** A new store, with two processes. */
async function scene() {
  const schema = `store${++stores}`
  const join = async () => {
    const althing = await open(`${server.url}?schema=${schema}`, { timeout: '1m' })
    onTestFinished(() => althing.close())
    return althing
  }
  const pool = poolOn(server.url, 4)
  onTestFinished(() => pool.end())
  const [worker, caller] = [await join(), await join()]
  const ids = async () =>
    (await pool.query(`select id from ${schema}.runs order by id`)).rows.map(({ id }) => id)
  return { schema, worker, caller, pool, database: postgres(pool), ids }
}

describe.skipIf(isAbsent)('on tables', () => {
  test("a status and a token's answer read neither the input nor a step's result", async () => {
    const { schema, worker } = await scene()
    const large = 'x'.repeat(100_000)
    const asked = Promise.withResolvers<string>()
    const agents = worker.workflows.open<string>('agent', async (workflow) => {
      for (const name of ['fetch', 'fetch']) await workflow.step(name, () => large)
      const { token, wait } = await workflow.createToken('approval')
      await workflow.step('ask', () => asked.resolve(token))
      return await wait()
    })
    await agents.start(large, { id: '1' })
    const token = await asked.promise
    await expect.poll(async () => (await agents.status('1')).openSteps).toEqual(['approval'])
    const { host } = new URL(server.url)
    const proxy = await TcpProxy.start(host)
    onTestFinished(() => proxy.close())
    await using web = await open(`${server.url.replace(host, proxy.address)}?schema=${schema}`)
    const { steps } = await web.workflows.open('agent').status('1')
    expect(steps.slice(0, 2)).toMatchObject([{ name: 'fetch' }, { name: 'fetch#2', state: 'done' }])
    expect(await web.workflows.resolveToken(token, 'yes')).toBe('accepted')
    expect(proxy.bytesToClients).toBeLessThan(large.length)
    expect(await agents.result('1')).toBe('yes')
  })

  test('a worker that has a run in memory reads no results for its next update', async () => {
    const { schema } = await scene()
    const { host } = new URL(server.url)
    const proxy = await TcpProxy.start(host)
    onTestFinished(() => proxy.close())
    await using worker = await open(`${server.url.replace(host, proxy.address)}?schema=${schema}`)
    const agents = worker.workflows.open('agent', async (workflow, input: string) => {
      let total = input.length
      for (const name of ['fetch', 'fetch']) total += (await workflow.step(name, () => input)).length
      workflow.onUpdate('count', () => ++total)
      await workflow.sleep('idle', '1h')
    })
    await agents.start('x'.repeat(300_000), { id: '1' })
    expect(await agents.update('1', 'count')).toBe(900_001)
    const before = proxy.bytesToClients
    for (const total of [900_002, 900_003, 900_004]) expect(await agents.update('1', 'count')).toBe(total)
    expect(proxy.bytesToClients - before).toBeLessThan(300_000)
  })

  test('starts and signals follow the SQL transaction, and reach no later run with the id', async () => {
    const { worker, caller, database, ids } = await scene()
    const order = caller.workflows.open('order')
    const begin = (id: string) =>
      database.transaction(async (transaction) => {
        await order.start(null, { id, transaction })
        await order.signal(id, 'paid', 'old', { transaction })
        if (id === 'never') throw new Error('rolled back')
      })
    await expect(begin('never')).rejects.toThrow('rolled back')
    for (const id of ['kept', 'replaced']) await begin(id)
    await order.terminate('replaced')
    await order.erase('replaced')
    await order.start(null, { id: 'replaced' })
    await database.transaction((transaction) => order.signal('replaced', 'paid', 'new', { transaction }))
    worker.workflows.open('order', (workflow) => workflow.waitFor('paid'))
    expect([await order.result('kept'), await order.result('replaced')]).toEqual(['old', 'new'])
    expect(await ids()).toEqual(['kept', 'replaced'])
  })

  test('both kinds of transaction step commit once, through a resume, and again after a restart', async () => {
    const { schema, worker, caller, pool, database, ids } = await scene()
    const pay = worker.workflows.open(
      'pay',
      async (workflow) => {
        await workflow.transaction('count', async (data) => {
          data.put('count', ((await data.get<number>('count')) ?? 0) + 1)
        })
        await workflow.transaction('book', database, async (db) => {
          await db.query(`insert into ${schema}.payments values (1)`)
        })
      },
      { attempts: 1 },
    )
    const effects = async () => {
      await pay.result('1')
      return [
        (await caller.store.get('count'))?.value,
        (await pool.query(`table ${schema}.payments`)).rowCount,
      ]
    }
    await expect(pay.run(null, { id: '1' })).rejects.toThrow('payments')
    await pool.query(`create table ${schema}.payments (cents int)`)
    await pay.resume('1')
    expect(await effects()).toEqual([1, 1])
    await pay.restart('1')
    expect(await effects()).toEqual([2, 2])
    expect(await ids()).toEqual(['1'])
    await pay.erase('1', { databases: [database] })
    expect(await ids()).toEqual([])
  })

  test("a key's runs take turns, and so do those that want one lock", async () => {
    const { worker, caller } = await scene()
    const begun: string[] = []
    const turn = worker.workflows.open(
      'turn',
      async (workflow, lock: string | null) => {
        if (lock !== null) await workflow.lock(lock)
        await workflow.step('begin', () => void begun.push(workflow.id))
        await workflow.waitFor('go')
      },
      { perKey: { concurrency: 1 } },
    )
    for (const [id, lock, key] of [
      ['key 1', null, 'ada'],
      ['lock 1', 'room', undefined],
    ] as const) {
      await turn.start(lock, { id, key })
      await expect.poll(() => begun).toContain(id)
      await turn.start(lock, { id: id.replace('1', '2'), key })
    }
    await turn.start(null, { id: 'free', key: 'bob' })
    await expect.poll(() => begun).toEqual(['key 1', 'lock 1', 'free'])
    await caller.workflows.open('turn').signal('key 1', 'go')
    await expect.poll(() => begun.slice(3)).toEqual(['key 2'])
    await caller.workflows.open('turn').terminate('lock 1')
    await expect.poll(() => begun.slice(4)).toEqual(['lock 2'])
  })

  test('runs that wait for a token give up their turns, and each token takes one answer', async () => {
    const { worker, caller } = await scene()
    const refunds = worker.workflows.open(
      'refund',
      async (workflow, timeout: number) => {
        const { token, wait } = await workflow.createToken('approval', { timeout })
        workflow.setState(token)
        return await wait().catch(() => 'expired')
      },
      { perKey: { concurrency: 1, exclude: ['waiting'] } },
    )
    await refunds.start(3_600_000, { id: 'open', key: 'ada' })
    expect(await refunds.run(200, { id: 'short', key: 'ada' })).toBe('expired')
    const answer = async (id: string, value: number) =>
      await caller.workflows.resolveToken((await refunds.state<string>(id)) as string, value)
    const outcomes = await Promise.all([answer('open', 0), answer('open', 1), answer('short', 2)])
    expect(outcomes.toSorted()).toEqual(['accepted', 'duplicate', 'too-late'])
    expect(await refunds.result('open')).toBe(outcomes.indexOf('accepted'))
  })

  test('a run that is parked as if 0.2 had refused its past sleep goes on', async () => {
    const { worker, caller } = await scene()
    let sleeps = false
    const body = async (workflow: WorkflowContext) => {
      const past = async () => sleeps && (await workflow.sleep('past', -1))
      await Promise.all([past(), workflow.step('pay', () => {}), workflow.waitFor('go')])
    }
    const order = worker.workflows.open('order', body)
    await order.start(null, { id: '1' })
    await expect.poll(async () => (await order.history('1')).steps[0]?.state).toBe('done')
    await order.close()
    sleeps = true
    const next = caller.workflows.open('order', body)
    await next.signal('1', 'go')
    await expect.poll(async () => (await next.status('1')).state).toBe('completed')
  })

  test('an update gets its reply or refusal, and a repeat the first reply', async () => {
    const { worker, caller } = await scene()
    const own = worker.workflows.open('cart', async (workflow) => {
      for (let sum = 0; ;) {
        const update = await workflow.waitForUpdate<number>('add')
        await (update.value < 0 ? update.reject(new Error('negative')) : update.reply((sum += update.value)))
      }
    })
    await own.start(null, { id: '1' })
    const cart = caller.workflows.open('cart')
    expect(await cart.update('1', 'add', 2, { key: 'a' })).toBe(2)
    await expect(cart.update('1', 'add', -1)).rejects.toThrow('negative')
    expect([await own.update('1', 'add', 3), await cart.update('1', 'add', 2, { key: 'a' })]).toEqual([5, 2])
  })

  test('a delayed run waits for its time, and a schedule starts runs', async () => {
    const { worker, caller, ids } = await scene()
    const tick = worker.workflows.open('tick', (workflow) => workflow.step('now', () => Date.now()))
    const at = new Date(Date.now() + 300)
    await tick.start(null, { id: 'far', delay: '1h' })
    expect(await tick.run(null, { id: 'near', at })).toBeGreaterThanOrEqual(at.getTime())
    await caller.workflows.open('tick').repeat('often', null, { every: 200 })
    await expect.poll(async () => (await ids()).length).toBeGreaterThan(3)
    expect((await tick.history('far')).steps).toEqual([])
  })

  test("a schedule with 'run-all' starts the runs that were due without a worker", async () => {
    const { worker, caller, ids } = await scene()
    const bill = caller.workflows.open('bill')
    await bill.repeat('ada', null, { every: 200, missed: 'run-all' })
    const [{ nextAtMs } = { nextAtMs: 0 }] = await bill.repeats()
    await expect.poll(() => Date.now()).toBeGreaterThan(nextAtMs + 600)
    worker.workflows.open('bill', async () => {})
    const due = [0, 200, 400, 600].map((ms) => `ada@${nextAtMs + ms}`)
    await expect.poll(async () => (await ids()).slice(0, 4)).toEqual(due)
  })

  test('a stale fence refuses a signal and a termination, and a valid one refuses neither', async () => {
    const { caller } = await scene()
    const order = caller.workflows.open('order')
    await order.start(null, { id: '1' })
    const former = await caller.locks.acquire('leader')
    await former.release()
    const stale = { fence: former.fence }
    await expect(order.signal('1', 'go', null, stale as object)).rejects.toMatchObject({
      code: 'stale-token',
    })
    await expect(order.terminate('1', stale as object)).rejects.toMatchObject({ code: 'stale-token' })
    const valid: object = { fence: (await caller.locks.acquire('leader')).fence }
    expect([await order.signal('1', 'go', null, valid), await order.terminate('1', valid)]).toEqual([
      true,
      true,
    ])
  })

  test('a signal that 0.7 has stored by name is received once', async () => {
    const { schema, worker, caller, pool } = await scene()
    const order = caller.workflows.open('order')
    await order.start(null, { id: '1' })
    await order.signal('1', 'paid', 1)
    await pool.query(`update ${schema}.run_signals set kind = ${signalKinds.named}, body = '["paid","1"]'`)
    await order.signal('1', 'paid', 2)
    worker.workflows.open('order', async (workflow) => {
      const first = await workflow.waitFor('paid')
      await workflow.sleep('rest', 50)
      return [first, await workflow.waitFor('paid')]
    })
    expect(await order.result('1')).toEqual([1, 2])
  })

  test('a run of 0.4 keeps its dates as text, and its marks for workers of 0.7', async () => {
    const { schema, worker, pool } = await scene()
    const order = worker.workflows.open('order', async (workflow) => {
      await workflow.waitFor('go')
      return await workflow.step('read', () => new Date(5))
    })
    const head = async (): Promise<object> =>
      JSON.parse((await pool.query(`select head from ${schema}.runs`)).rows[0].head)
    await order.start(null, { id: '1' })
    await expect.poll(async () => (await order.status('1')).openSteps).toEqual(['go'])
    expect(await head()).toMatchObject({ release: '0.3', defaults: '0.5', setting: '0.7' })
    const old = JSON.stringify({ ...(await head()), defaults: undefined, setting: undefined })
    await pool.query(`update ${schema}.runs set head = $1, stamp = stamp + 1`, [old])
    await order.signal('1', 'go')
    expect(await order.result('1')).toBe('1970-01-01T00:00:00.005Z')
    const marks = Object.keys(await head()).filter((name) => /^(release|defaults|setting|quirks)$/.test(name))
    expect(marks).toEqual(['release'])
  })

  test("a run's stream has ended when its owner hears of the end, also without a worker", async () => {
    const { worker, caller } = await scene()
    const output = (id: string) => caller.bus.live(id)
    const own = worker.workflows.open(
      'answer',
      async (workflow) => {
        await workflow.step('say', (step) =>
          output(workflow.id).produce(step, ({ write }) => write('hello'), { append: true }),
        )
        await workflow.waitFor('go')
        throw reject('no')
      },
      { output },
    )
    for (const id of ['1', '2']) {
      await own.start(null, { id, onEnd: 'owner' })
      await expect.poll(async () => (await output(id).read())?.chunks).toEqual(['hello'])
    }
    await own.close()
    const answer = caller.workflows.open('answer', undefined, { output })
    await answer.terminate('1')
    expect(await output('1').read()).toMatchObject({ state: 'ended', error: 'terminated' })
    await worker.workflows.open('answer').terminate('2')
    expect(await output('2').read()).toMatchObject({ state: 'open' })
    const heard: unknown[] = []
    answer.onEnd('owner', async ({ id }) => void heard.push((await output(id).read())?.error))
    await expect.poll(() => heard).toEqual(['terminated', 'terminated'])
  })

  test('a late end of the stream is refused once the run is open again, or erased', async () => {
    const { caller } = await scene()
    const order = caller.workflows.open('order')
    const { runs } = caller.workflows[engine].parts
    const ending = async () => ({ startedMs: 1, hasEnded: true, error: 'late' })
    const actions = {
      resume: () => order.resume('resume'),
      signalWithStart: () => order.signalWithStart('signalWithStart', 'go', null, { input: null }),
      erase: () => order.erase('erase'),
    }
    expect.assertions(4)
    for (const [id, act] of Object.entries(actions)) {
      await order.start(null, { id })
      await order.terminate(id)
      await runs.whileEnded((await runs.head(`order/${id}`))!, async (fence) => {
        await act()
        await expect(caller.bus.live(id)[followRun](ending, fence)).rejects.toMatchObject({
          code: 'stale-token',
        })
      })
    }
    expect(
      (await caller.raw.range({ key: '/althing/transactions/', end: '/althing/transactions0' })).kvs,
    ).toEqual([])
  })

  test('a child joins a run with its id, and an output lasts through a wait', async () => {
    const { worker, caller } = await scene()
    const output = (id: string) => worker.bus.live(id, { retention: '1m' })
    const index = worker.workflows.open('index', async (workflow) => await workflow.waitFor<string>('text'))
    const imports = worker.workflows.open(
      'import',
      async (workflow, ids: string[]) => {
        await workflow.step('say', (step) =>
          output('1').produce(step, ({ write }) => write('hi'), { append: true }),
        )
        return await Promise.all(ids.map((id) => workflow.child('index', index, null, { id })))
      },
      { output },
    )
    const ttls = async () =>
      (await caller.raw.leases())
        .filter(({ keys }) => keys?.some((key) => key.includes('/live/')))
        .map(({ ttlMs }) => ttlMs / 60_000)
    await index.signalWithStart('old', 'text', 'a', { input: null })
    await index.result('old')
    await index.start(null, { id: 'busy' })
    await imports.start(['old', 'busy', 'old'], { id: '1' })
    await expect.poll(async () => (await imports.status('1')).steps.length).toBe(4)
    expect(await ttls()).toEqual([365 * 1_440])
    await index.signal('busy', 'text', 'b')
    expect(await imports.result('1')).toEqual(['a', 'b', 'a'])
    await expect.poll(ttls).toEqual([1, 7 * 1_440])
    expect((await caller.bus.live('1').read())?.chunks).toEqual(['hi'])
  })

  /** Starts runs until one has begun in its starter, which needs the worker's lease and first claim. */
  const untilOwn = (run: () => Promise<boolean>) => expect.poll(run, { timeout: 60_000 }).toBe(true)

  test.each([
    ['completes', undefined],
    ['fails', 'failed'],
  ])('a run that %s in its starter ends its stream, even if that task gets no further', async (_, error) => {
    const { schema, worker, caller, pool } = await scene()
    const begun = new Set<string>()
    const output = (id: string) =>
      Object.assign(worker.bus.live(id), !begun.has(id) && { [followRun]: async () => {} })
    let own: string | undefined
    const body = async (workflow: WorkflowContext) => {
      const { id } = workflow
      begun.add(id)
      const owners = `select from ${schema}.runs where id = $1 and owner is not null`
      if (await workflow.step('ask', async () => (await pool.query(owners, [id])).rowCount)) own = id
      if (error !== undefined) throw reject('no')
    }
    const say = worker.workflows.open('say', body, { output })
    await untilOwn(() =>
      say
        .run(null)
        .catch(() => {})
        .then(() => own !== undefined),
    )
    await expect
      .poll(() => caller.bus.live(own!).read(), { timeout: 60_000 })
      .toMatchObject({ state: 'ended', error })
  })

  test("a run whose key is free begins in its starter, and two starters keep the key's limit and order", async () => {
    const { schema, worker, caller, pool } = await scene()
    const begun: string[] = []
    let running = 0
    let mostRunning = 0
    const gate = Promise.withResolvers<void>()
    const body = (workflow: WorkflowContext) =>
      workflow.step('work', async () => {
        begun.push(workflow.id)
        mostRunning = Math.max(mostRunning, ++running)
        const owners = `select from ${schema}.runs where id = $1 and owner is not null`
        const { rowCount } = await pool.query(owners, [workflow.id])
        if (workflow.id === 'a0') await gate.promise
        running -= 1
        return rowCount === 1
      })
    const [first, second] = [worker, caller].map((each) =>
      each.workflows.open('turn', body, { perKey: { concurrency: 1 } }),
    )
    for (const each of [first!, second!]) await untilOwn(() => each.run(null, { key: 'ada' }))
    const idsOf = (name: string) => Array.from({ length: 8 }, (_, at) => `${name}${at}`)
    const runAll = (workflow: typeof first, name: string) =>
      idsOf(name).map((id) => workflow!.run(null, { id, key: 'ada' }))
    const ends = runAll(first, 'a')
    await expect.poll(() => begun, { timeout: 60_000 }).toContain('a0')
    ends.push(...runAll(second, 'b'))
    // A run of another key queues behind those, and passes them.
    await second!.start(null, { id: 'other', key: 'eve', delay: 1 })
    await second!.result('other')
    expect(begun.filter((id) => id.length === 2)).toEqual(['a0'])
    mostRunning = 0
    gate.resolve()
    await Promise.all(ends)
    expect(mostRunning).toBe(1)
    for (const name of ['a', 'b'])
      expect(begun.filter((id) => id.length === 2 && id[0] === name)).toEqual(idsOf(name))
    expect(await first!.start(null, { id: 'a0', key: 'ada' })).toMatchObject({ isNew: false })
    await first!.run(null, { key: 'ada' })
  })

  test('a quick count is complete above 10,000 runs, and fresh below', async () => {
    const { schema, caller, pool } = await scene()
    await caller.workflows.open('order').start(null, { id: 'o' })
    await pool.query(`insert into ${schema}.runs (name, id, run, state, started_ms, last_signal, input, head, bytes, stamp)
      select name, id || n, gen_random_uuid(), state, started_ms, last_signal, input, head, bytes, stamp
      from ${schema}.runs, generate_series(1, 20000) n`)
    const counts = async () => (await caller.workflows.unfinished({ quick: true, limit: 0 })).counts
    expect(await counts()).toEqual([{ name: 'order', open: 20_001, failing: 0, parked: 0 }])
    await pool.query(`update ${schema}.runs set state = ${stateCodes.parked} where id = 'o1'`)
    expect(await counts()).toMatchObject([{ open: 20_001, parked: 1 }])
    await pool.query(`delete from ${schema}.runs where length(id) > 2`)
    expect(await counts()).toMatchObject([{ open: 10, parked: 1 }])
  })

  test('the plans that were made for empty tables find a run by its id', async () => {
    const { schema, worker, caller, pool } = await scene()
    const order = worker.workflows.open('order', (workflow) => workflow.step('pack', () => 1))
    const runs = 200
    for (let i = 0; i < runs; i++) await order.run(null)
    await Promise.all([worker.close(), caller.close()])
    const usage = async () => {
      const { rows } = await pool.query(
        `select sum(idx_scan)::int as scans, sum(idx_tup_read)::int as entries
        from pg_stat_user_indexes where schemaname = $1 and relname = 'runs'`,
        [schema],
      )
      return rows[0]
    }
    await expect.poll(async () => (await usage()).scans).toBeGreaterThan(2 * runs)
    expect((await usage()).entries).toBeLessThan(30 * runs)
  })
})

describe.skipIf(isAbsent)('searches on tables', { tags: 'long' }, () =>
  testRunSearch(() => open(`${server.url}?schema=store${++stores}`, { timeout: '1m' })),
)
