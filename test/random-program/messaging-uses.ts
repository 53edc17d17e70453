import type { Althing } from 'althing'
import type { Flow } from 'althing/streams'
import { z } from 'zod'
import { type BlockUse, done, ttl } from './block-use.ts'

/** Resolves with the data of all waiting jobs, in the order they ran. */
async function workOff(althing: Althing, name: string): Promise<unknown[]> {
  const order: unknown[] = []
  const queue = althing.queues.open(name)
  const worker = queue.process(({ data, attempt }) => order.push([data, attempt]), { concurrency: 1 })
  await queue.drained()
  await worker.drain()
  return order
}

async function messagesOf(althing: Althing, topic: string): Promise<unknown[]> {
  const messages = []
  for await (const { key, data } of althing.topics.open(topic).read({ until: 'end' }))
    messages.push([key, data])
  return messages
}

export const queues: BlockUse = ({ althing, ran, until }) => {
  const worked = althing.queues.open<number>('worked', { attempts: 1 })
  worked.process(({ data }) => {
    ran(`${data}`)
    if (data < 0) throw new Error('no paper')
    return data
  })
  const timed = althing.queues.open('timed')
  return {
    steps: {
      add: (name, n) => done(althing.queues.open(name).add(n, { id: `${n}`, priority: n % 2 })),
      async addWithKey(name, n) {
        for (const id of [`${n}-create`, `${n}-pay`, `${n}-cancel`])
          await althing.queues.open(name).add(id, { key: 'order', id })
      },
      addAgain: async (name, n) => (await althing.queues.open(name).add(n, { id: `same-${n % 2}` })).isNew,
      delay: (name, n) => done(timed.add(n, { id: name, delay: ttl })),
      run: async (name, n) => (await worked.add(n, { id: `${name}-${n % 2}` })).result(),
      async fail(_, n) {
        await worked.add(-1 - n, { id: `dead-${n}` })
        await until(async () => (await althing.queues.overview.job('worked', `dead-${n}`)).state === 'dead')
      },
    },
    async read(name) {
      const summary = (await althing.queues.overview.list()).find((each) => each.name === 'worked')
      const { state } = await althing.queues.overview.job('timed', name)
      return [await workOff(althing, name), summary?.dead, state]
    },
  }
}

export const bus: BlockUse = async ({ althing }) => {
  await althing.bus.reply<number>('double', ({ data }) => 2 * data)
  const exchange = althing.bus.exchange('orders')
  return {
    steps: {
      bind: (name, n) => done(exchange.bind(`bound-${name}`, `orders.${n % 2}`)),
      publish: (_, n) => done(exchange.publish(`orders.${n % 2}`, n)),
      request: (_, n) => althing.bus.request('double', n),
    },
    read: (name) => workOff(althing, `bound-${name}`),
  }
}

export const topics: BlockUse = async ({ althing, until }) => {
  const orders = althing.topics.open<number>('orders')
  const accounts = althing.topics.events('accounts', {
    types: { paid: { schema: z.number() } },
    partitions: 1,
  })
  const load = (name: string) =>
    accounts.load(name, {
      initial: (): number[] => [],
      apply: (all, { data }) => [...all, data],
      snapshot: { name: 'payments', every: 2 },
    })
  await althing.topics.open('prices').describe()
  althing.topics.feed('prices', { prefix: 'prices/' })
  althing.topics.sink('prices', { prefix: 'copy/' })
  return {
    steps: {
      publish: async (key, n) => (await orders.publish(n, { key })).offset,
      async consume(_, n) {
        await orders.publish(n)
        const consumer = orders.consume('billing', { commit: 'manual' })
        for await (const message of consumer) {
          await consumer.commit(message)
          return [message.offset, message.data]
        }
        return undefined
      },
      async append(name, data) {
        const expectedVersion = (await load(name)).state.length
        await accounts.append(name, [{ type: 'paid', data }], { expectedVersion })
      },
      async feed(name, n) {
        await althing.store.put(`prices/${name}`, n)
        await until(async () => (await althing.store.get(`copy/prices/${name}`))?.value === n)
      },
    },
    read: async (name) => ({
      orders: await messagesOf(althing, 'orders'),
      feed: await messagesOf(althing, 'prices'),
      events: (await load(name)).state,
    }),
  }
}

export const streams: BlockUse = async ({ althing, ran, until }) => {
  const clicks = althing.topics.open<{ page: string; n: number }>('clicks')
  const pipeline = (flow: Flow): void =>
    flow
      .from(clicks)
      .keyBy(({ page }) => page)
      .aggregate('seen', {
        initial: (): number[] => [],
        add(all, { n }) {
          ran(`${n}`)
          return [...all, n]
        },
        result: (all) => all.length,
      })
      .to(althing.topics.open('totals'))
  await althing.streams.run('clicks', pipeline, {
    partitions: 1,
    commitEvery: '100ms',
    delivery: 'at-least-once',
  })
  const seen = async (page: string) =>
    (await althing.streams.state('clicks', 'seen', page)) as number[] | undefined
  return {
    steps: {
      async click(page, n) {
        await clicks.publish({ page, n })
        await until(async () => (await seen(page))?.includes(n))
      },
    },
    read: seen,
  }
}

export const sessions: BlockUse = ({ althing, ran, until }) => {
  const chat = althing.sessions.open<{ said: string[] }>('chat', {
    durable: true,
    keepFor: '1h',
    state: () => ({ said: [] }),
    receive(session, message) {
      ran(String(message))
      session.state.said.push(String(message))
      session.send(session.state.said.join())
    },
  })
  /** Reconnects, sends one message, and resolves with the answer. */
  async function say(user: string, n: number): Promise<unknown> {
    const browser = althing.atomics.value<{ session?: string | undefined; received: number }>(
      `browser-${user}`,
    )
    const known = (await browser.get()) ?? { received: 0 }
    const frames: { type: string; session?: string; data?: unknown }[] = []
    const socket = new EventTarget()
    const send = (frame: object) =>
      socket.dispatchEvent(new MessageEvent('message', { data: JSON.stringify(frame) }))
    chat.accept({
      addEventListener: (type: string, listener: unknown) =>
        socket.addEventListener(type, listener as () => void),
      send: (text) => void frames.push(JSON.parse(text)),
      close: (code, reason) => void frames.push({ type: 'message', data: `closed: ${code} ${reason}` }),
    })
    send({ type: 'open', version: 1, ...known })
    await until(() => frames[0])
    const session = frames[0]?.session
    if (session !== (known.session ?? session)) return 'the session is lost'
    send({ type: 'message', number: known.received + 1, data: `${n}` })
    const answer = () => frames.find(({ type }) => type === 'message')?.data
    await until(answer)
    await browser.set({ session, received: known.received + 1 })
    return answer()
  }
  return { steps: { say } }
}
