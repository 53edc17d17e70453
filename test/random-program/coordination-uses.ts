import { type BlockUse, done, ttl } from './block-use.ts'

const bytes = (n: number): Uint8Array => Buffer.from(String(n))

export const locks: BlockUse = ({ althing, grows }) => ({
  steps: {
    write: (name, n) =>
      althing.locks.with(name, async ({ token, fence }) => {
        grows(name, token)
        await althing.store.put(`locked/${name}`, n, { fence })
      }),
    async force(name, n) {
      grows(name, (await althing.locks.acquire(name, { owner: `stuck-${n}` })).token)
      await althing.locks.forceRelease(name, { by: 'ann', reason: `${n}` })
    },
  },
  read: async (name) => (await althing.locks.forcedReleases(name)).map(({ reason }) => reason),
})

export const elections: BlockUse = ({ althing, grows }) => ({
  steps: {
    async lead(name, n) {
      const leadership = await althing.elections.campaign(name, { candidate: `c${n}` })
      grows(name, leadership.term)
      await leadership.resign()
    },
  },
  read: (name) => althing.elections.leader(name),
})

export const semaphores: BlockUse = ({ althing, grows }) => ({
  steps: {
    setLimit: (name, n) => done(althing.semaphores.setLimit(name, n + 1, { by: 'ann', reason: `${n}` })),
    async acquire(name) {
      await using permit = await althing.semaphores.acquire(name, { limit: 3 })
      grows(name, permit.token)
    },
  },
  read: async (name) => (await althing.semaphores.limitChanges(name)).map(({ reason }) => reason),
})

export const discovery: BlockUse = ({ althing }) => ({
  steps: {
    register: (_, n) =>
      done(althing.discovery.register({ service: 'api', id: `i${n}`, address: `127.0.0.1:${n + 1}` })),
  },
  read: async () => (await althing.discovery.instances('api')).map(({ id }) => id),
})

export const cron: BlockUse = async ({ althing, ran, until }) => {
  const history = async () =>
    (await althing.cron.history('report')).map(({ outcome, result }) => [outcome, result])
  let result = 0
  const run = (): number => {
    ran(`${result}`)
    return result
  }
  await althing.cron.schedule({ name: 'report', every: '365d', run })
  return {
    steps: {
      async runNow(_, n) {
        result = n
        await althing.cron.runNow('report')
        await until(async () => (await history()).some(([, each]) => each === `${n}`))
      },
    },
    read: history,
  }
}

export const config: BlockUse = ({ althing }) => ({
  steps: {
    set: (_, n) => done(althing.config.set('shop', { [`key${n % 3}`]: n }, { author: `a${n}` })),
    rollback: (_, n) => done(althing.config.rollback('shop', 1, { author: `a${n}` })),
  },
  read: async () => [
    (await althing.config.get('shop')).stable.values,
    (await althing.config.history('shop')).map(({ version, author }) => [version, author]),
  ],
})

export const ids: BlockUse = ({ althing, grows }) => {
  const invoices = althing.ids.segment('invoices', { step: 3 })
  return {
    steps: {
      segment: async () => grows('invoices', await invoices.nextAsync()),
      async snowflake() {
        await using orders = await althing.ids.snowflake('orders')
        grows('orders', await orders.nextAsync())
      },
    },
  }
}

export const barriers: BlockUse = ({ althing }) => ({
  steps: {
    async pass(name) {
      const passages = await Promise.all([1, 2].map(() => althing.barriers.wait(name, { parties: 2 })))
      return passages.map(({ index }) => index).toSorted((a, b) => a - b)
    },
  },
})

export const latches: BlockUse = ({ althing }) => ({
  steps: {
    create: (name) => althing.latches.create(name, 4, name === '7' ? { keepFor: ttl } : {}),
    countDown: (name, n) => althing.latches.countDown(name, { party: `p${n % 5}` }),
  },
  read: (name) => althing.latches.state(name),
})

export const counters: BlockUse = ({ althing }) => ({
  steps: { add: (name, n) => althing.counters.add(name, n), increment: (name) => althing.counters.add(name) },
  read: (name) => althing.counters.get(name),
})

export const atomics: BlockUse = ({ althing }) => ({
  steps: {
    update: (name, n) => done(althing.atomics.value<number[]>(name).update((all = []) => [...all, n])),
  },
  read: (name) => althing.atomics.value(name).get(),
})

export const tree: BlockUse = ({ althing, grows }) => ({
  steps: {
    create: (name, n) => althing.tree.create(`/${name}`, bytes(n)),
    sequential: (name, n) => althing.tree.create(`/${name}/s-`, bytes(n), { sequential: true }),
    child: (name, n) => althing.tree.create(`/${name}/${n}`, bytes(n)),
    async set(name, n) {
      const { version } = (await althing.tree.getData(`/${name}`)).stat
      await althing.tree.setData(`/${name}`, bytes(n), { version })
      grows(name, (await althing.tree.getData(`/${name}`)).stat.mzxid)
      return version
    },
    async delete(name) {
      await althing.tree.delete(`/${name}/${(await althing.tree.children(`/${name}`)).names.at(-1)}`)
    },
  },
  async read(name) {
    const paths = ['', ...(await althing.tree.children(`/${name}`)).names.map((child) => `/${child}`)]
    const nodes = await Promise.all(paths.map((path) => althing.tree.getData(`/${name}${path}`)))
    return nodes
      .toSorted((a, b) => a.stat.czxid - b.stat.czxid)
      .map(({ data, stat }) => [Buffer.from(data).toString(), stat.version, stat.cversion, stat.numChildren])
  },
})
