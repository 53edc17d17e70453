import { afterEach, describe, expect, test, vi } from 'vitest'
import { type App, simulate, type TestBed } from '../core/block/test-bed.test-support.ts'
import { forgetWarnings } from '../core/contracts/known-options.ts'
import { pause, untilFired } from '../core/contracts/waiting.ts'
import { type WakeHook, warnOfServerlessHost } from '../core/serverless/serverless-options.ts'
import { clientOn, open } from './althing.ts'

const secret = 'a secret of some length'
const call = { timeout: '10s' } as const

function serverless(app: App, wake?: WakeHook) {
  const logged: string[] = []
  const log = (level: string, message: string): void => void (level === 'debug' || logged.push(message))
  const engine = { store: app.store, world: { ...app.world, logger: { log } } }
  const { althing, parts } = clientOn(engine, 'althing', { serverless: { wake } })
  return { althing, parts, logged, nowMs: () => app.world.clock.wallMs() }
}

const inFunction = <T>(
  body: (client: ReturnType<typeof serverless> & { wakes: number[] }, app: App, bed: TestBed) => Promise<T>,
) =>
  simulate((app, bed) => {
    const wakes: number[] = []
    return body({ ...serverless(app, (atMs) => wakes.push(atMs)), wakes }, app, bed)
  })

describe('work()', () => {
  test('runs a workflow only during calls, and reports when its sleep ends', () =>
    inFunction(async ({ althing, wakes, logged, nowMs }, { world, store }) => {
      const ran: string[] = []
      const orders = althing.workflows.open('order', async (workflow) => {
        await workflow.step('charge', () => ran.push('charge'))
        await workflow.sleep('cool off', '1m')
        await workflow.step('ship', () => ran.push('ship'))
      })
      await orders.start(undefined, { id: 'a' })
      expect(wakes).toHaveLength(1)
      await pause(world, 60_000)
      expect(ran).toEqual([])

      const startMs = nowMs()
      const { nextDueMs = 0 } = await althing.work(call)
      expect(nowMs() - startMs).toBeLessThan(1_000)
      expect(ran).toEqual(['charge'])
      expect(Math.abs(nextDueMs - startMs - 60_000)).toBeLessThan(1_000)
      expect(Math.abs((wakes[1] as number) - nextDueMs)).toBeLessThanOrEqual(500)
      expect(await store.leases()).toEqual([])

      await pause(world, nextDueMs - nowMs())
      expect(await althing.work(call)).toEqual({ nextDueMs: undefined })
      expect(ran).toEqual(['charge', 'ship'])
      expect([wakes.length, logged]).toEqual([2, []])
    }))

  test('runs jobs, their dependents, repeats and cron runs', () =>
    inFunction(async ({ althing, wakes, logged, nowMs }, { world, store }) => {
      const ran: string[] = []
      const mail = althing.queues.open<string>('mail')
      mail.process((job) => ran.push(job.data))
      await mail.add('second', { after: [await mail.add('first')] })
      await mail.repeat('digest', 'repeat', { every: '1m' })
      await althing.cron.schedule({ name: 'report', every: '1m', run: () => ran.push('cron') })
      const endMs = nowMs() + 120_000
      while (nowMs() < endMs) {
        const { nextDueMs = Infinity } = await althing.work(call)
        expect(await store.leases()).toEqual([])
        expect(wakes.some((atMs) => Math.abs(atMs - nextDueMs) <= 1_000)).toBe(true)
        await pause(world, nextDueMs - nowMs())
      }
      expect(ran.slice(0, 2)).toEqual(['first', 'second'])
      expect(ran.slice(2).sort()).toEqual(['cron', 'cron', 'repeat', 'repeat'])
      expect(logged).toEqual([])
    }))

  test('passes on the turns of a key, and does not wait for a run that sleeps', () =>
    inFunction(async ({ althing, logged, nowMs }, { world }) => {
      const ran: number[] = []
      const chats = althing.workflows.open<number>(
        'chat',
        async (workflow, n) => {
          await workflow.step('answer', () => ran.push(n))
          if (n === 2) await workflow.sleep('think', '1m')
        },
        { perKey: { concurrency: 1 } },
      )
      for (const n of [1, 2, 3, 4]) await chats.start(n, { key: 'ada' })
      const startMs = nowMs()
      await althing.work(call)
      expect([ran, nowMs() - startMs < 2_000]).toEqual([[1, 2], true])
      await pause(world, 60_000)
      await althing.work(call)
      expect([ran, logged]).toEqual([[1, 2, 3, 4], []])
    }))

  test('hands a job over at the deadline, without using an attempt', () =>
    inFunction(async ({ althing, wakes, logged, nowMs }, { store }) => {
      const attempts: number[] = []
      const slow = althing.queues.open('slow', { attempts: 1 })
      slow.process(async ({ attempt, signal }) => {
        if (attempts.push(attempt) > 2) return 'done'
        await untilFired(signal)
        throw signal.reason
      })
      const job = await slow.add(null)
      for (const told of [2, 3]) {
        const startMs = nowMs()
        const { nextDueMs } = await althing.work(call)
        expect(nowMs() - startMs).toBeLessThan(10_000)
        expect(nextDueMs).toBeLessThanOrEqual(Math.ceil(nowMs()))
        expect([wakes.length, await store.leases()]).toEqual([told, []])
      }
      await althing.work(call)
      expect([await job.result(), attempts, logged]).toEqual(['done', [1, 1, 1], []])
    }))

  test('a run that outlasts a call repeats no finished step, and uses up no attempt', () =>
    inFunction(async ({ althing, logged }, { world }) => {
      const finished: number[] = []
      const long = althing.workflows.open('long', async (workflow) => {
        for (let i = 0; i < 6; i++)
          await workflow.step(
            `part ${i}`,
            async ({ signal }) => {
              await pause(world, 3_500, signal)
              signal.throwIfAborted()
              finished.push(i)
            },
            { attempts: 1 },
          )
      })
      await long.start(undefined, { id: 'a' })
      let calls = 1
      while ((await althing.work(call)).nextDueMs !== undefined) calls++
      expect([finished, calls, logged]).toEqual([[0, 1, 2, 3, 4, 5], 3, []])
      expect((await long.status('a')).runState).toBe('completed')
    }))

  test('names a step and a job that never fit, and stops running them', () =>
    inFunction(async ({ althing, logged }) => {
      const starts = { step: 0, job: 0 }
      const never = (what: keyof typeof starts) => new Promise(() => starts[what]++)
      const films = althing.workflows.open('film', (workflow) => workflow.step('render', () => never('step')))
      const encodes = althing.queues.open('encode')
      encodes.process(() => never('job'))
      await films.start(undefined, { id: 'a' })
      await encodes.add(null, { id: 'clip' })
      for (let i = 0; i < 5; i++) await althing.work(call)
      expect(starts).toEqual({ step: 3, job: 3 })
      const status = await films.status('a')
      expect(status.runState).toBe('parked')
      expect(JSON.stringify(status)).toMatch(/step \\"render\\" does not finish within the 10000 ms/)
      expect(JSON.stringify(await encodes.deadLetters())).toMatch(/job 'clip' does not finish/)
      expect(logged).toHaveLength(2)
    }))

  test('a cron run that is cut off runs again, until it has outlasted three whole calls', () =>
    inFunction(async ({ althing }, { world }) => {
      const attempts: number[] = []
      const run = ({ attempt }: { attempt: number }) => new Promise(() => attempts.push(attempt))
      await althing.cron.schedule({ name: 'report', schedule: '0 0 1 7 *', run })
      const busy = althing.queues.open('busy')
      busy.process(async () => {
        await pause(world, 4_000)
        await althing.cron.runNow('report')
      })
      await busy.add(null)
      await althing.work(call)
      expect(attempts).toEqual([1])
      for (let calls = 0; calls < 4; calls++) await althing.work(call)
      expect(attempts).toEqual([1, 2, 3, 4])
      const outcomes = (await althing.cron.history('report')).map(({ outcome }) => outcome)
      expect(outcomes).toEqual(['timed-out', 'interrupted', 'interrupted', 'interrupted'])
    }))

  test('a cron run that may run at most once is not repeated after the end of a call', () =>
    inFunction(async ({ althing }, { world }) => {
      let runs = 0
      const run = () => new Promise(() => runs++)
      await althing.cron.schedule({ name: 'report', schedule: '0 0 1 7 *', delivery: 'at-most-once', run })
      const busy = althing.queues.open('busy')
      busy.process(() => pause(world, 4_000).then(() => althing.cron.runNow('report')))
      await busy.add(null)
      await althing.work(call)
      await althing.work(call)
      expect([runs, await althing.cron.history('report')]).toMatchObject([1, [{ outcome: 'interrupted' }]])
    }))

  test('calls in one process share the work until the latest deadline', () =>
    inFunction(async ({ althing, nowMs }, { world }) => {
      let starts = 0
      const slow = althing.queues.open('slow')
      slow.process(() => {
        starts++
        return pause(world, 12_000)
      })
      await slow.add(null)
      const startMs = nowMs()
      const first = althing.work(call).then(() => nowMs() - startMs)
      await pause(world, 6_000)
      expect(await althing.work(call)).toEqual({ nextDueMs: undefined })
      expect([starts, (await first) < 10_000]).toEqual([1, true])
    }))

  test('a deadline that has just passed only asks for another call', () =>
    inFunction(async ({ althing, wakes, nowMs }) => {
      expect(await althing.work({ deadline: new Date(nowMs() - 10) })).toEqual({ nextDueMs: nowMs() })
      expect(wakes).toEqual([Math.floor(nowMs())])
    }))

  test('a hook that throws does not fail the call that added the work', () =>
    simulate(async (app) => {
      const { althing, logged } = serverless(app, () => Promise.reject(new Error('no queue')))
      expect((await althing.queues.open('mail').add(null)).isNew).toBe(true)
      expect(logged).toEqual([expect.stringContaining('the wake hook threw')])
    }))
})

describe('workRoute()', () => {
  const requestWith = (authorization?: string) =>
    new Request('http://localhost/api/work', { headers: authorization ? { authorization } : {} })

  test('works only for a caller with the secret', async () => {
    await using althing = await open('memory:', { serverless: true })
    let ran = 0
    const mail = althing.queues.open('mail')
    mail.process(() => ran++)
    await mail.add(null)
    const route = althing.workRoute({ secret, timeout: '1m' })
    for (const header of [undefined, secret, `Bearer ${secret}x`])
      expect((await route(requestWith(header))).status).toBe(401)
    expect(ran).toBe(0)
    expect([(await route(requestWith(`Bearer ${secret}`))).status, ran]).toEqual([200, 1])

    await mail.add(null)
    const later: Promise<unknown>[] = []
    const quick = althing.workRoute({ secret, timeout: '1m', waitUntil: (work) => later.push(work) })
    expect([(await quick(requestWith(`Bearer ${secret}`))).status, ran]).toEqual([202, 1])
    await Promise.all(later)
    expect(ran).toBe(2)
  })
})

describe('refusals', () => {
  afterEach(() => {
    vi.unstubAllEnvs()
    vi.restoreAllMocks()
  })

  test('bad options name their field', async () => {
    await expect(open('memory:', { serverless: { wake: 1 as never } })).rejects.toThrow('serverless.wake')
    await using resident = await open('memory:')
    await expect(resident.work(call)).rejects.toThrow('needs the serverless option')
    await using althing = await open('memory:', { serverless: true })
    await expect(althing.work({})).rejects.toThrow('either { timeout } or { deadline }')
    await expect(althing.work({ deadline: 50_000 })).rejects.toThrow('within a day from now')
    expect(() => althing.workRoute({ secret: undefined, ...call })).toThrow('at least 16 characters')
  })

  test('work that needs a resident process says so', async () => {
    await using althing = await open('memory:', { serverless: true })
    const calls = [
      () => althing.actors.open('cart', { state: {}, methods: {} } as never).host(),
      () => althing.queues.open('mail').receive(),
      () => althing.topics.open('events').process('group', () => {}),
      () => althing.streams.run('job', () => {}),
    ]
    for (const each of calls)
      await expect((async () => await each())()).rejects.toThrow('needs a resident process')
  })

  test('the warning names the host and the option', () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    vi.stubEnv('VERCEL', '1')
    forgetWarnings()
    warnOfServerlessHost()
    expect(warn.mock.calls[0]?.[0]).toMatch(/Vercel.*serverless: true/)
  })
})
