import { expect, test } from 'vitest'
import { epochMs } from '../../testing/world/simulated-clock.ts'
import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import {
  blocked,
  cutOff,
  drifting,
  injectFault,
  killed,
  type ProcessFault,
  stopped,
} from '../../core/block/fault-game.test-support.ts'
import {
  type App,
  overriding,
  simulate,
  sleep,
  TestBed,
  testInSimulator,
} from '../../core/block/test-bed.test-support.ts'
import type { Store } from '../../core/contracts/store.ts'
import { CronService } from './cron.ts'
import type { CronDelivery, CronRun } from './cron-types.ts'

const workers = ['w1', 'w2', 'w3', 'w4']
const everyMs = 2_000
const hourMs = 3_600_000
/** So far do the clocks of those that were not stepped drift apart in the time of a test. */
const driftMs = 10_000

interface Call {
  readonly run: CronRun
  readonly by: string
  readonly trueMs: number
}

/** What is seen of all runs. */
class Watcher {
  readonly calls: Call[] = []
  readonly ended = new Set<string>()
  readonly #bed: TestBed

  constructor(bed: TestBed) {
    this.#bed = bed
  }

  begin(run: CronRun, by: string): void {
    this.calls.push({ run, by, trueMs: epochMs + this.#bed.simulation.nowMs })
  }

  held(): string[] {
    return this.calls
      .slice(-20)
      .flatMap(({ run, by }) => (run.isHeld ? [`${run.id}.${run.attempt} by ${by}`] : []))
  }
}

async function takePart(app: App, name: string, delivery: CronDelivery, watcher: Watcher): Promise<void> {
  const cron = new CronService({ ...app, instance: name })
  await cron.schedule({
    name: 'report',
    every: everyMs,
    ttl: '2s',
    missed: 'run-all',
    maxMissed: 500,
    startWithin: '5s',
    overlap: 'queue',
    maxRuns: 100,
    delivery,
    attempts: 100,
    maxHistory: 1_000,
    run: async (run) => {
      watcher.begin(run, name)
      await sleep(app.world, app.world.random.integer(10, 1_500))
      if (run.isHeld) watcher.ended.add(run.id)
    },
  })
}

/** One of four is wrong, and may be so for good. */
const hoursOff: ProcessFault = ({ bed, random }) =>
  bed.process('w4').clock.stepWall(random.integer(-3, 3) * hourMs)
const faults = [stopped, blocked, cutOff, drifting(2), hoursOff, killed]

async function runFaults(seed: number, delivery: CronDelivery): Promise<{ bed: TestBed; watcher: Watcher }> {
  const bed = new TestBed(seed)
  const watcher = new Watcher(bed)
  for (const name of workers)
    bed.spawn(name, async (app) => {
      try {
        await takePart(app, name, delivery, watcher)
      } catch (error) {
        if (!isAlthingError(error)) throw error
      }
    })
  const random = bed.simulation.random('faults')
  for (let atMs = 0; atMs < 140_000; atMs += 20) {
    await bed.simulation.runUntil(atMs)
    const held = watcher.held()
    expect(held.length, `seed ${seed} at ${atMs} ms: ${held.join()}`).toBeLessThanOrEqual(1)
    if (atMs > 8_000 && atMs % 1_500 === 0 && atMs < 90_000)
      injectFault(bed, random, { names: workers, faults })
  }
  return { bed, watcher }
}

/** What was scheduled from the first run to the last, whether it was run or not. */
function occurrences(calls: readonly Call[]): number[] {
  const times = calls.map(({ run }) => run.scheduledMs)
  const first = Math.min(...times)
  const last = Math.max(...times)
  return Array.from({ length: (last - first) / everyMs + 1 }, (_, index) => first + index * everyMs)
}

async function check(seed: number, delivery: CronDelivery): Promise<void> {
  const { watcher } = await runFaults(seed, delivery)
  const { calls } = watcher
  const where = `seed ${seed}, ${delivery}`
  const attempts = calls.map(({ run }) => `${run.id}.${run.attempt}`)
  expect(new Set(attempts).size, where).toBe(attempts.length)
  const tokens = calls.map(({ run }) => run.token)
  expect(tokens, where).toEqual(tokens.toSorted((a, b) => a - b))
  for (const { run, trueMs, by } of calls)
    expect(run.scheduledMs - trueMs, `${where}: ${run.id} by ${by} is early`).toBeLessThan(driftMs)
  expect(calls.length, where).toBeGreaterThan(50)
  if (delivery === 'at-most-once') {
    expect(calls.every(({ run }) => run.attempt === 1)).toBe(true)
    return
  }
  const last = Math.max(...calls.map(({ run }) => run.scheduledMs))
  const lost = occurrences(calls).filter((atMs) => {
    const id = new Date(atMs).toISOString().replace('.000Z', 'Z')
    return atMs < last && !watcher.ended.has(id)
  })
  expect(lost, `${where}: lost`).toEqual([])
}

const why = 'faults of all kinds at chosen moments'

testInSimulator(
  why,
  'under kills, stops, partitions, drift and clocks hours off no occurrence is run twice at one time, early, or (at least once) lost',
  async () => {
    await check(1, 'at-least-once')
  },
)

testInSimulator(why, 'at most once: under the same faults no occurrence is run twice at all', async () => {
  await check(2, 'at-most-once')
})

/** A daily schedule that is next due in so many seconds. */
function dueIn({ world }: App, seconds: number): string {
  const at = new Date(world.clock.wallMs() + seconds * 1_000)
  return `${at.getUTCSeconds()} ${at.getUTCMinutes()} ${at.getUTCHours()} * * *`
}

function withClockOff(app: App, offsetMs: number): CronService {
  const own = app.world.clock
  const clock = { monotonicMs: () => own.monotonicMs(), wallMs: () => own.wallMs() + offsetMs }
  return new CronService({ ...app, world: { ...app.world, clock } })
}

test.for(['resume', 'slow resume', 'remove', 'new'])('a new instance runs no past occurrence: %s', (step) =>
  simulate(async (app) => {
    let runs = 0
    const options = { name: 'a', schedule: dueIn(app, 5), run: () => void runs++ }
    await using first = new CronService(app)
    await first.schedule(options)
    await sleep(app.world, 14_000)
    await using second = withClockOff(app, step === 'slow resume' ? -12_000 : 0)
    if (step === 'remove') await second.remove('a')
    await second.schedule({ ...options, name: step === 'new' ? 'b' : 'a' })
    if (step.endsWith('resume')) await second.pause('a').then(() => second.resume('a'))
    await sleep(app.world, 40_000)
    expect(runs).toBe(1)
  }),
)

test.for([0, 3_000])('a new instance whose clock is %i ms ahead runs on time', (offsetMs) =>
  simulate(async (app) => {
    await using first = new CronService(app)
    await first.schedule({ name: 'a', every: '1h', run: () => {} })
    await sleep(app.world, 14_000)
    await using second = withClockOff(app, offsetMs)
    const lateMs: number[] = []
    const run = ({ scheduledMs }: CronRun) => void lateMs.push(app.world.clock.wallMs() - scheduledMs)
    await second.schedule({ name: 'b', schedule: dueIn(app, 5), run })
    await sleep(app.world, 30_000)
    expect(lateMs.map((ms) => Math.floor(ms / 500))).toEqual([0])
  }),
)

test('resume resets a schedule that a wrong clock moved far ahead', () =>
  simulate(async (app) => {
    let runs = 0
    const options = { name: 'a', every: everyMs, run: () => void runs++ }
    const wrong = withClockOff(app, hourMs)
    await wrong.schedule(options)
    await wrong.close()
    await using cron = new CronService(app)
    await cron.schedule(options)
    await cron.resume('a')
    await sleep(app.world, 10_000)
    expect(runs).toBeGreaterThan(3)
  }))

test('removing a schedule warns on the other instances only', () =>
  simulate(async (app) => {
    const logged: string[] = []
    const instance = (name: string) => {
      const log = (level: string, message: string) => void logged.push(`${level} ${name} ${message}`)
      return new CronService({ ...app, world: { ...app.world, logger: { log } } })
    }
    await using first = instance('first')
    await using second = instance('second')
    for (const cron of [first, second]) await cron.schedule({ name: 'a', every: '1h', run: () => {} })
    await sleep(app.world, 1_000)
    await first.remove('a')
    await sleep(app.world, 10_000)
    expect(logged.filter((line) => line.startsWith('warn'))).toEqual([
      expect.stringMatching(/^warn second a schedule was removed.*cron.schedule/),
    ])
  }))

test.each([
  ['at-most-once', 'crash', 1],
  ['at-most-once', 'close', 1],
  ['at-least-once', 'crash', 0],
  ['at-least-once', 'close', 0],
] as const)('%s: a run that a %s interrupts gives %d warnings of its loss', (delivery, end, warnings) =>
  simulate(async (app, bed) => {
    const logged: string[] = []
    const logger = { log: (_level: string, message: string) => void logged.push(message) }
    const options = { name: 'a', every: '365d', ttl: '2s', delivery } as const
    const doomed = bed.spawn('doomed', async (own) => {
      const cron = new CronService({ ...own, world: { ...own.world, logger } })
      await cron.schedule({ ...options, run: ({ signal }) => untilAborted(new Promise(() => {}), signal) })
      await cron.runNow('a')
      await sleep(own.world, 5_000)
      await cron.close()
    })
    await sleep(app.world, 3_000)
    await using heir = new CronService({ ...app, world: { ...app.world, logger } })
    await heir.schedule({ ...options, run: () => {} })
    if (end === 'crash') doomed.crash()
    await sleep(app.world, 30_000)
    expect((await heir.history('a')).at(-1)?.outcome).toBe('interrupted')
    expect(logged.filter((line) => line.includes('will not be repeated'))).toHaveLength(warnings)
  }),
)

/** The first claim of a run gets no answer, and the outage begins: after the claim has arrived, or before. */
function losingClaim({ store }: App, arrives: boolean, beginOutage: () => void): Store {
  let isFirst = true
  return overriding(store, {
    async txn(request, options) {
      const isClaim = request.then?.some((each) => each.op === 'put' && each.key.includes('/cron/runs/'))
      if (!isFirst || isClaim !== true) return await store.txn(request, options)
      isFirst = false
      if (arrives) await store.txn(request, options)
      beginOutage()
      throw new AlthingError('timeout', 'no answer', { outcome: 'unknown' })
    },
  })
}

test.for([
  { arrives: true, outageMs: 12_000, hasPeer: false },
  { arrives: true, outageMs: 90_000, hasPeer: false },
  { arrives: true, outageMs: 12_000, hasPeer: true },
  { arrives: true, outageMs: 90_000, hasPeer: true },
  { arrives: false, outageMs: 12_000, hasPeer: false },
  { arrives: false, outageMs: 90_000, hasPeer: true },
])('a run whose claim got no answer runs once: %o', ({ arrives, outageMs, hasPeer }) =>
  simulate(async (app, bed) => {
    const attempts: number[] = []
    const run = ({ attempt }: CronRun) => void attempts.push(attempt)
    const options = { name: 'invoices', schedule: dueIn(app, 10), delivery: 'at-most-once', run } as const
    const beginOutage = (): void => {
      app.world.timers.after(outageMs, bed.isolate('app'))
      if (hasPeer) bed.spawn('peer', async (own) => void (await new CronService(own).schedule(options)))
    }
    await using cron = new CronService({ ...app, store: losingClaim(app, arrives, beginOutage) })
    await cron.schedule(options)
    await sleep(app.world, outageMs + 60_000)
    expect(attempts).toEqual([1])
    expect(await cron.history('invoices')).toMatchObject([{ outcome: 'succeeded' }])
  }),
)

test('an instance stops while it waits to settle a claim', () =>
  simulate(async (app, bed) => {
    const cron = new CronService({ ...app, store: losingClaim(app, true, () => bed.isolate('app')) })
    let runs = 0
    await cron.schedule({ name: 'invoices', schedule: dueIn(app, 10), run: () => void runs++ })
    await sleep(app.world, 20_000)
    await cron.close()
    expect(runs).toBe(0)
  }))
