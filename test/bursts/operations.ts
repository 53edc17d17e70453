// The calls that a burst is made of. Each block's rows run in order, so later ones find the data of earlier ones.
import type { Althing } from '../../src/blocks/althing.ts'

type Call = (i: number) => unknown
type Rows = Readonly<Record<string, Call>>

const data = Buffer.from('x')
const fold = { initial: () => 0, apply: (count: number) => count + 1 }
const nothing = (): void => {}

export const operations: Record<string, (althing: Althing) => Rows | Promise<Rows>> = {
  store: ({ store }) => ({
    put: (i) => store.put(`k/${i}`, i),
    get: (i) => store.get(`k/${i}`),
    list: (i) => store.list(`k/${i}`, { limit: 1 }),
    update: (i) => store.update(`k/${i}`, () => 0),
    'update of one key': () => store.update('sum', (sum) => Number(sum ?? 0) + 1),
    delete: (i) => store.delete(`k/${i}`),
  }),
  locks: ({ locks }) => ({ with: (i) => locks.with(`l${i}`, nothing) }),
  elections: ({ elections }) => ({
    campaign: async (i) => (await elections.campaign(`e${i}`, { candidate: 'c' })).resign(),
    leader: (i) => elections.leader(`e${i}`),
  }),
  semaphores: ({ semaphores }) => ({
    acquire: async (i) => (await semaphores.acquire(`s${i}`, { limit: 3 })).release(),
  }),
  discovery: ({ discovery }) => ({
    register: async (i) => (await discovery.register({ service: `s${i}`, address: '127.0.0.1:1' })).close(),
    instances: (i) => discovery.instances(`s${i}`),
  }),
  async cron({ cron }) {
    await cron.schedule({ name: 'report', every: '365d', run: nothing })
    return { history: () => cron.history('report') }
  },
  config: ({ config }) => ({
    set: (i) => config.set(`c${i}`, { i }, { author: 'ada' }),
    get: (i) => config.get(`c${i}`),
  }),
  async ids({ ids }) {
    const [segment, snowflake] = [ids.segment('invoices'), await ids.snowflake('orders')]
    return { segment: () => segment.nextAsync(), snowflake: () => snowflake.nextAsync() }
  },
  barriers: ({ barriers }) => ({ wait: (i) => barriers.wait(`b${i >> 1}`, { parties: 2 }) }),
  latches: ({ latches }) => ({
    create: (i) => latches.create(`l${i}`, 1),
    countDown: (i) => latches.countDown(`l${i}`),
  }),
  counters: ({ counters }) => ({
    add: (i) => counters.add(`c${i}`),
    'add to one': () => counters.add('sum'),
    get: (i) => counters.get(`c${i}`),
  }),
  atomics: ({ atomics }) => ({ update: (i) => atomics.value(`a${i}`).update(() => i) }),
  tree: ({ tree }) => ({
    create: (i) => tree.create(`/n${i}`, data),
    'sequential create': (i) => tree.create(`/n${i % 30}/s-`, data, { sequential: true }),
    getData: (i) => tree.getData(`/n${i}`),
  }),
  caches({ caches }) {
    const cache = caches.open<number>('users', { ttl: '1h' })
    return {
      set: (i) => cache.set(`s${i}`, i),
      getOrLoad: (i) => cache.getOrLoad(`l${i}`, () => i),
      delete: (i) => cache.delete(`s${i}`),
    }
  },
  files: ({ files }) => ({ write: (i) => files.write(`/f${i}`, 'x'), read: (i) => files.readText(`/f${i}`) }),
  queues({ queues }) {
    const [idle, worked] = [queues.open('idle'), queues.open('worked')]
    worked.process(nothing, { concurrency: 100 })
    return {
      add: (i) => idle.add(i, { id: `j${i}` }),
      job: (i) => queues.overview.job('idle', `j${i}`),
      result: async (i) => (await worked.add(i)).result(),
    }
  },
  async bus({ bus }) {
    await bus.reply('echo', (message) => message.data)
    const exchange = bus.exchange('orders')
    await exchange.bind('bound', 'orders.new')
    return {
      publish: (i) => bus.publish('news', i),
      request: (i) => bus.request('echo', i),
      exchange: (i) => exchange.publish('orders.new', i),
    }
  },
  topics({ topics }) {
    const [orders, accounts] = [topics.open('orders'), topics.events('accounts', { types: { paid: {} } })]
    return {
      publish: (i) => orders.publish(i),
      append: (i) => accounts.append(`a${i}`, [{ type: 'paid', data: i }], { expectedVersion: 0 }),
      execute: (i) => accounts.execute(`a${i}`, fold, () => [{ type: 'paid', data: i }]),
      load: (i) => accounts.load(`a${i}`, fold),
    }
  },
  transactions({ transactions }) {
    const order = transactions.open('order', (saga) => saga.waitFor('approval'))
    return {
      once: (i) => transactions.once('pay', { key: `k${i}` }, () => i),
      start: (i) => order.start(i, { id: `o${i}` }),
      signal: (i) => order.signal(`o${i}`, 'approval', true),
      status: (i) => order.status(`o${i}`),
    }
  },
  compute: ({ compute }) => ({ submit: (i) => compute.submit('later', i) }),
  async actors({ actors }) {
    const counters = actors.open('counters', {
      state: { count: 0 },
      methods: { add: (self) => self.set('count', self.state.count + 1) },
    })
    await counters.host()
    return { call: (i) => counters.call(`a${i}`, 'add'), tell: (i) => counters.tell(`a${i}`, 'add') }
  },
  resilience({ resilience }) {
    const limit = resilience.limit('exports', { calls: 1, every: '1h', shared: true })
    return { take: (i) => limit.take(`u${i}`) }
  },
}

export const blocksWithoutRows = {
  shards: "The store's rows run on a sharded store too.",
  streams: 'Its input is published to topics.',
  sessions: 'Its calls arrive over sockets, where the gateway admits them.',
  calls: 'They go to services of the user, under the limits of a policy.',
}

/** The stated limits at which a burst is refused: `maxLeases`, and a replier's `maxMessages`. */
export const limits: Readonly<Record<string, number>> = {
  'locks with': 4_096,
  'semaphores acquire': 4_096,
  'barriers wait': 4_096,
  'transactions once': 4_096,
  'bus request': 1_000,
}
