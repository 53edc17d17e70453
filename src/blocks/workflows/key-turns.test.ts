import { expect, test } from 'vitest'
import { effort, seedsUpTo } from '../../../test/levels/level.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'
import type { WorkflowOptions } from './engine/workflow-options.ts'
import { firstIdOf, shareKeyOf } from './engine/key-shares.ts'
import { fromFlatRun } from './model/flat-run.ts'

/** Each run works for a second, and then waits for `go`. */
function work(app: App, begun: Set<string>, options: WorkflowOptions) {
  return new TransactionService(app).open(
    'turn',
    async (workflow) => {
      begun.add(workflow.id)
      await workflow.step('work', () => sleep(app.world, 1_000))
      await workflow.waitFor('go')
    },
    options,
  )
}

test("one key's backlog does not hold back another key", () =>
  simulate(async (app) => {
    const begun = new Set<string>()
    const turn = work(app, begun, { concurrency: 2, perKey: {} })
    await Promise.all(Array.from({ length: 50 }, (_, i) => turn.start(null, { id: `a${i}`, key: 'a' })))
    await turn.start(null, { id: 'b', key: 'b' })
    await sleep(app.world, 40_000)
    expect(begun.size).toBe(51)
    expect([...begun].indexOf('b')).toBeLessThan(5)
  }))

test.each(effort([1, 2], [1, 2, 3]))(
  'exactly %i runs of each key are in progress, in order, through a crash and a deploy',
  (concurrency) =>
    simulate(async (app, bed) => {
      const begun = new Set<string>()
      const options = { concurrency: 2, perKey: { concurrency } }
      const first = bed.spawn('first', async (own) => void work(own, begun, options))
      const turn = new TransactionService(app).open('turn')
      const idsUpTo = (count: number) =>
        ['a', 'b'].flatMap((key) => Array.from({ length: count }, (_, i) => key + i))
      for (const id of idsUpTo(6)) await turn.start(null, { id, key: id.charAt(0) })
      let ended = 0
      const expectBegun = async () => {
        await sleep(app.world, 20_000)
        expect([...begun].sort()).toEqual(idsUpTo(concurrency + ended))
      }
      await expectBegun()
      const second = work(app, begun, options)
      first.crash()
      await expectBegun()
      for (const end of [(id: string) => turn.signal(id, 'go'), (id: string) => turn.terminate(id)]) {
        for (const key of 'ab') await end(key + ended)
        ended += 1
        await expectBegun()
      }
      work(app, begun, options)
      await second.close()
      await turn.resume('a1')
      await expectBegun()
      expect(await turn.status('a1')).toMatchObject({ key: 'a', isQueued: true })
    }, concurrency),
)

test('a queued run can be signalled, cancelled and timed out, and outlives the removal of the limits', () =>
  simulate(async (app) => {
    const turn = work(app, new Set(), { perKey: { rate: { max: 1, per: '1h' } } })
    for (const id of ['first', 'signalled', 'cancelled']) await turn.start(null, { id, key: 'a' })
    await turn.signal('signalled', 'go')
    await turn.cancel('cancelled')
    await expect(turn.run(null, { key: 'a', timeout: '10s' })).rejects.toThrow('its time was up')
    expect(await turn.status('cancelled')).toMatchObject({ state: 'aborted', steps: [] })
    expect(await turn.status('signalled')).toMatchObject({ isQueued: true })
    await turn.close()
    work(app, new Set(), {})
    await sleep(app.world, 30_000)
    expect(await turn.status('signalled')).toMatchObject({ state: 'completed' })
  }))

test("a test's clock moves the limits of children's keys", () =>
  testWorkflow(async ({ althing: { workflows }, now }) => {
    const startMs = now()
    const child = workflows.open(
      'child',
      async (workflow) => {
        const hour = await workflow.step('begin', () => Math.round((now() - startMs) / 3_600_000))
        await workflow.sleep('work', '1h')
        return hour
      },
      { perKey: { concurrency: 1, rate: { max: 2, per: '1d' } } },
    )
    const parent = workflows.open('parent', (workflow) =>
      Promise.all(['a', 'a', 'a', 'b'].map((key) => workflow.child('child', child, null, { key }))),
    )
    expect(await parent.run(null)).toEqual([0, 1, 24, 0])
  }))

test.each(['in children', 'after a sleep'])(
  "one key's backlog does not hold back another %s",
  { tags: 'long' },
  (where) =>
    simulate(async (app) => {
      const [service, done] = [new TransactionService(app), [] as string[]]
      const dueMs = app.world.clock.wallMs() + 30_000
      const step = (workflow: WorkflowContext, key: string) =>
        workflow.step('work', () => sleep(app.world, 1_000).then(() => done.push(key)))
      const child = service.open('child', step, { concurrency: 2 })
      const turn = service.open(
        'turn',
        async (workflow, { key, forMs }: { key: string; forMs: number }) => {
          if (where === 'in children') return await workflow.child('child', child, key)
          await workflow.sleep('wait', forMs)
          return await step(workflow, key)
        },
        { concurrency: 2, perKey: {} },
      )
      const run = (key: string, atMs: number) =>
        turn.run({ key, forMs: atMs - app.world.clock.wallMs() }, { key })
      const backlog = Promise.all(Array.from({ length: 40 }, () => run('a', dueMs)))
      await sleep(app.world, 4_000)
      await Promise.all([backlog, run('b', dueMs + 4_000)])
      expect(done).toHaveLength(41)
      expect(done.indexOf('b')).toBeLessThan(15)
    }),
)

test("a child's key and a yielded job as 0.5.0 stored them keep their meaning", () => {
  expect(
    shareKeyOf(fromFlatRun(JSON.parse('{"parent":{"path":"turn/1","mail":"child-1","key":"ada"}}'))),
  ).toBe('ada')
  expect(firstIdOf(JSON.parse('{"id":"yielded-7"}'))).toBe('7')
})

test.each([true, false])(
  'with reportParked %s, an owner hears once of the run that blocks its key',
  (reportParked) =>
    simulate(async (app) => {
      const heard: string[] = []
      const turn = new TransactionService(app).open(
        'turn',
        async (workflow) => {
          await workflow.sleep('wait', '1s')
          if (workflow.id === '1') throw new TypeError('a bug')
        },
        { perKey: { concurrency: 1 }, reportParked },
      )
      turn.onEnd('owner', ({ id, state }) => heard.push(`${id} ${state}`))
      for (const id of '12') await turn.start(null, { id, key: 'a', onEnd: 'owner' })
      await sleep(app.world, 60_000)
      expect(heard.splice(0)).toEqual(reportParked ? ['1 parked'] : [])
      await turn.terminate('1')
      await sleep(app.world, 10_000)
      expect(heard).toEqual(['1 terminated', '2 completed'])
    }),
)

test.each([
  [[], 'waits'],
  [['waiting'], 'waits,bug'],
  [['parked'], 'waits'],
  [['waiting', 'parked'], 'waits,bug,retries'],
] as const)('with exclude %j, the runs that begin are %s', (exclude, expected) =>
  simulate(async (app) => {
    const begun = new Set<string>()
    const turn = new TransactionService(app).open(
      'turn',
      async (workflow) => {
        await workflow.step('begin', () => void begun.add(workflow.id))
        if (workflow.id === 'bug') throw new TypeError('a bug')
        if (workflow.id === 'waits') await workflow.waitFor('go')
        await workflow.step('call', () => Promise.reject(new Error('503')), {
          backoff: { first: '1h', max: '1h' },
        })
      },
      { perKey: { concurrency: 1, exclude } },
    )
    for (const id of ['waits', 'bug', 'retries', 'last']) await turn.start(null, { id, key: 'a' })
    await sleep(app.world, 10_000)
    expect([...begun].join()).toBe(expected)
  }),
)

test('a run that comes back waits for its turn, ahead of new runs, and an idle one takes none', () =>
  simulate(async (app) => {
    const seen: string[] = []
    let tasks = 0
    const turn = new TransactionService(app).open(
      'turn',
      async (workflow, workMs: number) => {
        tasks += 1
        await workflow.step('work', () => sleep(app.world, workMs).then(() => seen.push(workflow.id)))
        await workflow.waitFor('go')
        await workflow.step('rest', () => void seen.push(`${workflow.id} again`))
        await workflow.waitFor('never')
      },
      { perKey: { concurrency: 1, exclude: ['waiting'] } },
    )
    const start = (id: string, workMs = 0, timeout?: '15s') => turn.start(workMs, { id, key: 'a', timeout })
    await start('back')
    await start('cancelled')
    await start('timed', 0, '15s')
    await start('long', 20_000)
    await start('new')
    await sleep(app.world, 5_000)
    for (const id of ['back', 'cancelled', 'timed']) await turn.signal(id, 'go')
    await sleep(app.world, 2_000)
    expect(await turn.status('back')).toMatchObject({ isQueued: true })
    await turn.cancel('cancelled')
    await sleep(app.world, 10_000)
    for (const id of ['cancelled', 'timed']) expect(await turn.status(id)).toMatchObject({ state: 'aborted' })
    await sleep(app.world, 8_000)
    expect(seen.slice(3)).toEqual(['long', 'back again', 'new'])
    await sleep(app.world, 40_000)
    const before = tasks
    await sleep(app.world, 150_000)
    expect(tasks).toBe(before)
  }))

test.each(seedsUpTo(2, 4))(
  'runs that wait and park never exceed their limit, and all end (seed %i)',
  (seed) =>
    simulate(async (app, bed) => {
      const [concurrency, { random }] = [1 + (seed % 2), app.world]
      const [working, failed] = [new Map<string, number>(), new Set<string>()]
      let [most, generation] = [0, 0]
      const define = async (own: App) => {
        const work = async (id: string) => {
          working.set(id, generation)
          most = Math.max(most, [...working.values()].filter((each) => each === generation).length)
          await sleep(own.world, 300)
          working.delete(id)
        }
        const body = async (workflow: WorkflowContext, plan: number[]) => {
          for (const choice of plan) {
            await workflow.step('work', () => work(workflow.id))
            if (choice === 0) await workflow.sleep('sleep', 400)
            else if (choice === 1) await workflow.waitFor('go')
            else if (choice === 2) await workflow.waitFor('never', { timeout: 700 }).catch(() => {})
            else if (failed.size < failed.add(workflow.id).size) throw new TypeError('a bug')
          }
        }
        new TransactionService(own).open('turn', body, {
          perKey: { concurrency, exclude: ['waiting', 'parked'] },
        })
      }
      const first = bed.spawn('first', define)
      const turn = new TransactionService(app).open('turn')
      const ids = ['1', '2', '3', '4', '5']
      for (const id of ids)
        await turn.start(
          [0, 0, 0].map(() => random.integer(0, 3)),
          { id, key: 'a' },
        )
      for (let round = 0; round < 3; round++) {
        await sleep(app.world, random.integer(200, 2_000))
        for (const id of ids) await turn.signal(id, 'go')
        if (round !== 1) continue
        first.crash()
        generation += 1
        bed.spawn('second', define)
        bed.spawn('third', define)
      }
      await Promise.all(ids.map((id) => turn.result(id)))
      expect(most).toBe(concurrency)
    }, seed),
)

test("a test's clock leaves out waiting runs too, so a child may have its parent's key", () =>
  testWorkflow(async ({ althing: { workflows } }) => {
    const handle = workflows.open<number, number>('depth')
    const body = async (workflow: WorkflowContext, depth: number) =>
      depth === 0 ? 0 : 1 + (await workflow.child('deeper', handle, depth - 1, { key: 'a' }))
    for (const perKey of [{ exclude: ['waiting'] }, { concurrency: 1, exclude: ['asleep'] }])
      expect(() => workflows.open('depth', body, { perKey } as object)).toThrow('perKey.exclude')
    workflows.open('depth', body, { perKey: { concurrency: 1, exclude: ['children'] } })
    expect(await handle.run(2, { key: 'a' })).toBe(2)
  }))

test.each([
  [['waiting'], ['first', 'second']],
  [
    ['waiting', 'children'],
    ['second', 'first'],
  ],
] as const)('excluding %j, a run with a child and the next one answer in the order %j', (exclude, order) =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    const answers: string[] = []
    const expert = service.open('expert', (workflow) => workflow.step('think', () => sleep(app.world, 5_000)))
    const body = async (workflow: WorkflowContext) => {
      if (workflow.id === 'first') await workflow.child('ask', expert, null)
      await workflow.step('answer', () => answers.push(workflow.id))
      await workflow.waitFor('approval')
    }
    const turn = service.open('turn', body, { perKey: { concurrency: 1, exclude } })
    for (const id of ['first', 'second']) await turn.start(null, { id, key: 'ada' })
    await sleep(app.world, 20_000)
    expect(answers).toEqual(order)
  }),
)

test("after a crash, a higher priority does not take the turn of its key's begun run", () =>
  simulate(async (app, bed) => {
    const events: string[] = []
    const define = async (own: App) => {
      const work = (id: string) => (events.push(id), sleep(own.world, 2_000).then(() => events.push('end')))
      const body = (workflow: WorkflowContext) => workflow.step('work', () => work(workflow.id))
      new TransactionService(own).open('turn', body, { perKey: { concurrency: 1 } })
    }
    const [first, turns] = [bed.spawn('first', define), new TransactionService(app).open('turn')]
    for (const [priority, id] of ['begun', 'urgent'].entries())
      await turns.start(null, { id, key: 'a', priority }).then(() => sleep(app.world, 500))
    first.crash()
    bed.spawn('second', define)
    await turns.result('urgent')
    expect(events).toEqual(['begun', 'begun', 'end', 'urgent', 'end'])
  }))
