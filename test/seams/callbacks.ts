// Every kind of function that a user gives to a block, and how to make the block call it.
import { type Althing, open } from '../../src/index.ts'
import { Queue, Worker } from '../../src/interop/bullmq/index.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { onTestFinished } from 'vitest'
import { z } from 'zod'

/** Makes the block call the function for this caller. */
export type Trigger = (caller: string) => unknown

export interface Callback {
  /** What it has of its own caller's context. Default: nothing. */
  readonly keeps?: 'all' | 'values'
  /** Its error goes to the caller, not to the log. */
  readonly isRethrown?: true
  /** `name` names the queue, subject or schedule. The user's function calls `body`. */
  start(althing: Althing, name: string, body: (caller: string) => void): Promise<Trigger>
}

/** `memory:`, closed with the test. */
export async function openWith(change: (world: World) => Partial<World>): Promise<Althing> {
  const world = createNodeWorld({ dataFolder: '.', keepAlive: false, logger: { log() {} } })
  const althing = await open('memory:', { accept: ['durable'], world: { ...world, ...change(world) } })
  onTestFinished(() => althing.close())
  return althing
}

function actors(place: 'method' | 'remote' | 'tell' | 'wake' | 'sleep'): Callback['start'] {
  return async (althing, name, body) => {
    const define = () =>
      althing.actors.open(name, {
        state: {},
        wake: ({ id }) => void (place === 'wake' && body(id)),
        sleep: ({ id }) => void (place === 'sleep' && id !== 'other' && body(id)),
        methods: {
          run: async (_self, caller: string) => body(await Promise.resolve(caller)),
          pass: (self, caller: string) => self.tell('one', 'run', caller),
          rest() {},
        },
      })
    const kind = define()
    await kind.host(place === 'sleep' ? { idle: '100ms' } : {})
    const called = place === 'remote' ? define() : kind
    if (place === 'wake' || place === 'sleep') return (caller) => called.call(caller, 'rest')
    return (caller) => called.call('one', place === 'tell' ? 'pass' : 'run', caller)
  }
}

export const callbacks: Readonly<Record<string, Callback>> = {
  'an actor method': { keeps: 'all', isRethrown: true, start: actors('method') },
  'an actor method on another host': { start: actors('remote') },
  'a tell': { start: actors('tell') },
  "an actor's wake": { start: actors('wake') },
  "an actor's sleep": { start: actors('sleep') },
  'a job handler': {
    async start({ queues }, name, body) {
      const queue = queues.open<string>(name, { attempts: 1 })
      queue.process(({ data }) => body(data))
      return (caller) => queue.add(caller)
    },
  },
  'a BullMQ processor': {
    async start(connection, name, body) {
      const queue = new Queue(name, { connection })
      const worker = new Worker(name, async (job) => body(job.name), { connection })
      onTestFinished(async () => void (await Promise.all([worker.close(), queue.close()])))
      return (caller) => queue.add(caller, {})
    },
  },
  "a bridge's end": {
    async start({ queues }, name, body) {
      const from = queues.open<string>(name)
      const send = async ({ data }: { data: unknown }) => body(String(data))
      await queues.bridge({
        from,
        to: { connect: async () => ({ send, async receive() {}, async close() {} }) },
      })
      return (caller) => from.add(caller, { id: `${name}-${caller}` })
    },
  },
  'a subscriber': {
    async start({ bus }, name, body) {
      await bus.subscribe<string>(name, ({ data }) => body(data))
      return (caller) => bus.publish(name, caller)
    },
  },
  'a replier': {
    async start({ bus }, name, body) {
      await bus.reply<string>(name, ({ data }) => body(data))
      return (caller) => bus.request(name, caller, { timeout: '1m' })
    },
  },
  'a cron run': {
    start:
      async ({ cron }, name, body) =>
      async (caller) => {
        await cron.schedule({ name: name + caller, schedule: '@yearly', run: () => body(caller) })
        await cron.runNow(name + caller)
      },
  },
  'a task': {
    async start({ compute }, name, body) {
      await compute.work({ tasks: { [name]: body } })
      return (caller) => compute.submit(name, caller)
    },
  },
  'a projection': {
    async start({ topics }, name, body) {
      const events = topics.events(name, { types: { seen: { schema: z.string() } }, partitions: 1 })
      events.projection('all', { apply: ({ data }) => body(data) }).start()
      return (data) => events.append(name + data, [{ type: 'seen', data }], { expectedVersion: 0 })
    },
  },
  'a stream operator': {
    async start({ topics, streams }, name, body) {
      const from = topics.open<string>(name, { partitions: 1 })
      const to = topics.open<string>(`${name}-out`, { partitions: 1 })
      await streams.run(name, (flow) =>
        flow
          .from(from)
          .map((caller) => String(body(caller)))
          .to(to),
      )
      return (caller) => from.publish(caller)
    },
  },
  'a cache loader': {
    keeps: 'values',
    isRethrown: true,
    async start({ caches }, name, body) {
      const cache = caches.open(name)
      return (caller) => cache.getOrLoad(caller, () => body(caller))
    },
  },
  'a write behind a cache': {
    async start({ caches }, name, body) {
      const cache = caches.open(name, { behind: true, save: (key) => body(key) })
      return (caller) => cache.set(caller, 1)
    },
  },
  'a configuration listener': {
    async start({ config }, name, body) {
      const reader = config.open(name)
      reader.subscribe(({ values }) => Object.keys(values).forEach(body))
      return async (caller) => {
        await config.set(name, { [caller]: 1 }, { author: caller })
        await reader.pull()
      }
    },
  },
  'an async discovery listener': {
    async start({ discovery }, service, body) {
      const listener = async (ids: string[]) => ids.forEach(body)
      discovery.watch(service).subscribe(({ instances }): unknown => listener(instances.map(({ id }) => id)))
      return (id) => discovery.register({ service, id, address: '127.0.0.1:1' })
    },
  },
  'a health check': {
    start:
      async ({ discovery }, service, body) =>
      (id) =>
        discovery.register({ service, id, address: '127.0.0.1:1', check: { run: () => body(id) } }),
  },
  "a session's receive": {
    async start({ sessions }, name, body) {
      const chat = sessions.open(name, { state: () => ({}), receive: (_session, data) => body(String(data)) })
      return (data) => {
        const events = new EventTarget()
        const say = (frame: object) =>
          events.dispatchEvent(new MessageEvent('message', { data: JSON.stringify(frame) }))
        chat.accept({
          addEventListener: (type: string, listener: unknown) =>
            events.addEventListener(type, listener as () => void),
          send: (text) => void (text.includes('"opened"') && say({ type: 'message', number: 1, data })),
          close() {},
        })
        say({ type: 'open', version: 1, received: 0 })
      }
    },
  },
  'a saga step': {
    async start({ transactions }, name, body) {
      const order = transactions.open(name, (saga, caller: string) =>
        saga.step('one', () => body(caller), { attempts: 1 }),
      )
      return (caller) => order.start(caller, { id: caller })
    },
  },
  'work under a lock': {
    keeps: 'all',
    isRethrown: true,
    start:
      async ({ locks }, name, body) =>
      (caller) =>
        locks.with(name, () => body(caller)),
  },
  'work behind a bulkhead': {
    keeps: 'all',
    isRethrown: true,
    async start({ resilience }, name, body) {
      const policy = resilience.policy(name, { bulkhead: { calls: 1, queue: 10, wait: '1m' } })
      return (caller) => policy.run(async () => body(await Promise.resolve(caller)))
    },
  },
}
