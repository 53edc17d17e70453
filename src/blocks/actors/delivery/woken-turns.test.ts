import { expect, test } from 'vitest'
import { isPresent } from '../../../core/block/key-operations.ts'
import { type Notice, workPortOf } from '../../../core/block/owned-work.ts'
import { type App, overriding, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import type { Operation, Store } from '../../../core/contracts/store.ts'
import { QueueService } from '../../queues/queue-service.ts'
import { TransactionService } from '../../transactions/transaction-service.ts'
import { ActorService } from '../actor-service.ts'
import { idsOf } from '../actors.test-support.ts'
import { TimerWindow } from './timer-window.ts'

/** Agents whose timer starts a turn. Their host is new, so they are asleep. `delay` holds up each start. */
async function sleepingAgents(plain: App, dueInMs: readonly number[], delay?: () => Promise<void>) {
  const sent: (readonly Operation[])[] = []
  const txn: Store['txn'] = (request, options) => {
    sent.push(request.then ?? [])
    return plain.store.txn(request, options)
  }
  const app = { ...plain, store: overriding(plain.store, { txn }) }
  const { clock } = app.world
  const seen = { woken: [] as string[], lateMs: new Map<string, number>(), ended: [] as string[], waiting: 0 }
  const turns = new TransactionService(app).open('turn', (workflow) => workflow.step('think', () => 'done'))
  const start = turns.start.bind(turns)
  if (delay) turns.start = (input: unknown, options?: object) => delay().then(() => start(input, options))
  const agents = new ActorService(app).open('agents', {
    state: { dueMs: 0 },
    partitions: 2,
    targets: [turns],
    wake: ({ id }) => void seen.woken.push(id),
    methods: {
      rest(self, { dueMs, method = 'act' }: { dueMs: number; method?: string }) {
        self.set('dueMs', dueMs)
        self.timers.set('next', { at: dueMs, method })
      },
      stay: (self) => self.timers.cancel('next'),
      act(self) {
        seen.lateMs.set(self.id, clock.wallMs() - self.state.dueMs)
        self.startWorkflow(turns, null, { onEnd: 'remember' })
      },
      async wait() {
        seen.waiting++
        await sleep(app.world, 60_000)
      },
      remember(self) {
        seen.ended.push(self.id)
        self.timers.set('next', { after: '1h', method: 'act' })
      },
    },
  })
  const host = await agents.host()
  const startMs = Math.ceil(clock.wallMs()) + 10_000
  await Promise.all(dueInMs.map((ms, n) => agents.call(`a${n}`, 'rest', { dueMs: startMs + ms })))
  await host.close()
  await agents.host({ idle: '1s' })
  await sleep(app.world, startMs - 1_000 - clock.wallMs())
  sent.length = seen.woken.length = 0
  const count = (op: Operation['op'], keys: RegExp) =>
    sent.filter((then) => then.some((each) => each.op === op && keys.test(each.key))).length
  return { agents, seen, startMs, count }
}

test('a turn reads its sleeping actor once, and ends in its mail', () =>
  simulate(async (app) => {
    const { seen, count } = await sleepingAgents(
      app,
      idsOf(100).map((_, n) => 200 * n),
    )
    await sleep(app.world, 22_000)
    expect(new Set(seen.ended).size).toBe(100)
    expect(seen.ended).toHaveLength(100)
    expect(Math.max(...seen.lateMs.values())).toBeLessThan(200)
    expect(count('range', /^\/actors\/|\/timers\/|\twork$|\twork\t[^\0]+$/)).toBe(100)
    expect(count('range', /\/due\//)).toBeLessThan(10)
    expect(count('put', /\/told\//)).toBe(0)
  }))

test('timers that a host has read ahead still follow their changes', () =>
  simulate(async (app) => {
    const { agents, seen, startMs } = await sleepingAgents(
      app,
      idsOf(8).map(() => 20_000),
    )
    await agents.call('a0', 'stay')
    await agents.call('a1', 'rest', { dueMs: startMs + 5_000 })
    await agents.call('a2', 'rest', { dueMs: startMs + 30_000 })
    await sleep(app.world, 35_000)
    expect([seen.ended[0], seen.ended.at(-1), seen.ended.length]).toEqual(['a1', 'a2', 7])
    expect(Math.min(...seen.lateMs.values())).toBeGreaterThanOrEqual(0)
    expect(Math.max(...seen.lateMs.values())).toBeLessThan(200)
    expect(seen.woken.filter((id) => id === 'a0')).toHaveLength(1)
  }))

test('due timers only trickle while their starts are behind', () =>
  simulate(async (app) => {
    const { seen } = await sleepingAgents(
      app,
      idsOf(700).map(() => 0),
      () => sleep(app.world, 900),
    )
    await sleep(app.world, 1_200)
    expect(seen.lateMs.size).toBeGreaterThan(512)
    expect(seen.lateMs.size).toBeLessThan(680)
    await sleep(app.world, 5_000)
    expect(seen.ended).toHaveLength(700)
  }))

test('timers whose methods wait leave room for the others', () =>
  simulate(async (app) => {
    const { agents, seen } = await sleepingAgents(app, [])
    const dueMs = Math.ceil(app.world.clock.wallMs()) + 5_100
    await Promise.all(idsOf(700).map((id) => agents.call(id, 'rest', { dueMs, method: 'wait' })))
    await sleep(app.world, dueMs + 300 - app.world.clock.wallMs())
    expect(seen.waiting).toBe(700)
  }))

test.each(['another method', 'a slow wake'])('timers that wait for %s leave room for the others', (cause) =>
  simulate(async (app) => {
    const { clock } = app.world
    const [ids, dueMs] = [idsOf(1_200), Math.ceil(clock.wallMs()) + 20_000]
    const slow = () => sleep(app.world, 40_000)
    const seen = { isWakeSlow: false, lateMs: [] as number[] }
    const agents = new ActorService(app).open('agents', {
      state: {},
      partitions: 8,
      targets: [new TransactionService(app).open('turn')],
      wake: ({ id }) => (seen.isWakeSlow && id !== 'idle' ? slow() : undefined),
      methods: {
        rest: (self, at: number) => self.timers.set('act', { at }),
        act: () => void seen.lateMs.push(clock.wallMs() - dueMs),
        slow,
      },
    })
    const host = await agents.host()
    await Promise.all(ids.map((id) => agents.call(id, 'rest', dueMs - 100)))
    await agents.call('idle', 'rest', dueMs)
    await host.close()
    seen.isWakeSlow = cause === 'a slow wake'
    await agents.host()
    if (!seen.isWakeSlow) await Promise.all(ids.map((id) => agents.tell(id, 'slow')))
    await sleep(app.world, dueMs + 500 - clock.wallMs())
    expect(seen.lateMs).toHaveLength(1)
    await sleep(app.world, 45_000)
    expect(seen.lateMs).toHaveLength(1_201)
  }),
)

test('a backlog of endings reaches the next host in order, each after the tell that preceded it', () =>
  simulate(async (app) => {
    const heard: string[] = []
    const turns = new TransactionService(app).open('turn', (run) => run.waitFor('end'))
    const agents = new ActorService(app).open('agents', {
      state: {},
      targets: [turns],
      methods: {
        start: (self, id: string) => self.startWorkflow(turns, null, { id, onEnd: 'remember' }),
        slow: () => sleep(app.world, 10_000),
        progress: (_self, id: string) => void heard.push(`progress ${id}`),
        remember: (_self, { id }: { id: string }) => void heard.push(`end ${id}`),
      },
    })
    const [host, ids] = [await agents.host(), idsOf(10)]
    for (const id of ids) await agents.call('ada', 'start', id)
    const slow = agents.call('ada', 'slow')
    for (const id of ids) {
      await agents.tell('ada', 'progress', id)
      await turns.signal(id, 'end')
      await turns.result(id)
    }
    await Promise.all([host.close(), slow])
    expect(heard).toEqual([])
    await agents.host()
    await sleep(app.world, 3_000)
    expect(heard).toEqual(ids.flatMap((id) => [`progress ${id}`, `end ${id}`]))
  }))

test('a full worker slows timers down only in a process that is never idle, and never stops them', () => {
  const state = { nowMs: 0, idleMs: 0, isBusy: true }
  const clock = { monotonicMs: () => state.nowMs, wallMs: () => 0, idleMs: () => state.idleMs }
  const window = new TimerWindow([{ isBusy: () => state.isBusy }], clock, () => {})
  const roomAfter = (idleMs: number) => {
    Object.assign(state, { nowMs: state.nowMs + 1_000, idleMs: state.idleMs + idleMs })
    window.tick()
    return window.room
  }
  expect([roomAfter(0), roomAfter(500), roomAfter(10)]).toEqual([512, 512, 16])
  state.isBusy = false
  expect(window.room).toBe(512)
  for (let n = 0; n < 600; n++) window.enter('outbox', `${n}`)
  expect([window.room, roomAfter(0), roomAfter(0)]).toEqual([16, 16, 512])
})

test.each(['workflow', 'queue'])('the worker of a %s is behind until its backlog has begun', (kind) =>
  simulate(async (app) => {
    const seen: (boolean | undefined)[] = []
    const work = async () => {
      await sleep(app.world, 1 + (seen.length % 7))
      seen.push(workPortOf(handle)?.isBusy())
    }
    const [workflows, queue] = [new TransactionService(app), new QueueService(app).open('turn')]
    for (const id of idsOf(100))
      await (kind === 'queue' ? queue.add(null) : workflows.open('turn').start(null, { id }))
    const options = { concurrency: 10 }
    const handle = kind === 'queue' ? queue : workflows.open('turn', (run) => run.step('work', work), options)
    if (kind === 'queue') queue.process(work, options)
    await sleep(app.world, 10_000)
    expect(seen.slice(0, 70)).toEqual(idsOf(70).map(() => true))
    expect([seen.length, workPortOf(handle)?.isBusy()]).toEqual([100, false])
  }),
)

test('an ending whose shortcut is refused takes the queue, and repeats no step', () =>
  simulate(async (app) => {
    const counts = { steps: 0, shortcuts: 0 }
    const heard: Notice[] = []
    const turns = new TransactionService(app).open('turn', (run) => run.step('think', () => ++counts.steps))
    workPortOf(turns)?.listen(
      'owner',
      (notice) => heard.push(notice),
      () => {
        counts.shortcuts++
        return { compare: [isPresent('no such key')], then: [] }
      },
    )
    await turns.run(null, { onEnd: 'owner' })
    await sleep(app.world, 3_000)
    expect(counts).toEqual({ steps: 1, shortcuts: 1 })
    expect(heard).toMatchObject([{ state: 'completed', result: '1' }])
  }))
