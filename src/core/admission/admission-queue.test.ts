import { describe, expect, it } from 'vitest'
import { refusal } from '../contracts/errors.ts'
import { AdmissionQueue, type AdmissionSettings } from './admission-queue.ts'

interface Call {
  readonly atMs: number
  readonly caller: unknown
  result?: string
  tookMs?: number
}

/** An event loop in virtual time, with a handler that computes for 4 ms: 250 calls a second. */
class Server {
  nowMs = 0
  costMs = 4
  readonly calls: Call[] = []
  readonly served: Call[] = []
  readonly queue: AdmissionQueue
  readonly #timers: { atMs: number; run?: () => void }[] = []
  readonly #immediates: (() => void)[] = []

  constructor(settings: Partial<AdmissionSettings> = {}) {
    const clock = { monotonicMs: () => this.nowMs, wallMs: () => 0 }
    const timers = {
      after: (delayMs: number, run: () => void) => this.at(this.nowMs + delayMs, run),
      immediate: (run: () => void) => void this.#immediates.push(run),
    }
    this.queue = new AdmissionQueue({ clock, timers }, { place: 'test', ...settings })
  }

  at(atMs: number, run: () => void) {
    const timer: { atMs: number; run?: () => void } = { atMs, run }
    this.#timers.splice(this.#timers.findLastIndex((each) => each.atMs <= atMs) + 1, 0, timer)
    return { cancel: () => void delete timer.run }
  }

  call({ atMs = this.nowMs, timeoutMs = 2_000, caller = 0, isFinishing = false, ended = () => {} } = {}) {
    const call: Call = { atMs, caller }
    this.calls.push(call)
    const end = (result: string): void => {
      Object.assign(call, { result, tookMs: this.nowMs - atMs })
      this.at(this.nowMs, ended)
    }
    const start = (): void => {
      this.nowMs += this.costMs
      this.served.push(call)
      end(this.nowMs - atMs > timeoutMs ? 'late' : 'ok')
    }
    if (this.queue.tryEnter()) {
      start()
      return undefined
    }
    const deadlineMs = atMs + timeoutMs
    return this.queue.wait({ caller, isFinishing, deadlineMs, start, refuse: ({ code }) => end(code) })
  }

  offer(
    load: number,
    fromMs: number,
    toMs: number,
    options: () => Parameters<Server['call']>[0] = () => ({}),
  ) {
    const next = (atMs: number): void => {
      for (; atMs <= this.nowMs && atMs < toMs; atMs += 4 / load) this.call({ atMs, ...options() })
      if (atMs < toMs) this.at(atMs, () => next(atMs))
    }
    this.at(fromMs, () => next(fromMs))
  }

  run(): void {
    while (this.#timers.length + this.#immediates.length > 0) {
      if (this.#immediates.length === 0) this.nowMs = Math.max(this.nowMs, this.#timers[0]?.atMs ?? 0)
      const due = this.#timers.findLastIndex(({ atMs }) => atMs <= this.nowMs) + 1
      for (const timer of this.#timers.splice(0, due)) timer.run?.()
      for (const run of this.#immediates.splice(0)) run()
    }
  }

  get failed(): Call[] {
    return this.calls.filter(({ result }) => result !== 'ok')
  }
}

describe('admission under overload', () => {
  it.each([
    { load: 3, timeoutMs: 2_000, callers: 1 },
    { load: 10, timeoutMs: 2_000, callers: 1 },
    { load: 1.5, timeoutMs: 2_000, callers: 5 },
    { load: 3, timeoutMs: 50, callers: 1 },
    { load: 3, timeoutMs: 2_000, callers: Infinity },
  ])('keeps goodput, refuses fast and recovers: %o', ({ load, timeoutMs, callers }) => {
    const server = new Server()
    const options = () => ({ timeoutMs, caller: server.calls.length % callers })
    // Mild overload takes longer to use up the callers' time.
    server.nowMs = load < 2 ? -2_000 : 0
    server.offer(load, server.nowMs, 8_000, options)
    server.offer(0.5, 8_000, 10_000, options)
    server.run()
    const steady = server.calls.filter(({ atMs }) => atMs >= 3_000 && atMs < 8_000)
    expect(steady.filter(({ result }) => result === 'ok').length).toBeGreaterThan(0.9 * 1_250)
    expect(steady.filter(({ tookMs = Infinity }) => tookMs > 250).length).toBeLessThan(steady.length / 50)
    expect(server.failed.filter(({ atMs }) => atMs > 8_300)).toEqual([])
    const { admitted, shed, expired, waiting } = server.queue.place
    expect([admitted + shed + expired, waiting]).toEqual([server.calls.length, 0])
    expect(server.queue.isOverloaded).toBe(false)
  })

  it('bounds the wait of callers that never give up', () => {
    const server = new Server()
    server.offer(10, 0, 16_000, () => ({ timeoutMs: Infinity }))
    server.run()
    const steady = server.calls.filter(({ atMs }) => atMs >= 13_000)
    expect(steady.filter(({ result }) => result === 'ok').length).toBeGreaterThan(0.9 * 750)
    expect(steady.filter(({ tookMs = Infinity }) => tookMs > 250).length).toBeLessThan(steady.length / 50)
  })

  it('sheds neither a modest caller nor what finishes work', () => {
    const server = new Server()
    server.offer(10, 0, 4_000)
    server.offer(0.2, 0, 4_000, () => ({ caller: 1 }))
    server.offer(0.3, 0, 4_000, () => ({ caller: 2, isFinishing: true }))
    server.run()
    expect(new Set(server.failed.map(({ caller }) => caller))).toEqual(new Set([0]))
  })

  it.each([true, false])('keeps order only where it is promised: %s', (isOrdered) => {
    const server = new Server({ isOrdered })
    server.offer(3, 0, 3_000)
    server.run()
    expect(server.served.every(({ atMs }, at) => atMs >= (server.served[at - 1]?.atMs ?? 0))).toBe(isOrdered)
  })

  it('starts nothing that is cancelled, expired, over the bound or closed', () => {
    const server = new Server({ concurrency: 1, maxWaiting: 2 })
    server.call()
    server.queue.cancel(server.call())
    for (const timeoutMs of [10, 2_000, 2_000]) server.call({ timeoutMs })
    server.at(500, () => server.queue.refuseAll(refusal('closed', 'closed')))
    server.run()
    expect(server.calls.map(({ result }) => result)).toEqual([
      'ok',
      undefined,
      'timeout',
      'closed',
      'overloaded',
    ])
  })
})

describe('admission refuses nothing', () => {
  it.each([
    { seconds: 1, timeoutMs: 120_000 },
    { seconds: 5, timeoutMs: 45_000 },
    { seconds: 5, timeoutMs: Infinity },
    { seconds: 20, timeoutMs: Infinity },
  ])('of 10,000 calls that can wait, beside a caller that cannot: %o', ({ seconds, timeoutMs }) => {
    const server = new Server()
    server.offer(40 / seconds, 0, 1_000 * seconds, () => ({ timeoutMs }))
    server.offer(0.1, 0, 10_000, () => ({ caller: 1 }))
    server.run()
    expect(server.failed).toEqual([])
  })

  it('of a thousand callers that each await their answer', () => {
    const server = new Server()
    const ended = (): void => void (server.nowMs < 20_000 && server.call({ timeoutMs: 5_000, ended }))
    for (let caller = 0; caller < 1_000; caller++) ended()
    server.run()
    expect(server.failed).toEqual([])
  })

  it.each([1_000, 2_000, 3_500])('during a slow spell of %i ms that every caller can wait out', (spellMs) => {
    const server = new Server()
    server.costMs = 200
    server.at(spellMs, () => (server.costMs = 1))
    server.offer(0.2, 0, 10_000, () => ({ timeoutMs: 5_000 }))
    server.run()
    expect(server.failed).toEqual([])
  })

  it('after stalls', () => {
    const server = new Server()
    server.offer(0.5, 0, 20_000)
    for (let atMs = 1_000; atMs < 20_000; atMs += 3_500) server.at(atMs, () => (server.nowMs += 1_500))
    server.run()
    expect(server.failed).toEqual([])
  })
})
