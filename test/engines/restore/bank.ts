// An application that records each payment in every stateful block, so that each block can be audited against one ledger.
import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, open } from 'althing'
import { postgres } from 'althing/transactions'
import { createNodeWorld } from 'althing/world'
import pg from 'pg'
import { LoopThreads } from '../loop-threads.ts'
import { s3Login } from '../servers/s3-server.ts'

export interface Urls {
  readonly store: string
  readonly home?: string
  readonly log?: string
  readonly blobs?: string
}

export interface BankOptions {
  /** Keeps the topics of several banks apart on one Kafka. */
  readonly name: string
  /** How far its wall clock is ahead. */
  readonly aheadMs?: number
  readonly mayRepeat?: boolean
  readonly only?: readonly string[]
}

interface Book {
  pay(payment: number): Promise<unknown>
  read(): Promise<readonly unknown[]>
}

interface Context extends BankOptions {
  readonly althing: Althing
  readonly urls: Urls
  readonly pool: pg.Pool
  /** Adds to a list in the store. Handlers run at least once, so only a repeat of the settled payments 1 and 2 counts. */
  note(this: void, payment: number): Promise<unknown>
  notes(this: void): Promise<number[]>
  stop(this: void, error: unknown): void
}

const ttl = '10s'
const digits = (number: unknown): number[] => Array.from(String(number)).map(Number).filter(Boolean)

const books: Record<string, (context: Context) => Promise<Book>> = {
  keys: async ({ note, notes }) => ({ pay: note, read: notes }),
  counters: async ({ althing: { counters } }) => ({
    pay: (payment) => counters.add('paid', payment * 10 ** (6 - payment)),
    read: async () => digits(await counters.get('paid')),
  }),
  config: async ({ althing: { config }, note, notes }) => ({
    pay: (payment) =>
      config.set(`payment-${payment}`, { payment }, { author: 'bank' }).then(() => note(payment)),
    read: async () =>
      Promise.all(
        (await notes()).map(async (each) => {
          await using settings = config.open(`payment-${each}`)
          await settings.ready
          return settings.get('payment')
        }),
      ),
  }),
  cron: async ({ althing: { cron } }) => ({
    pay: (payment) => cron.schedule({ name: String(payment), schedule: '0 0 29 2 *', run: () => {} }),
    read: async () => (await cron.list()).map(({ name }) => Number(name)),
  }),
  async queues({ althing, note, notes }) {
    const queue = althing.queues.open<number>('payments')
    queue.process(async ({ data }) => void (await note(data)))
    return { pay: async (payment) => queue.result((await queue.add(payment)).id), read: notes }
  },
  async workflows({ althing, note, notes }) {
    const flow = althing.workflows.open('pay', async (saga, payment: number) => {
      await saga.step('book', async () => void (await note(payment)))
    })
    return { pay: (payment) => flow.run(payment, { id: String(payment) }), read: notes }
  },
  async outbox({ althing: { transactions }, pool }) {
    const database = postgres(pool)
    await pool.query('create table if not exists received (payment int primary key)')
    const [outbox, inbox] = [await transactions.outbox('paid', database), await transactions.inbox(database)]
    outbox.relay({
      to: {
        send: ({ id, data }) =>
          inbox.once(id, (client) => client.query('insert into received values ($1)', [data])),
      },
    })
    return {
      pay: (data) => database.transaction((client) => outbox.add(client, { topic: 'paid', data })),
      read: async () => (await pool.query('table received order by 1')).rows.map(({ payment }) => payment),
    }
  },
  async actors({ althing, urls }) {
    const accounts = althing.actors.open('accounts', {
      partitions: 2,
      timeout: '1m',
      state: { paid: [] as number[] },
      methods: {
        pay: (self, payment: number) => self.tell('bob', 'credit', payment),
        credit: (self, payment: number) => self.set('paid', [...self.state.paid, payment]),
        paid: (self) => self.state.paid,
      },
    })
    await accounts.host({ ttl, listen: '127.0.0.1:0' })
    if (urls.home !== undefined) await accounts.setHomes(['east'])
    return {
      pay: (payment) => accounts.call('ada', 'pay', payment),
      read: () => accounts.call('bob', 'paid'),
    }
  },
  async groups({ althing, name, note, notes, stop }) {
    const topic = althing.topics.open<number>(`${name}-payments`)
    const consumer = topic.consume('billing', { ttl, commitEvery: '50ms' })
    const consume = async () => {
      for await (const { data } of consumer) await note(data)
    }
    consume().catch(stop)
    const isCommitted = async () => (await topic.groups())[0]?.lag.total === 0
    return {
      pay: (payment) => topic.publish(payment),
      read: async () => ((await isCommitted()) ? notes() : []),
    }
  },
  async events({ althing, name }) {
    const events = althing.topics.events(`${name}-events`, { types: { paid: {} } })
    const projection = events.projection('paid', {
      apply: async ({ data }, state) =>
        state.put('all', [...((await state.get<unknown[]>('all')) ?? []), data]),
    })
    projection.start({ ttl })
    const fold = { initial: () => 0, apply: (count: number) => count + 1 }
    await projection.caughtUp()
    return {
      pay: (data) => events.execute('ada', fold, () => [{ type: 'paid', data }]),
      read: async () =>
        projection.caughtUp().then(async () => (await events.readModel<number[]>('paid').get('all')) ?? []),
    }
  },
  async streams({ althing: { topics, streams }, urls, name, mayRepeat, stop }) {
    const [from, to] = [topics.open<number>(`${name}-in`), topics.open<number>(`${name}-out`)]
    const delivery = mayRepeat === true || urls.store.startsWith('redis') ? 'at-least-once' : 'exactly-once'
    const job = await streams.run(name, (flow) => flow.from(from).to(to), {
      ttl,
      delivery,
      commitEvery: '200ms',
    })
    job.done.catch(stop)
    const read = async () => {
      const found: number[] = []
      for await (const { data } of to.read({ until: 'end' })) found.push(data)
      return found
    }
    return { pay: (payment) => from.publish(payment), read }
  },
  files: async ({ althing: { files } }) => ({
    pay: (payment) => files.write(`/${payment}`, String(payment)),
    async read() {
      await files.collect()
      const found: number[] = []
      for (const path of ['/1', '/2', '/3', '/4', '/5', '/6'])
        if (await files.stat(path)) found.push(Number(Buffer.from(await files.read(path))))
      return found
    },
  }),
}

/** The errors with which a block may stop. Each says what is lost, or what to do. */
const loud =
  /`althing |Rebuild it|has lost messages|ends at offset|none of their contents|there is no blob|another main store/

/** A failover ends leases. A call that meets one changes nothing. */
function retried<T>(call: () => Promise<T>): Promise<T> {
  return call().catch((error: { readonly code?: string }) =>
    /^(lost|lease-not-found)$/.test(error.code ?? '') ? call() : Promise.reject(error),
  )
}

export class Bank {
  /** Why each stopped block has stopped. */
  readonly stops = new Map<string, string>()
  hasPostponedCollection = false
  readonly #books = new Map<string, Promise<Book>>()
  #althing!: Althing
  #pool!: pg.Pool
  #closing: Promise<void> | undefined

  static async open(urls: Urls, options: BankOptions): Promise<Bank> {
    const bank = new Bank()
    const log = (level: string, message: string, fields?: object): void => {
      const text = message + JSON.stringify(fields)
      bank.hasPostponedCollection ||= message.startsWith('garbage collection of files waits')
      if (level === 'debug' || !loud.test(JSON.stringify(fields))) return
      if (text.includes('adopt-homes')) bank.stops.set('actors', text)
      if (text.includes('projection') && /`althing|Rebuild/.test(text)) bank.stops.set('events', text)
    }
    const real = createNodeWorld({ dataFolder: '.', logger: { log } })
    const clock = {
      monotonicMs: () => real.clock.monotonicMs(),
      wallMs: () => Date.now() + (options.aheadMs ?? 0),
    }
    const isRedis = urls.store.startsWith('redis')
    const althing = await open(urls.store, {
      world: { ...real, clock, threads: new LoopThreads(real) },
      timeout: '1m',
      homes: { east: urls.home },
      log: urls.log,
      blobs: urls.blobs === undefined ? undefined : { url: urls.blobs, ...s3Login },
      accept: isRedis ? ['linearizable', 'lease-survives-failover', 'fencing', 'durable'] : [],
    })
    bank.#althing = althing
    bank.#pool = new pg.Pool({ connectionString: urls.store.replace(/@[^/]*,/, '@') }).on('error', () => {})
    for (const [block, start] of Object.entries(books)) {
      if (options.only?.includes(block) === false || (isRedis && /files|outbox/.test(block))) continue
      const list = althing.atomics.value<number[]>(block)
      const book = start({
        ...options,
        althing,
        urls,
        pool: bank.#pool,
        note: (payment) =>
          list.update((before = []) =>
            payment > 2 && before.includes(payment) ? before : [...before, payment].sort((a, b) => a - b),
          ),
        notes: async () => (await list.get()) ?? [],
        stop: (error) => void bank.stops.set(block, String(error)),
      })
      bank.#books.set(block, book)
    }
    await bank.#each(async () => {})
    return bank
  }

  async pay(...payments: readonly number[]): Promise<void> {
    for (const payment of payments) await this.#each((book) => retried(() => book.pay(payment)))
  }

  /** Waits until each block has exactly the expected payments, or has stopped. Returns those that have stopped. */
  async audit(expected: (block: string) => readonly number[]): Promise<string[]> {
    await this.#each(async (book, block) => {
      for (let tries = 0; !this.stops.has(block); tries++) {
        const found = (await book.read()).join()
        if (found === expected(block).join()) return
        if (tries === 160) throw new Error(`has the payments ${found}, not ${expected(block).join()}`)
        await sleep(Math.min(500, 20 * tries))
      }
    })
    return [...this.stops.keys()].sort()
  }

  async token(): Promise<number> {
    await using lock = await retried(() => this.#althing.locks.acquire('ledger'))
    return lock.token
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#althing.close().then(() => this.#pool.end()))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #each(work: (book: Book, block: string) => Promise<unknown>): Promise<void> {
    const busy = new Set([...this.#books.keys()].filter((block) => !this.stops.has(block)))
    for (const block of busy)
      void this.#books
        .get(block)
        ?.then((book) => work(book, block))
        .then(
          () => busy.delete(block),
          (error: unknown) => this.stops.has(block) || this.stops.set(block, String(error)),
        )
    for (let waits = 0; [...busy].some((block) => !this.stops.has(block)); waits++) {
      if (waits === 5_000) throw new Error(`stalled in silence: ${[...busy].join()}`)
      await sleep(20)
    }
    const wrong = [...this.stops].filter(([, text]) => !loud.test(text))
    if (wrong.length > 0) throw new Error(wrong.join('\n'))
  }
}
