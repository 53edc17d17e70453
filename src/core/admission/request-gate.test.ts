import { describe, expect, test } from 'vitest'
import { type GateSettings, RequestGate } from './request-gate.ts'

interface Call {
  readonly atMs: number
  readonly caller: string
  result?: string
  tookMs: number
}

/** A gate in virtual time. `latencyAt` is the service behind it. */
class Server {
  nowMs = 0
  maxInFlight = 0
  idleShare = 1
  /** Clients close their connections after this long. They send no deadline. */
  timeoutMs: number | undefined
  readonly calls: Call[] = []
  readonly gate: RequestGate
  readonly #due = new Map<number, (() => void)[]>()
  readonly #latencyAt: (nowMs: number, caller: string) => number
  #inFlight = 0

  constructor(latencyAt: (nowMs: number, caller: string) => number, settings: Partial<GateSettings> = {}) {
    const clock = {
      monotonicMs: () => this.nowMs,
      wallMs: () => 0,
      idleMs: () => this.idleShare * this.nowMs,
    }
    const timers = { after: this.after, immediate: (run: () => void) => void this.after(1, run) }
    this.gate = new RequestGate({ clock, timers }, { place: 'test', ...settings })
    this.#latencyAt = latencyAt
  }

  readonly after = (ms: number, run: (() => void) | undefined) => {
    let pending = run
    const atMs = Math.ceil(this.nowMs + Math.max(1, ms))
    if (!this.#due.has(atMs)) this.#due.set(atMs, [])
    this.#due.get(atMs)?.push(() => pending?.())
    return { cancel: () => void (pending = undefined) }
  }

  async call(caller: string, patienceMs = this.timeoutMs): Promise<void> {
    const call: Call = { atMs: this.nowMs, caller, tookMs: Infinity }
    this.calls.push(call)
    const pass =
      this.gate.tryEnter() ??
      (await this.gate.wait({ caller, onGone: (cancel) => patienceMs && this.after(patienceMs, cancel) }))
    const end = (result: string) => Object.assign(call, { result, tookMs: this.nowMs - call.atMs })
    if (typeof pass !== 'number') return void end(pass.code)
    this.maxInFlight = Math.max(this.maxInFlight, ++this.#inFlight)
    const leave = (result: string): boolean => {
      if (call.result !== undefined) return false
      this.#inFlight--
      this.gate.leave(pass, result === 'ok' ? 'answered' : 'abandoned')
      end(result)
      return true
    }
    if (patienceMs !== undefined) this.after(call.atMs + patienceMs - this.nowMs, () => leave('aborted'))
    this.serve(caller, () => leave('ok'))
  }

  /** `answer` returns false if the client has gone. */
  serve(caller: string, answer: () => boolean): void {
    this.after(this.#latencyAt(this.nowMs, caller), answer)
  }

  /** `rates`: calls a second, by caller. Resolves with the calls that it made. */
  async run(ms: number, rates: Record<string, number> = {}): Promise<Call[]> {
    const first = this.calls.length
    for (let tick = 0; tick < ms; tick++) {
      for (const run of this.#due.get(++this.nowMs) ?? []) run()
      await Promise.resolve()
      for (const [caller, rate] of Object.entries(rates))
        for (
          let sent = Math.floor((tick * rate) / 1_000);
          sent < Math.floor(((tick + 1) * rate) / 1_000);
          sent++
        )
          void this.call(caller)
    }
    return this.calls.slice(first)
  }
}

/** Node.js accepts one connection in each turn of its loop. So open connections get answers, while new ones starve. */
class NodeUpstream extends Server {
  costMs = 4
  #idle = 0
  readonly #connecting: (() => boolean)[] = []
  readonly #ready: (() => boolean)[] = []

  constructor() {
    super(() => 0)
    this.#turn()
  }

  override serve(_: string, answer: () => boolean): void {
    if (this.#idle === 0) return void this.#connecting.push(answer)
    this.#idle--
    this.#ready.push(answer)
  }

  #turn(): void {
    const answers = [...this.#ready.splice(0), ...this.#connecting.splice(0, 1)]
    for (const [index, answer] of answers.entries())
      this.after((index + 1) * this.costMs, () => answer() && this.#idle++)
    this.after(answers.length * this.costMs, () => this.#turn())
  }
}

/** Serves one request at a time: by default 250 a second. */
function singleWorker(costMs = 4): (nowMs: number) => number {
  let freeMs = 0
  return (nowMs) => (freeMs = Math.max(freeMs, nowMs) + costMs) - nowMs
}

const failed = (calls: readonly Call[]): Call[] => calls.filter(({ result }) => result !== 'ok')
const within = (ms: number, calls: readonly Call[]): number =>
  calls.filter(({ tookMs }) => tookMs <= ms).length
const scattered = (nowMs: number): number => -Math.log(1 - ((nowMs * 0.618_034) % 1))

describe.each([{}, { restingLimit: 32 }])('with %o', (settings) => {
  test.each([1.3, 3, 10])(
    'a service with its own queue keeps its goodput at %d times its capacity',
    async (times) => {
      const server = new Server(singleWorker(), settings)
      server.timeoutMs = 2_000
      const calm = await server.run(2_000, { greedy: 100, modest: 25 })
      await server.run(times < 2 ? 12_000 : 6_000, { greedy: 250 * times, modest: 25 })
      const steady = await server.run(2_000, { greedy: 250 * times, modest: 25 })
      await server.run(2_000, { greedy: 125 })
      const after = await server.run(1_000, { greedy: 125 })
      await server.run(100)
      expect(
        within(
          500,
          steady.filter(({ result }) => result === 'ok'),
        ),
      ).toBeGreaterThan(0.95 * 500)
      expect(within(250, failed(steady))).toBeGreaterThan(0.9 * failed(steady).length)
      expect(
        failed([...calm, ...after, ...server.calls.filter(({ caller }) => caller === 'modest')]),
      ).toEqual([])
    },
  )

  test.each([250, 500])('clients that wait only %d ms are served during overload', async (timeoutMs) => {
    const server = new Server(singleWorker(), settings)
    server.timeoutMs = timeoutMs
    await server.run(1_000, { one: 100 })
    await server.run(4_000, { one: 750 })
    const steady = await server.run(3_000, { one: 750 })
    expect(steady.length - failed(steady).length).toBeGreaterThan(0.85 * 750)
  })

  test.each([150, 300, 450])('clients that cancel after %d ms get no patient client refused', async (ms) => {
    const server = new Server(singleWorker(), settings)
    await server.run(1_000, { patient: 100 })
    for (let step = 0; step < 300; step++) {
      for (let each = 0; each < 3; each++) void server.call('hasty', ms)
      await server.run(10, { patient: 500 })
    }
    await server.run(8_000)
    expect(failed(server.calls).filter(({ caller }) => caller === 'patient').length).toBe(0)
  })

  test.each([1, 4])('a burst of 10,000 that arrives over %d s succeeds', async (seconds) => {
    const server = new Server(singleWorker(1), settings)
    await server.run(1_000, { one: 100 })
    await server.run(1_000 * seconds, { one: 10_000 / seconds })
    await server.run(10_000)
    expect(failed(server.calls).length).toBe(0)
  })

  test.each<[string, (nowMs: number) => number]>([
    ['becomes a little slower', () => 55],
    ['becomes much slower', () => 500],
    ['becomes very slow', () => 3_000],
    ['answers after random times', (nowMs) => 500 * scattered(nowMs)],
    ['answers after long random times', (nowMs) => 1_000 + 1_000 * scattered(nowMs)],
    ['slows down gradually', (nowMs) => (nowMs - 2_000) / 10],
    ['stalls once', (nowMs) => Math.max(10, 5_000 - nowMs)],
    ['holds a third of its requests as long polls', (nowMs) => (nowMs % 3 === 0 ? 8_000 : 10)],
  ])('nothing is refused when a service with spare capacity %s', async (_, latencyAt) => {
    const server = new Server((nowMs) => (nowMs < 2_000 ? 10 : latencyAt(nowMs)), settings)
    await server.run(14_000, { one: 500 })
    expect(failed(server.calls).filter(({ result }) => result !== undefined).length).toBe(0)
  })
})

test.each([
  { calmMs: 2_000, costMs: 4, rate: 750 },
  { calmMs: 2_000, costMs: 12, rate: 750 },
  { calmMs: 2_000, costMs: 30, rate: 300 },
  { calmMs: 0, costMs: 4, rate: 750 },
  { calmMs: 2_000, costMs: 4, rate: 750, timeoutMs: 500 },
  { calmMs: 2_000, costMs: 4, rate: 750, timeoutMs: 250 },
])(
  'an upstream that starves new connections is protected: %o',
  async ({ calmMs, costMs, rate, timeoutMs = 2_000 }) => {
    const server = new NodeUpstream()
    server.timeoutMs = timeoutMs
    await server.run(calmMs, { one: 100 })
    server.costMs = costMs
    await server.run(10_000, { one: rate })
    const steady = await server.run(5_000, { one: rate })
    await server.run(2_000, { one: 500 / costMs })
    const after = await server.run(1_000, { one: 500 / costMs })
    await server.run(2_000)
    expect(steady.length - failed(steady).length).toBeGreaterThan((0.85 * 5_000) / costMs)
    expect(within(250, failed(steady))).toBeGreaterThan(0.9 * failed(steady).length)
    expect(failed(after).length).toBe(0)
  },
)

test('a route that hangs holds up no other', async () => {
  const server = new Server((_, caller) => (caller === 'hung' ? 60_000 : 10))
  server.timeoutMs = 2_000
  await server.run(1_000, { well: 100 })
  const well = (await server.run(8_000, { well: 100, hung: 200 })).filter(({ caller }) => caller === 'well')
  await server.run(100)
  expect(within(20, well)).toBe(well.length)
})

test('a request whose client has gone never starts', async () => {
  const server = new Server(() => 100, { concurrency: 1 })
  void server.call('first')
  void server.call('second', 50)
  void server.call('third')
  await server.run(300)
  expect(server.calls.map(({ result }) => result)).toEqual(['ok', 'aborted', 'ok'])
})

test('clients that give up start the shedding, also before a slow handler', async () => {
  const server = new Server(() => 300, { concurrency: 1 })
  while (server.nowMs < 3_000) {
    void server.call('one', 1_000)
    await server.run(100)
  }
  expect(server.calls.map(({ result }) => result)).toContain('overloaded')
})

test('requests that wait for each other all start', async () => {
  const server = new Server(() => 60_000, { restingLimit: 32 })
  await server.run(1, { one: 500_000 })
  await server.run(3_000)
  expect(server.maxInFlight).toBe(500)
})

test('open long polls do not delay the next request', async () => {
  const server = new Server((_, caller) => (caller === 'poll' ? 60_000 : 5), { restingLimit: 32 })
  await server.run(1, { poll: 300_000 })
  await server.run(5_000)
  const calls = await server.run(10_000, { other: 1 })
  await server.run(3_000)
  expect(within(20, calls)).toBe(10)
})

test('one request after the other needs no timer', () => {
  const server = new Server(() => 0)
  for (; server.nowMs < 1_000; server.nowMs += 100) {
    expect(server.gate.tryEnter({})).toBe(server.nowMs)
    server.gate.leave(server.nowMs)
  }
})

describe('on a node that sheds', () => {
  /** Under overload, every answer takes 300 ms, however few are in flight. */
  async function overloaded(idleShare: number, latencyMs = 300): Promise<Server> {
    const server = new Server((nowMs) => (nowMs < 1_000 ? 5 : latencyMs), {
      restingLimit: 32,
      maxBurst: 200,
    })
    server.idleShare = idleShare
    await server.run(1_000, { one: 100 })
    await server.run(8_000, { one: 3_000 })
    return server
  }

  test('the limit stops growing while the event loop is saturated', async () => {
    expect((await overloaded(0)).maxInFlight).toBeLessThanOrEqual(256)
  })

  test('the limit grows until nothing is refused if the node only waits', async () => {
    const server = await overloaded(0.5)
    const calls = await server.run(1_000, { one: 3_000 })
    await server.run(1_000)
    expect(failed(calls)).toEqual([])
  })

  test('long polls all start although the event loop is saturated', async () => {
    expect((await overloaded(0, 60_000)).maxInFlight).toBeGreaterThan(10_000)
  })
})
