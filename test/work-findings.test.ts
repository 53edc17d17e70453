import { expect, test } from 'vitest'
import { resolveDeadLetters } from '../src/blocks/actors/dead-letters.ts'
import { Althing } from '../src/blocks/althing.ts'
import { FailureReports } from '../src/core/block/failure-reports.ts'
import { commandLine, reportStuck } from '../src/core/block/stuck-work.ts'
import { eventually, overriding, simulate, sleep } from '../src/core/block/test-bed.test-support.ts'
import { reportFailure } from '../src/core/contracts/background-failure.ts'
import { refusal } from '../src/core/contracts/errors.ts'
import type { World } from '../src/core/contracts/world.ts'
import { LeaseKeeper } from '../src/core/leases/lease-keeper.ts'
import { processFindings, workFindings } from '../src/programs/diagnosis/work-findings.ts'
import { loadBlockMetrics } from '../src/programs/load-plugins.ts'

const outage = refusal('unavailable', 'no route')

async function fail(world: World, seconds: number, error: unknown = outage): Promise<void> {
  for (let n = 0; n < seconds; n++, await sleep(world, 1_000)) reportFailure(world, 'a loop failed', error)
}

test('a lasting failure is shown until it ends, and a short one costs no write', () =>
  simulate(async ({ store, world }) => {
    const reports = new FailureReports({
      store,
      world,
      keeper: new LeaseKeeper(store, world),
      program: 'web',
    })
    const revision = async () => (await store.range({ key: 'a' })).revision
    const before = await revision()
    for (let n = 0; n < 3; n++, await sleep(world, 100_000)) await fail(world, 8)
    expect(await revision()).toBe(before)
    await fail(world, 15)
    expect(await processFindings(store)).toMatchObject([
      { severity: 'warning', message: 'a loop failed: no route', advice: 'read the log of web' },
    ])
    await fail(world, 7, new Error('private data'))
    expect(await processFindings(store)).toMatchObject([{ message: 'a loop failed' }])
    await sleep(world, 30_000)
    expect(await processFindings(store)).toEqual([])
    reports.close()
  }))

test('reported work is shown once for all processes, until the last withdraws it', () =>
  simulate(async ({ store, world }) => {
    const command = commandLine('queues cancel', 'q', '$(id)')
    const work = { subject: 'q', message: 'it hangs', advice: 'cancel it', command }
    const [first, second] = [new AbortController(), new AbortController()]
    reportStuck({ store, world, program: 'a' }, { ...work, forMs: 60_000 }, first.signal)
    reportStuck({ store, world, program: 'b' }, work, second.signal)
    await sleep(world, 600_000)
    expect(await processFindings(store)).toMatchObject([
      {
        check: 'stuck-work',
        message: 'it hangs; reported by a and 1 more',
        command: 'althing queues cancel q NAME',
      },
    ])
    first.abort()
    await sleep(world, 1_000)
    expect(await processFindings(store)).toMatchObject([{ message: 'it hangs; reported by b' }])
    second.abort()
    await sleep(world, 1_000)
    expect(await processFindings(store)).toEqual([])
  }))

test("the store's own outage is not reported once it is over", () =>
  simulate(async ({ store: real, world }) => {
    let isDown = true
    const store = overriding(real, { range: (key) => (isDown ? Promise.reject(outage) : real.range(key)) })
    const reports = new FailureReports({
      store,
      world,
      keeper: new LeaseKeeper(store, world),
      program: 'web',
    })
    await fail(world, 59)
    isDown = false
    await fail(world, 4)
    expect(await processFindings(store)).toEqual([])
    reports.close()
  }))

test('stuck work is shown until it is resolved, and dead letters are replayed in bulk', async () => {
  await loadBlockMetrics()
  await simulate(async (app) => {
    const { store, world } = app
    const { actors, queues, topics, workflows } = new Althing(store, world)
    const found = async () => (await workFindings(app)).map(({ message }) => message).sort()
    let isBroken = true
    const seen: number[] = []
    const handle = (n: number): void => {
      if (isBroken) throw new Error(n % 2 === 0 ? 'even' : 'odd')
      seen.push(n)
    }
    const chats = actors.open('chats', {
      state: { n: 0 },
      partitions: 2,
      attempts: 1,
      methods: { say: (_, n: number) => handle(n) },
    })
    await chats.host()
    await topics.open('t').publish(1)
    await topics.open('t').resetOffsets('g', { to: 'start' })
    expect(await found()).toEqual([])
    for (let n = 0; n < 6; n++) await chats.tell('a', 'say', n)
    const queue = queues.open('q', { attempts: 1 })
    queue.process(() => handle(0))
    await queue.add(1)
    const saga = workflows.open('s', async (run) => {
      await run.step('first', () => 1)
      throw new TypeError('x is not a function')
    })
    await saga.start(1)
    await sleep(world, 310_000)
    const others = ["'s' has 1 parked workflow", "the queue 'q' has 1 dead job"]
    const behind = "the group 'g' of the topic 't' is 1 message behind, with 0 members"
    expect(await found()).toEqual([...others, behind, "the actor type 'chats' has 6 dead letters"].sort())

    const resolve = async (action: 'replay' | 'drop', more = {}) => {
      const selection = { name: 'chats', contains: undefined, limit: 100, dryRun: false, ...more }
      const { ids, isAll } = await resolveDeadLetters(app, selection, action, {})
      return [ids.length, isAll]
    }
    expect(await resolve('replay')).toEqual([6, true])
    await sleep(world, 5_000)
    isBroken = false
    expect(await resolve('drop', { dryRun: true, limit: 4 })).toEqual([4, false])
    expect(await resolve('drop', { contains: 'odd' })).toEqual([3, true])
    expect(await resolve('replay')).toEqual([3, true])
    await topics.open('t').resetOffsets('g', { to: 'end' })
    await eventually(world, () => expect(seen).toEqual([0, 2, 4]))
    expect(await found()).toEqual(others)
  })
})

test('work that cannot be read gives one warning, and an idle store none', () =>
  loadBlockMetrics().then(() =>
    simulate(async ({ store, world }) => {
      expect(await workFindings({ store, world })).toEqual([])
      const denied = overriding(store, {
        range: () => Promise.reject(refusal('permission-denied', 'no role')),
      })
      expect(await workFindings({ store: denied, world })).toMatchObject([
        {
          severity: 'warning',
          isAdvisory: true,
          message: expect.stringMatching(/^could not check.*no role/),
        },
      ])
    }),
  ))
