import { expect, test } from 'vitest'
import { BackgroundPace, minBackgroundTasks } from './background-pace.ts'

/** An event loop in virtual time. Each turn runs the callbacks that are due at its start, which may take time. */
class Loop {
  nowMs = 0
  idleMs = 0
  /** How late an idle loop wakes. */
  slackMs = 0
  readonly turnsMs: number[] = []
  #due: { atMs: number; run: () => void }[] = []
  readonly world = {
    clock: { monotonicMs: () => this.nowMs, wallMs: () => this.nowMs, idleMs: () => this.idleMs },
    timers: {
      after: (ms: number, run: () => void) => {
        this.#due.push({ atMs: this.nowMs + ms, run })
        return { cancel: () => {} }
      },
      immediate: () => expect.unreachable(),
    },
  }

  /** Waits, and then computes. */
  step(waitMs: number, busyMs: number): Promise<void> {
    return new Promise((resolve) =>
      this.world.timers.after(waitMs, () => resolve(void (this.nowMs += busyMs))),
    )
  }

  async run(): Promise<void> {
    await new Promise(setImmediate)
    while (this.#due.length > 0) {
      const waitMs = Math.min(...this.#due.map(({ atMs }) => atMs)) - this.nowMs
      const idleMs = waitMs > 0 ? waitMs + this.slackMs : 0
      this.idleMs += idleMs
      const startMs = (this.nowMs += idleMs)
      const due = this.#due.filter(({ atMs }) => atMs <= startMs).sort((a, b) => a.atMs - b.atMs)
      this.#due = this.#due.filter(({ atMs }) => atMs > startMs)
      for (const { run } of due) run()
      await new Promise(setImmediate)
      this.turnsMs.push(this.nowMs - startMs)
    }
  }
}

/** Runs the tasks on 300 slots. Each waits `waitMs`, and then has ten steps of `busyMs`. */
async function work({ tasks = 1_500, isPaced = true, waitMs = 100, busyMs = 0.5 }, loop = new Loop()) {
  const pace = new BackgroundPace(loop.world)
  const started: number[] = []
  let [next, running, maxRunning] = [0, 0, 0]
  const task = async (number: number) => {
    started.push(number)
    maxRunning = Math.max(maxRunning, ++running)
    await loop.step(waitMs, 0)
    for (let step = 0; step < 10; step++) await loop.step(1, busyMs)
    running--
  }
  const slot = async () => {
    while (next < tasks) {
      const number = next++
      await (isPaced ? pace.run(() => task(number)) : task(number))
    }
  }
  await Promise.all([...Array.from({ length: 300 }, slot), loop.run()])
  expect(started).toEqual(Array.from({ length: tasks }, (_, i) => i))
  return { tookMs: loop.nowMs, longestTurnMs: Math.max(...loop.turnsMs), maxRunning }
}

test('tasks that compute keep the turns of the loop short, and the loop busy', async () => {
  const [paced, unpaced] = [await work({}), await work({ isPaced: false })]
  expect(paced.longestTurnMs).toBeLessThan(unpaced.longestTurnMs / 4)
  expect(paced.tookMs).toBeLessThan(1.15 * unpaced.tookMs)
})

test.each([0, 15])('tasks that only wait get all their slots, with timers %i ms late', async (slackMs) => {
  const loop = Object.assign(new Loop(), { slackMs })
  expect((await work({ waitMs: 5_000, busyMs: 0 }, loop)).maxRunning).toBe(300)
})

test('a loop that other work keeps behind slows the tasks, but does not stop them', async () => {
  const loop = new Loop()
  const other = async () => {
    while (loop.nowMs < 60_000) await loop.step(0, 40)
  }
  const [, { maxRunning }] = await Promise.all([other(), work({ tasks: 100 }, loop)])
  expect(maxRunning).toBe(minBackgroundTasks)
})

test('a task that fails frees its place', async () => {
  const loop = new Loop()
  const pace = new BackgroundPace(loop.world)
  const ends = await Promise.allSettled(
    Array.from({ length: 20 }, () => pace.run(() => Promise.reject(new Error()))),
  )
  expect(ends.map(({ status }) => status)).toEqual(Array(20).fill('rejected'))
})
