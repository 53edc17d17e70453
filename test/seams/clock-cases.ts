// Everything that depends on time, block by block. Vitest and Jest both run these cases, so this file imports only types.
import type { Althing } from '../../src/index.ts'

export interface ClockCase {
  /** Starts something that takes `ms`. It reports by calling `done`, or returns a function that tells. */
  start(althing: Althing, ms: number, done: () => void): Promise<void | (() => unknown)>
  /** Default: three days. */
  readonly ms?: number
  /** For jitter and for periodic sweeps: the earliest and the latest end, as shares of `ms`. */
  readonly within?: readonly [number, number]
}

export interface FakeTimers {
  advanceTimersByTimeAsync(ms: number): Promise<unknown>
}

const hour = 3_600_000
const swept = [1, 1.05] as const
const jittered = [0.5, 1] as const
const fails = (call: Promise<unknown>) =>
  call.then(
    () => false,
    () => true,
  )
const untilAborted = ({ signal }: { signal: AbortSignal }) =>
  new Promise((resolve) => signal.addEventListener('abort', resolve))
const retried = (ms: number) => ({ attempts: 2, backoff: { first: ms, max: ms } })

function failingOnce(done: () => void): () => void {
  let runs = 0
  return () => {
    if (runs++ === 0) throw new Error('not yet')
    done()
  }
}

export const clockCases: Record<string, ClockCase> = {
  'store: a lease expires': {
    ms: hour,
    async start({ store, raw }, ttlMs) {
      await store.put('key', 1, { lease: (await raw.grantLease({ ttlMs })).lease })
      return async () => (await store.get('key')) === undefined
    },
  },
  'queues: a delay': {
    async start({ queues }, delay, done) {
      queues.open('delay').process(done)
      await queues.open('delay').add(1, { delay })
    },
  },
  'queues: a backoff': {
    within: jittered,
    async start({ queues }, ms, done) {
      queues.open('backoff').process(failingOnce(done))
      await queues.open('backoff').add(1, retried(ms))
    },
  },
  'queues: a rate limit': {
    within: swept,
    async start({ queues }, per, done) {
      const queue = queues.open('rate', { rate: { max: 1, per } })
      queue.process(({ data }) => data === 2 && done())
      await queue.addMany([{ data: 1 }, { data: 2 }])
    },
  },
  'queues: a timeout': {
    async start({ queues }, timeout, done) {
      queues.open('timeout').process((job) => untilAborted(job).then(done), { timeout })
      await queues.open('timeout').add(1, { attempts: 1 })
    },
  },
  'queues: a repeat': {
    async start({ queues }, _, done) {
      queues.open('repeat').process(done)
      await queues.open('repeat').repeat('monthly', 1, { cron: '0 0 4 * *', timeZone: 'UTC' })
    },
  },
  'queues: a result expires': {
    within: swept,
    async start({ queues }, ms) {
      const queue = queues.open('results', { keepFor: ms })
      queue.process(() => 1)
      const job = await queue.add(1)
      await queue.drained()
      return () => fails(job.result())
    },
  },
  'workflows: a sleep': {
    async start({ workflows }, ms, done) {
      await workflows
        .open('sleep', (saga) => saga.sleep('nap', ms).then(() => saga.step('wake', done)))
        .start(1)
    },
  },
  'workflows: a backoff': {
    within: jittered,
    async start({ workflows }, ms, done) {
      const run = failingOnce(done)
      await workflows.open('backoff', (saga) => saga.step('try', run, retried(ms))).start(1)
    },
  },
  'workflows: a wait for a signal': {
    async start({ workflows }, timeout, done) {
      void workflows
        .open('wait', (saga) => saga.waitFor('go', { timeout }))
        .run(1)
        .then(done, done)
    },
  },
  'transactions: an idempotency key expires': {
    within: swept,
    async start({ transactions }, keepFor) {
      await transactions.once('pay', { key: 'a', keepFor }, () => false)
      return () => transactions.once('pay', { key: 'a' }, () => true)
    },
  },
  'actors: a timer': {
    async start({ actors }, after, done) {
      const type = actors.open('timer', {
        state: {},
        methods: { done, set: (self) => self.timers.set('done', { after }) },
      })
      await type.host()
      await type.call('ada', 'set')
    },
  },
  'actors: a backoff': {
    ms: hour,
    async start({ actors }, ms, done) {
      const type = actors.open('backoff', {
        state: {},
        ...retried(ms),
        methods: { run: failingOnce(done) },
      })
      await type.host()
      await type.tell('ada', 'run')
    },
  },
  'actors: a timeout': {
    ms: hour,
    within: swept,
    async start({ actors }, timeout, done) {
      const type = actors.open('timeout', {
        state: {},
        timeout,
        methods: { run: (self) => untilAborted(self).then(done) },
      })
      await type.host()
      await type.tell('ada', 'run')
    },
  },
  'actors: an idle one sleeps': {
    ms: hour,
    within: swept,
    async start({ actors }, idle, sleep) {
      const type = actors.open('idle', { state: {}, sleep, methods: { run() {} } })
      await type.host({ idle })
      await type.call('ada', 'run')
    },
  },
  'cron: a schedule': {
    async start({ cron }, _, run) {
      await cron.schedule({ name: 'monthly', schedule: '0 0 4 * *', timeZone: 'UTC', run })
    },
  },
  'caches: an entry expires': {
    async start({ caches }, ttl) {
      const cache = caches.open('prices', { ttl, jitter: 0 })
      await cache.set('tea', 1)
      return async () => (await cache.get('tea')) === undefined
    },
  },
  'locks: a waiter gives up, since the holder keeps the lock': {
    async start({ locks }, waitTimeout, done) {
      await locks.acquire('door', { ttl: '5s' })
      locks.acquire('door', { owner: 'other', waitTimeout }).catch(done)
    },
  },
  'semaphores: a waiter gives up': {
    async start({ semaphores }, waitTimeout, done) {
      await semaphores.acquire('seats', { limit: 1 })
      semaphores.acquire('seats', { limit: 1, waitTimeout }).catch(done)
    },
  },
  'elections: a leader stays until it resigns': {
    async start({ elections }, ms, done) {
      const first = await elections.campaign('chair', { candidate: 'a' })
      elections.campaign('chair', { candidate: 'b' }).then(done, () => {})
      setTimeout(() => void first.resign(), ms)
    },
  },
  'barriers: a party gives up': {
    async start({ barriers }, waitTimeout, done) {
      barriers.enter('start', { parties: 2, waitTimeout }).catch(done)
    },
  },
  'bus: a request times out': {
    ms: hour,
    async start({ bus }, timeout, done) {
      await bus.reply('price', () => new Promise((resolve) => setTimeout(resolve, timeout)))
      bus.request('price', 1, { timeout }).then(done, done)
    },
  },
  'topics: retention, beside a consumer': {
    within: swept,
    async start({ topics }, time) {
      const topic = topics.open('orders', { retention: { time } })
      await topic.publish(1)
      const consumer = topic.consume('billing')[Symbol.asyncIterator]()
      await consumer.next()
      consumer.next().catch(() => {})
      return async () => (await topic.read({ until: 'end' })[Symbol.asyncIterator]().next()).done
    },
  },
  'streams: a window of an idle source closes': {
    within: swept,
    async start({ topics, streams }, _, done) {
      const clicks = topics.open('clicks')
      await clicks.publish(1)
      const count = { initial: () => 0, add: (sum: number) => sum + 1 }
      await streams.run('views', (flow) =>
        flow
          .from(clicks, { idle: '1m' })
          .keyBy(() => 'all')
          .window('hour', { size: '1h' }, count)
          .map(() => done() ?? 1)
          .to(topics.open('counts')),
      )
    },
    ms: hour,
  },
  'compute: a backoff': {
    async start({ compute }, ms, done) {
      await compute.work({ cpu: 1, memory: '1GiB', tasks: { run: failingOnce(done) } })
      await compute.submit('run', null, retried(ms))
    },
  },
  'resilience: a circuit breaker closes': {
    within: [0.5, 1.5],
    ms: hour,
    async start({ resilience }, openFor) {
      const policy = resilience.policy('bank', {
        breaker: { failures: 1, openFor, maxOpenFor: openFor, shared: true },
      })
      await fails(policy.run(() => Promise.reject(new Error('down'))))
      return async () => !(await fails(policy.run(() => 1)))
    },
  },
  'resilience: a shared rate limit': {
    ms: hour,
    async start({ resilience }, every) {
      const policy = resilience.policy('mail', { limit: { calls: 1, every, shared: true } })
      await policy.run(() => 1)
      return async () => !(await fails(policy.run(() => 1)))
    },
  },
  'discovery: an instance drains': {
    async start({ discovery }, drainFor) {
      const live = discovery.watch('api')
      const registration = await discovery.register({ service: 'api', address: '127.0.0.1:80' })
      registration.deregister({ drainFor }).catch(() => {})
      let wasStale = false
      await live.ready
      live.subscribe(({ stale }) => void (wasStale ||= stale))
      return () => !wasStale && live.current.instances.length === 0
    },
  },
  'config: a later change arrives': {
    async start({ config }, ms) {
      await config.set('shop', { isOpen: false }, { author: 'ada' })
      const settings = config.open('shop')
      await settings.ready
      setTimeout(() => void config.set('shop', { isOpen: true }, { author: 'ada' }), ms)
      return () => settings.get('isOpen')
    },
  },
  'ids: they carry the time': {
    async start({ ids }, ms) {
      const orders = await ids.snowflake('orders')
      const first = await orders.nextAsync()
      return () => (orders.next() >> 22n) - (first >> 22n) >= ms
    },
  },
  'files: a second writer gives up': {
    async start({ files }, waitTimeout, done) {
      await files.openWriter('/log')
      files.openWriter('/log', { waitTimeout }).catch(done)
    },
  },
  'tree: a node expires': {
    ms: hour,
    within: swept,
    async start({ tree }, ttl) {
      await tree.create('/note', undefined, { kind: 'ttl', ttl })
      return async () => !(await tree.children('/')).names.includes('note')
    },
  },
}

/** Install the fake timers at this time. */
export const clockStart = new Date('2030-01-01T00:00:00Z')

/** Whether the case has ended a second before its time, and at its time. */
export async function runClockCase(althing: Althing, timers: FakeTimers, each: ClockCase) {
  const { ms = 72 * hour, within: [earliest, latest] = [1, 1] } = each
  let isDone = false
  const hasEnded = (await each.start(althing, ms, () => void (isDone = true))) ?? (() => isDone)
  await timers.advanceTimersByTimeAsync(earliest * ms - 1_000)
  const before = await hasEnded()
  await timers.advanceTimersByTimeAsync(Math.round((latest - earliest) * ms) + 1_000)
  return { before, after: await hasEnded() }
}
