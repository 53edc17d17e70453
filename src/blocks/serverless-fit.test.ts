// The end of a call of `work()` is not the work's fault. A call of 10 s works for 9 s, and starts nothing after 8 s.
import { describe, expect, test } from 'vitest'
import { type WithWorkWait, workWait } from '../core/admission/work-wait.ts'
import { stepLife, type WithStepLife } from '../core/block/step-origin.ts'
import { type App, simulate } from '../core/block/test-bed.test-support.ts'
import { pause, untilFired } from '../core/contracts/waiting.ts'
import { type Althing, clientOn } from './althing.ts'

const call = { timeout: '10s' } as const

class Scene {
  readonly wakes: number[] = []
  readonly logged: string[] = []
  /** The paid calls that have begun, and those that were cut off. */
  readonly paid = { begun: 0, cut: 0 }
  althing!: Althing

  readonly pay = async (ms: number, signal: AbortSignal): Promise<void> => {
    this.paid.begun += 1
    await pause(this.althing.world, ms, signal)
    if (signal.aborted) this.paid.cut += 1
    signal.throwIfAborted()
  }

  /** Calls `work()` until nothing is due, and returns how often. */
  async drive(maxCalls = 30): Promise<number> {
    let calls = 1
    while ((await this.althing.work(call)).nextDueMs !== undefined && calls < maxCalls) calls++
    return calls
  }
}

const inScene = (body: (scene: Scene, althing: Althing) => Promise<void>, hasHook = true) =>
  simulate(({ store, world }) => {
    const scene = new Scene()
    const log = (level: string, message: string): void =>
      void (level === 'debug' || scene.logged.push(message))
    const serverless = hasHook ? { wake: (atMs: number) => scene.wakes.push(atMs) } : {}
    scene.althing = clientOn({ store, world: { ...world, logger: { log } } }, 'althing', {
      serverless,
    }).althing
    return body(scene, scene.althing)
  })

describe('work that cannot fit is not begun', () => {
  test.each([
    ['its timeout', { timeout: '6s' }, (i: number) => 'abcde'.charAt(i)],
    ['its earlier durations', {}, () => 'ask'],
    ['its earlier durations, if its timeout is longer than a call', { timeout: '1h' }, (i) => `page ${i}`],
  ] as const satisfies [string, object, (i: number) => string][])('a step, by %s', (_, limits, nameOf) =>
    inScene(async (scene, althing) => {
      const reports = althing.workflows.open('report', async (workflow) => {
        for (let i = 0; i < 5; i++)
          await workflow.step(nameOf(i), ({ signal }) => scene.pay(5_000, signal), { ...limits, attempts: 1 })
      })
      await reports.start(undefined, { id: 'a' })
      expect([await scene.drive(), scene.paid, scene.logged]).toEqual([5, { begun: 5, cut: 0 }, []])
      expect((await reports.status('a')).runState).toBe('completed')
    }),
  )

  test.each([{ timeout: '6s' }, {}] as const)('a job with the options %o, which keeps its place', (limits) =>
    inScene(async (scene, althing) => {
      const done: number[] = []
      const reports = althing.queues.open<number>('reports', { attempts: 1 })
      reports.process(({ data, signal }) => scene.pay(5_000, signal).then(() => done.push(data)), {
        ...limits,
        concurrency: 1,
      })
      for (const n of [1, 2, 3]) await reports.add(n)
      await scene.drive()
      expect([done, scene.paid, scene.logged]).toEqual([[1, 2, 3], { begun: 3, cut: 0 }, []])
    }),
  )

  test('a cron run, even one that may run at most once', () =>
    inScene(async (scene, althing) => {
      const run = ({ signal }: { signal: AbortSignal }) => scene.pay(5_000, signal)
      const once = { schedule: '0 0 1 7 *', delivery: 'at-most-once' } as const
      await althing.cron.schedule({ name: 'report', ...once, timeout: '6s', run })
      const busy = althing.queues.open('busy')
      busy.process(() => pause(althing.world, 5_000).then(() => althing.cron.runNow('report')))
      await busy.add(null)
      const { nextDueMs } = await althing.work(call)
      expect([scene.paid.begun, nextDueMs]).toEqual([0, Math.ceil(althing.world.clock.wallMs())])
      await althing.work(call)
      expect(await althing.cron.history('report')).toMatchObject([{ outcome: 'succeeded', attempt: 1 }])
    }))

  test('other queues go on meanwhile, and a fresh call in the same process takes the step at once', () =>
    inScene(async (scene, althing) => {
      const { world } = althing
      const reports = althing.workflows.open('report', async (workflow) => {
        await workflow.step('read', () => pause(world, 4_000))
        await workflow.step('ask', ({ signal }) => scene.pay(5_500, signal), { timeout: '6s' })
      })
      let mailed = 0
      const mail = althing.queues.open('mail')
      mail.process(() => pause(world, 100).then(() => mailed++), { concurrency: 1, timeout: '1s' })
      for (let n = 0; n < 70; n++) await mail.add(null)
      await reports.start(undefined, { id: 'a' })
      scene.wakes.length = 0
      const first = althing.work(call)
      await pause(world, 6_000)
      expect([scene.paid.begun, scene.wakes.length, mailed > 45]).toEqual([0, 1, true])
      await Promise.all([first, althing.work(call)])
      expect([scene.paid, (await reports.status('a')).runState]).toEqual([{ begun: 1, cut: 0 }, 'completed'])
    }))

  test('a step that was put off is not compensated', () =>
    inScene(async (scene, althing) => {
      const undone: string[] = []
      const orders = althing.workflows.open('order', async (workflow) => {
        for (const name of ['reserve', 'charge'])
          await workflow.step(name, ({ signal }) => scene.pay(5_000, signal), {
            timeout: '6s',
            compensate: () => undone.push(name),
          })
      })
      await orders.start(undefined, { id: 'a' })
      await althing.work(call)
      await orders.cancel('a')
      await scene.drive()
      expect([scene.paid.begun, undone]).toEqual([1, ['reserve']])
    }))

  test('a step whose timeout is nearly a whole call still begins after a slow replay', () =>
    inScene(async (scene, althing) => {
      const reports = althing.workflows.open('report', async (workflow) => {
        await pause(althing.world, 4_000)
        await workflow.step('ask', ({ signal }) => scene.pay(100, signal), { timeout: '8900ms' })
      })
      await reports.start(undefined, { id: 'a' })
      expect([await scene.drive(), scene.paid.begun]).toEqual([1, 1])
    }))
})

describe('work of unknown length', () => {
  test.each([true, false])('a step or job is not begun in the later half of a call (hook: %s)', (hasHook) =>
    inScene(async (scene, althing) => {
      const tickets = althing.queues.open('ticket')
      tickets.process(({ signal }) => scene.pay(2_800, signal))
      const turns = althing.workflows.open('turn', async (workflow) => {
        await workflow.step('think', () => pause(althing.world, 7_400).then(() => void tickets.add(null)))
        await workflow.step('ticket', ({ signal }) => scene.pay(2_800, signal))
      })
      await turns.start(undefined, { id: 'a' })
      expect([await scene.drive(), scene.paid]).toEqual([2, { begun: 2, cut: 0 }])
    }, hasHook),
  )

  test.each(['sleep', 'signal'])('nor is a first step, after a %s in a busy call', (wait) =>
    inScene(async (scene, althing) => {
      const turns = althing.workflows.open('turn', async (workflow) => {
        await (wait === 'sleep' ? workflow.sleep('rest', '7s') : workflow.waitFor('go'))
        await workflow.step('ticket', ({ signal }) => scene.pay(2_800, signal))
      })
      const busy = althing.queues.open('busy')
      busy.process(async () => {
        await pause(althing.world, 7_000)
        if (wait === 'signal') await turns.signal('a', 'go')
        await pause(althing.world, 1_000)
      })
      await turns.start(undefined, { id: 'a' })
      await busy.add(null)
      await scene.drive()
      expect(scene.paid).toEqual({ begun: 1, cut: 0 })
    }),
  )

  test('with a hook, quick attempts say nothing about the next one', () =>
    inScene(async (scene, althing) => {
      const tickets = althing.queues.open<number>('ticket')
      tickets.process(({ data, signal }) => scene.pay(data, signal), { concurrency: 1 })
      for (const ms of [...Array.from({ length: 35 }, () => 200), 2_800]) await tickets.add(ms)
      await scene.drive()
      expect(scene.paid).toEqual({ begun: 36, cut: 0 })
    }))

  test('without a hook, work that has proved quick uses the later half too', () =>
    inScene(async (scene, althing) => {
      const mail = althing.queues.open('mail')
      mail.process(({ signal }) => scene.pay(200, signal), { concurrency: 1 })
      for (let n = 0; n < 35; n++) await mail.add(null)
      expect([await scene.drive(), scene.paid]).toEqual([1, { begun: 35, cut: 0 }])
    }, false))
})

describe('work that was cut off', () => {
  test('waits for a whole call, however many older calls come across it', () =>
    simulate(async ({ store, world }) => {
      const scene = new Scene()
      const { althing } = clientOn({ store, world }, 'althing', { serverless: {} })
      scene.althing = althing
      const reports = althing.queues.open('report')
      const startWorker = () => reports.process(({ signal }) => scene.pay(8_000, signal))
      const busy = althing.queues.open('busy')
      busy.process(() => pause(world, 5_000))
      await reports.add(null)
      for (let calls = 0; calls < 4; calls++) {
        await busy.add(null)
        const [worker] = await Promise.all([pause(world, 2_000).then(startWorker), althing.work(call)])
        await worker.close()
      }
      expect(scene.paid).toEqual({ begun: 1, cut: 1 })
      startWorker()
      await scene.drive()
      expect([scene.paid, await reports.deadLetters()]).toMatchObject([{ begun: 2, cut: 1 }, { length: 0 }])
    }))

  test('gets its call although other runs keep the workers busy', () =>
    inScene(async (scene, althing) => {
      const reports = althing.workflows.open<number>(
        'report',
        async (workflow, ms) => {
          await workflow.step('read', () => pause(althing.world, 1_000))
          await workflow.step(ms > 1_000 ? 'long' : 'short', ({ signal }) => scene.pay(ms, signal))
        },
        { concurrency: 2 },
      )
      await reports.start(8_500, { id: 'a' })
      for (let calls = 0; calls < 4; calls++) {
        for (let n = 0; n < 7; n++) await reports.start(500)
        await althing.work(call)
      }
      expect([scene.paid.cut, (await reports.status('a')).runState]).toEqual([1, 'completed'])
    }))

  test('parallel steps begin again together, after a slow replay', () =>
    inScene(async (scene, althing) => {
      const reports = althing.workflows.open('report', async (workflow) => {
        await pause(althing.world, 1_000)
        await workflow.step('read', () => pause(althing.world, 2_000))
        await Promise.all(
          ['a', 'b'].map((name) => workflow.step(name, ({ signal }) => scene.pay(6_500, signal))),
        )
      })
      await reports.start(undefined, { id: 'a' })
      expect([await scene.drive(), scene.paid]).toEqual([2, { begun: 4, cut: 2 }])
    }))
})

describe('work that stores progress goes on', () => {
  /** Sixty items of a second each, from this one on. */
  async function items(scene: Scene, from: number, signal: AbortSignal, store: (done: number) => unknown) {
    for (let done = from; done < 60;) {
      await scene.pay(1_000, signal)
      await store(++done)
    }
  }

  test('a step that resumes from its heartbeat', () =>
    inScene(async (scene, althing) => {
      const imports = althing.workflows.open('import', (workflow) =>
        workflow.step('copy', ({ progress = 0, signal, heartbeat }) =>
          items(scene, progress as number, signal, heartbeat),
        ),
      )
      await imports.start(undefined, { id: 'a' })
      expect(await scene.drive()).toBeGreaterThan(6)
      expect([(await imports.status('a')).runState, scene.logged]).toEqual(['completed', []])
      expect(scene.paid.begun - scene.paid.cut).toBe(60)
    }))

  test.each(['update', 'progress'] as const)('a job that calls %s', (method) =>
    inScene(async (scene, althing) => {
      let cursor = 0
      const imports = althing.queues.open<number>('import', { attempts: 1 })
      imports.process((job) => items(scene, cursor, job.signal, (done) => job[method]((cursor = done))))
      await imports.add(0)
      expect(await scene.drive()).toBeGreaterThan(6)
      expect([cursor, await imports.deadLetters(), scene.logged]).toMatchObject([60, { length: 0 }, []])
    }),
  )

  test('a step whose process dies now and then, as long as it gets further', () =>
    simulate(async (app, bed) => {
      const define = ({ store, world }: App, onStop = (): void => {}) => {
        const { althing } = clientOn({ store, world }, 'althing', { serverless: {} })
        const imports = althing.workflows.open('import', (workflow) =>
          workflow.step('copy', async ({ progress = 0, signal, heartbeat }) => {
            for (let done = progress as number; done < 70 && !signal.aborted; heartbeat(++done))
              await pause(world, 1_000, signal)
            onStop()
            signal.throwIfAborted()
          }),
        )
        return { althing, imports }
      }
      const { imports } = define(app)
      await imports.start(undefined, { id: 'a' })
      let kills = 0
      for (; (await imports.status('a')).runState === 'running'; kills++) {
        // Each instance hands the step over once, and dies early in its next call.
        const stopped = Promise.withResolvers<void>()
        const instance = bed.spawn(`function-${kills}`, async (own) => {
          const { althing } = define(own, stopped.resolve)
          for (;;) await althing.work(call).then(() => pause(own.world, 100))
        })
        await stopped.promise.then(() => pause(app.world, 1_500))
        instance.crash()
        await pause(app.world, 15_000)
      }
      expect([kills > 6, (await imports.status('a')).runState]).toEqual([true, 'completed'])
    }))

  test('a job whose process dies in every call, as long as it updates its data', () =>
    simulate(async (app, bed) => {
      const define = ({ store, world }: App) => {
        const { althing } = clientOn({ store, world }, 'althing', { serverless: {} })
        return {
          althing,
          imports: althing.queues.open<number>('import', {
            attempts: 100,
            backoff: { first: 100, max: 100 },
          }),
        }
      }
      const { imports } = define(app)
      await imports.add(0)
      const begunAt: number[] = []
      for (let n = 0; n < 5; n++) {
        const instance = bed.spawn(`function-${n}`, async (own) => {
          const { althing, imports: jobs } = define(own)
          jobs.process(({ data, update }) => update(begunAt.push(data)).then(() => new Promise(() => {})))
          await althing.work(call)
        })
        await pause(app.world, 3_000)
        instance.crash()
        await pause(app.world, 15_000)
      }
      expect(begunAt).toEqual([0, 1, 2, 3, 4])
    }))

  test('but not a step or job that reports progress, and starts over each time', () =>
    inScene(async (scene, althing) => {
      const starts = { step: 0, job: 0 }
      const films = althing.workflows.open('film', (workflow) =>
        workflow.step(
          'render',
          ({ signal, heartbeat }) => (starts.step++, items(scene, 0, signal, heartbeat)),
        ),
      )
      const clips = althing.queues.open('clip')
      clips.process(({ signal, progress }) => (starts.job++, items(scene, 0, signal, progress)))
      await films.start(undefined, { id: 'a' })
      await clips.add(null)
      await scene.drive()
      expect([starts, (await films.status('a')).runState]).toEqual([{ step: 4, job: 4 }, 'parked'])
      expect(JSON.stringify(await clips.deadLetters())).toContain('store its progress')
    }))
})

describe('work that waits goes on', () => {
  const waits: Record<string, (step: WithStepLife & WithWorkWait) => unknown> = {
    'a budget': (step) => step[workWait]?.()?.begin({ tokens: 1, refillMs: 0, isMidway: false }, () => {}),
    'a row lock': (step) => step[stepLife]?.().awaitLock(),
  }

  test.each(Object.keys(waits))('a step that waits ten calls for %s', (what) =>
    inScene(async (scene, althing) => {
      const chats = althing.workflows.open('chat', (workflow) =>
        workflow.step('ask', async (step) => {
          if (step.attempt > 10) return
          waits[what]?.(step as WithStepLife)
          await untilFired(step.signal)
          throw step.signal.reason
        }),
      )
      await chats.start(undefined, { id: 'a' })
      await scene.drive()
      expect([(await chats.status('a')).runState, scene.logged]).toEqual(['completed', []])
    }),
  )
})
