// How each block grows, and what its read operations are asked.
import type { Althing } from 'althing'
import { expect } from 'vitest'
import { keys as computeKeys } from '../../../src/blocks/compute/compute-keys.ts'
import type { BlockName } from '../../../src/blocks/services.ts'

type Write = (i: number) => Promise<unknown>

export interface Population {
  /** The names under which it declares operations and metrics, besides its own. */
  readonly aliases?: readonly string[]
  /** Returns the main write. Each call stores one more item. */
  readonly open: (althing: Althing) => Write | Promise<Write>
  /** Runs before the measurements at each size. */
  readonly settle?: (althing: Althing, size: number) => Promise<unknown>
  /** Adds to {@link inputs}. */
  readonly inputs?: Readonly<Record<string, unknown>>
  /** Reads that are no declared operation. */
  readonly reads?: Readonly<Record<string, (althing: Althing) => Promise<unknown>>>
}

/** An operation gets the fields that it declares. */
export const inputs = { name: 'n', id: '0', prefix: '0', key: '0', limit: 10, quick: true }

const page = { limit: 10, skipCount: true }
/** An input may depend on the number of writes. */
const newest = (writes: number) => writes
const ttl = '10m'

const users = ({ actors }: Althing) =>
  actors.open('n', {
    partitions: 2,
    state: { note: 0 },
    methods: {
      save(self, i: number) {
        self.set('note', i + 1)
        self.map('mails').set(`${i}`, i)
      },
      newest: (self) => self.map('mails').entries({ limit: 10, reverse: true }),
    },
  })

/** A text says why a block has no population. */
export const populations: Partial<Record<string, Population | string>> &
  Record<Exclude<BlockName, 'workflows'>, Population | string> = {
  store: {
    open:
      ({ store }) =>
      (i) =>
        store.put(`n/${i}`, i),
    reads: { list: ({ store }) => store.list('n/', page) },
  },
  actors: {
    inputs: { collection: 'mails' },
    async open(althing) {
      const actors = users(althing)
      await actors.host({ listen: '127.0.0.1:0' })
      // Near the measured sizes, it also reads a page of the map.
      return async (i) => {
        await Promise.all([actors.call(`${i}`, 'save', i), actors.call('0', 'save', i)])
        if (i < 100 || i > 1_000) await actors.call('0', 'newest')
      }
    },
  },
  atomics: {
    open:
      ({ atomics }) =>
      (i) =>
        atomics.value<number>(`${i}`).update(() => i),
  },
  barriers: {
    open:
      ({ barriers }) =>
      (i) =>
        barriers.wait(`${i}`, { parties: 1 }),
  },
  bus: {
    async open({ bus }) {
      const exchange = bus.exchange('n')
      await exchange.bind('bound', 'orders')
      return (i) => exchange.publish('orders', i)
    },
  },
  caches: {
    aliases: ['cache'],
    open({ caches }) {
      const cache = caches.open('n', { ttl })
      return (i) => cache.set(`${i}`, i, { tags: ['all'] })
    },
  },
  compute: {
    inputs: { task: 'later', 'result.id': 'done' },
    async open({ compute }) {
      const needs = { cpu: 1, memory: '1MiB' } as const
      await compute.submit('now', 0, { ...needs, id: 'done' })
      await compute.work({ cpu: 1, memory: '64MiB', tasks: { now: () => 1 } })
      await compute.result('done')
      return (i) => compute.submit('later', i, { ...needs, id: `${i}` })
    },
    settle: ({ raw }, size) =>
      expect
        .poll(async () => size <= 1_000 || (await raw.range({ key: computeKeys.backlog })).count > 0)
        .toBe(true),
  },
  config: {
    inputs: { scope: 'n', version: newest, from: newest, to: newest },
    open({ config }) {
      // Writers of one scope conflict, so they take turns.
      let last: Promise<unknown> = Promise.resolve()
      return (i) => (last = last.then(() => config.set('n', { i }, { author: 'ann' })))
    },
  },
  counters: {
    open:
      ({ counters }) =>
      (i) =>
        counters.add(`${i}`),
  },
  cron: {
    inputs: { name: '0' },
    open:
      ({ cron }) =>
      async (i) =>
        await (await cron.schedule({ name: `${i}`, every: '365d', run: () => {} })).stop(),
  },
  discovery: {
    aliases: ['service'],
    inputs: { name: 's0' },
    open:
      ({ discovery }) =>
      (i) =>
        discovery.register({ service: `s${i}`, address: '127.0.0.1:1', ttl }),
  },
  elections: {
    open:
      ({ elections }) =>
      (i) =>
        elections.campaign(`${i}`, { candidate: 'ann', ttl }),
  },
  files: {
    inputs: { path: '/n' },
    open:
      ({ files }) =>
      (i) =>
        files.write(`/n/${i}`, 'x', { parents: true }),
  },
  ids: {
    open:
      ({ ids }) =>
      (i) =>
        ids.segment(`${i}`).nextAsync(),
  },
  latches: {
    open:
      ({ latches }) =>
      (i) =>
        latches.create(`${i}`, 2),
  },
  locks: {
    inputs: { name: '0' },
    open:
      ({ locks }) =>
      (i) =>
        locks.acquire(`${i}`, { ttl }),
  },
  queues: {
    aliases: ['repeats'],
    open({ queues }) {
      const queue = queues.open('n')
      return (i) => queue.add(i, { id: `${i}` })
    },
  },
  resilience: {
    aliases: ['budgets'],
    open({ resilience }) {
      const limit = resilience.limit('n', { calls: 1, every: ttl, shared: true })
      return (i) => limit.take(`${i}`)
    },
  },
  semaphores: {
    inputs: { name: '0' },
    open:
      ({ semaphores }) =>
      (i) =>
        semaphores.acquire(`${i}`, { limit: 2, ttl }),
  },
  sessions: {
    open({ sessions }) {
      const chat = sessions.open('n', { state: () => ({}), receive: () => {} })
      return () =>
        new Promise((resolve) => {
          const socket = new EventTarget()
          const addEventListener = (type: string, listener: unknown) =>
            socket.addEventListener(type, listener as () => void)
          chat.accept({
            addEventListener,
            send: resolve,
            close: () => void socket.dispatchEvent(new Event('close')),
          })
          const data = JSON.stringify({ type: 'open', version: 1, received: 0 })
          socket.dispatchEvent(new MessageEvent('message', { data }))
        })
    },
  },
  streams: {
    inputs: { operator: 'seen' },
    async open({ streams, topics }) {
      const clicks = topics.open<number>('clicks', { partitions: 1 })
      const seen = { initial: () => 0, add: (count: number) => count + 1, result: (count: number) => count }
      const totals = topics.open('totals', { partitions: 1 })
      await streams.run('n', (flow) => flow.from(clicks).keyBy(String).aggregate('seen', seen).to(totals), {
        partitions: 1,
        commitEvery: '100ms',
        delivery: 'at-least-once',
      })
      return (i) => clicks.publish(i)
    },
    settle: ({ streams }, size) => expect.poll(() => streams.state('n', 'seen', `${size - 1}`)).toBe(1),
  },
  topics: {
    inputs: { 'deadLetters.group': 'g' },
    open({ topics }) {
      const topic = topics.open<number>('n', { partitions: 1 })
      topic.process('g', ({ data }) => (data % 4 === 0 ? Promise.reject(new Error('no')) : 0), {
        attempts: 1,
      })
      return (i) => topic.publish(i)
    },
    settle: ({ topics }) =>
      expect
        .poll(
          async () =>
            (
              await topics
                .open('n')
                .lag('g')
                .catch(() => undefined)
            )?.total,
        )
        .toBe(0),
  },
  transactions: {
    aliases: ['workflows'],
    inputs: { 'search.key': () => undefined },
    reads: {
      newest: ({ workflows }) => workflows.search({ order: 'newest', limit: 10 }),
      byKey: ({ workflows }) => workflows.search({ key: '0', order: 'newest', limit: 10 }),
    },
    open({ workflows }) {
      const approval = workflows.open('n', (saga) => saga.waitFor('approved'))
      return (i) => approval.start(i, { id: `${i}`, key: `${i}` })
    },
    settle: ({ workflows }) =>
      expect
        .poll(async () =>
          (await workflows.unfinished({ limit: 2_000 })).runs.every(({ steps }) => steps.length > 0),
        )
        .toBe(true),
  },
  tree: {
    open:
      ({ tree }) =>
      (i) =>
        tree.create(`/${i}`, new Uint8Array()),
  },
  calls: 'stores nothing',
  admission: "reads a node's memory",
  alerts: 'reads the metrics, and one record of its own',
  figures: "reads a node's memory",
  gateway: 'asks the running gateways',
  logs: "reads a node's bounded memory",
  traces: "reads a node's bounded memory",
  shards: 'reads the map of shards and their counters, on a cluster only',
}

/** Reads that grow with the population. `docs/operations/large-stores.md` lists them for users. */
export const scans: Readonly<Record<string, string>> = {
  'compute.dryRun': 'plans a round over all tasks',
  'elections.list': 'returns every running election',
  'files.check': 'verifies every file',
  'locks.list': 'returns every held lock',
  'semaphores.list': 'returns every semaphore in use',
  'service.list': 'returns every live instance',
  'sessions.workers': 'groups all connected sessions',
}

export const scansOnPostgres: typeof scans = {
  ...scans,
  'workflows.list': 'counts up to 10,000 open runs, and reads the rows of those not yet vacuumed',
}
