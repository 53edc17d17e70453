import { reject } from 'althing/transactions'
import { type BlockUse, done, ttl } from './block-use.ts'

export const transactions: BlockUse = async ({ althing, ran, until }) => {
  const order = althing.workflows.open('order', async (saga, n: number) => {
    await saga.step('reserve', () => ran(`reserve ${n}`), { compensate: () => ran(`release ${n}`) })
    if (!(await saga.waitFor<boolean>('approval')))
      await saga.step('decline', () => Promise.reject(reject('declined')))
    return [n, await saga.waitFor<number>('note')]
  })
  const stock = althing.transactions.storeParticipant<number>({
    prepare: async (data, n) => data.put('stock/reserved', n),
    commit: async (_, n) => ran(`sell ${n}`),
  })
  const sale = althing.transactions.coordinator('sale', { stock }, { protocol: '2pc' })
  const pay = (key: string, n: number) => althing.transactions.once('pay', { key, keepFor: ttl }, () => n)
  // The first call starts the sweep of expired answers.
  await pay('first', 0)
  return {
    steps: {
      async start(id, n) {
        await order.start(n, { id })
        await until(async () => (await order.status(id)).steps.some(({ state }) => state === 'waiting'))
      },
      signal: (id, n) => order.signal(id, 'note', n),
      async sell(name, n) {
        await sale.start({ stock: n % 3 }, { id: `${name}${n % 3}` })
        await sale.result(`${name}${n % 3}`)
      },
      pay,
    },
    read: async (id) => [
      await order.signal(id, 'approval', id === '7'),
      await order.result(id).catch(({ code }) => code),
      await pay(id, -1),
    ],
  }
}

export const compute: BlockUse = async ({ althing, ran }) => {
  const machine = { cpu: 1, memory: '64MiB' } as const
  const task = { cpu: 1, memory: '1MiB' } as const
  const submitted = althing.atomics.value<number[]>('submitted')
  await althing.compute.configure({ policy: 'fifo' })
  return {
    steps: {
      async submit(_, n) {
        await althing.compute.submit('later', n, { ...task, id: `${n}` })
        await submitted.update((all = []) => [...all, n])
      },
      async checkpoint(name, n) {
        const checkpoint = await althing.compute.checkpoint(name)
        const { state } = checkpoint
        await checkpoint.save(n)
        return state
      },
    },
    async read() {
      const order: number[] = []
      const later = (n: number): number => {
        ran(`${n}`)
        return order.push(n)
      }
      await using _worker = await althing.compute.work({ ...machine, tasks: { later } })
      const results = await Promise.all(
        ((await submitted.get()) ?? []).map((n) => althing.compute.result(`${n}`)),
      )
      return [order, results]
    },
  }
}

export const actors: BlockUse = async ({ althing, ran, grows, until }) => {
  const accounts = althing.actors.open('accounts', {
    partitions: 2,
    state: { bookings: [] as number[] },
    methods: {
      book(self, n: number) {
        ran(`${n}`)
        self.set('bookings', [...self.state.bookings, n])
      },
      forward: (self, { to, n }: { to: string; n: number }) => self.tell(to, 'book', n),
      bookings: (self) => self.state.bookings,
      token: (self) => self.token,
    },
  })
  await accounts.host()
  grows('bank', await accounts.call('bank', 'token'))
  return {
    steps: {
      call: (id, n) => done(accounts.call(id, 'book', n)),
      async tell(id, n) {
        await accounts.call('bank', 'forward', { to: id, n })
        await until(async () => (await accounts.call(id, 'bookings')).includes(n))
      },
    },
    read: (id) => accounts.call(id, 'bookings'),
  }
}

export const resilience: BlockUse = ({ althing, until }) => {
  const limit = althing.resilience.limit('exports', { calls: 1, every: '100d', shared: true, aloneShare: 0 })
  const isAllowed = async (n: number) => (await limit.take(`${n}`)).waitMs === 0
  const spent = (name: string) => althing.atomics.value<number[]>(`spent-${name}`)
  return {
    steps: {
      async spend(name, n) {
        // The limit refuses while the store is slow.
        await until(() => isAllowed(n))
        await spent(name).update((all = []) => [...all, n])
      },
    },
    read: async (name) => Promise.all(((await spent(name).get()) ?? []).map(isAllowed)),
  }
}

/** Calls store nothing of their own. They read the instances of discovery, and this service has none. */
export const calls: BlockUse = ({ althing }) => ({
  steps: {},
  read: () =>
    althing.calls
      .to('nobody')
      .call('GET /')
      .catch(({ code }) => code),
})
