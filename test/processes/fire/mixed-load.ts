import { type Althing, isAlthingError, open } from 'althing'
import { expect } from 'vitest'
import { eventually, pause } from '../support/eventually.ts'
import { timeout, world } from '../support/node-cluster.ts'

interface Kind {
  write(althing: Althing, id: string): Promise<unknown>
  /** Rejects unless each of these writes is stored, intact and once. */
  audit(althing: Althing, ids: readonly string[]): Promise<void>
}

const contentOf = (id: string): Buffer => Buffer.alloc(70_000, id)
const writerOf = (id: string): string => id.slice(0, id.indexOf('-'))
const topicOf = ({ topics }: Althing) => topics.open<string>('orders', { partitions: 2 })
const queueOf = ({ queues }: Althing, name: string) => queues.open<string>(name)

function work(althing: Althing, queue: string): void {
  queueOf(althing, queue).process(
    (job) => job.atEnd(althing.store.transaction().thenPut(`${queue}/${job.data}`, job.data)),
    { concurrency: 10 },
  )
}

async function expectWrittenOnce({ store }: Althing, prefix: string, ids: readonly string[]): Promise<void> {
  for (const id of ids)
    expect(await store.get(`${prefix}/${id}`), `${prefix}/${id}`).toMatchObject({ value: id, version: 1 })
}

function jobs(queue: string): Kind {
  return {
    write: (althing, id) => queueOf(althing, queue).add(id),
    async audit(althing, ids) {
      work(althing, queue)
      for (const id of ids)
        await eventually(`job ${id} of ${queue}`, () => althing.store.get(`${queue}/${id}`))
      await expectWrittenOnce(althing, queue, ids)
    },
  }
}

const kinds: Readonly<Record<string, Kind>> = {
  keys: {
    write: ({ store }, id) => store.put(`keys/${id}`, id),
    audit: (althing, ids) => expectWrittenOnce(althing, 'keys', ids),
  },
  jobs: jobs('jobs'),
  // This queue has no worker before the audit.
  backlog: jobs('backlog'),
  messages: {
    write: (althing, id) => topicOf(althing).publish(id, { key: writerOf(id) }),
    async audit(althing, ids) {
      const wanted = new Set(ids)
      const found: string[] = []
      for await (const { data } of topicOf(althing).read({ until: 'end' }))
        if (wanted.has(data)) found.push(data)
      const byWriter = (a: string, b: string): number => writerOf(a).localeCompare(writerOf(b))
      expect(found.toSorted(byWriter)).toEqual(ids.toSorted(byWriter))
    },
  },
  files: {
    write: ({ files }, id) => files.write(`/${id}`, contentOf(id)),
    async audit({ files }, ids) {
      for (const id of ids) expect(contentOf(id).equals(await files.read(`/${id}`)), `file ${id}`).toBe(true)
    },
  },
}

/** One write that the cluster acknowledged. */
export interface Receipt {
  readonly kind: string
  readonly id: string
}

/** Applications that write keys, jobs, messages and files all the while, and keep the receipts. */
export class MixedLoad implements AsyncDisposable {
  readonly failures: { readonly kind: string; readonly code: string; readonly message: string }[] = []
  readonly #receipts: Receipt[] = []
  readonly #clients: readonly Althing[]
  readonly #writers: readonly Promise<void>[]
  #isOver = false

  /** Starts one application for each release's `open`. */
  static async start(url: string, opens: readonly (typeof open)[] = [open]): Promise<MixedLoad> {
    return new MixedLoad(await Promise.all(opens.map((each) => each(url, { world, timeout }))))
  }

  private constructor(clients: readonly Althing[]) {
    this.#clients = clients
    for (const althing of clients) work(althing, 'jobs')
    this.#writers = clients.flatMap((althing, writer) =>
      Object.entries(kinds).map(([name, kind]) =>
        this.#repeat(name, writer, (id) => kind.write(althing, id)),
      ),
    )
  }

  receipts(): readonly Receipt[] {
    return [...this.#receipts]
  }

  /** Resolves when each application has `count` more receipts of each kind. */
  async served(count = 5): Promise<void> {
    const from = this.#receipts.length
    for (const writer of this.#clients.keys())
      for (const name of Object.keys(kinds))
        await eventually(`application ${writer} writes ${name}`, () => {
          const own = this.#receipts
            .slice(from)
            .filter(({ kind, id }) => kind === name && writerOf(id) === `${writer}`)
          const lastFailure = this.failures.findLast(({ kind }) => kind === name)
          expect(own.length, lastFailure?.message).toBeGreaterThanOrEqual(count)
          return true
        })
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#writers)
    await Promise.all(this.#clients.map((althing) => althing.close()))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #repeat(kind: string, writer: number, write: (id: string) => Promise<unknown>): Promise<void> {
    for (let n = 0; !this.#isOver; n++) {
      const id = `${writer}-${n}`
      try {
        await write(id)
        this.#receipts.push({ kind, id })
      } catch (error) {
        if (!isAlthingError(error)) throw error
        this.failures.push({ kind, code: error.code, message: error.message })
      }
      await pause(200)
    }
  }
}

/** Rejects unless the cluster has the write of each receipt, and takes a new one of each kind. */
export async function audit(url: string, receipts: readonly Receipt[]): Promise<void> {
  await using althing = await open(url, { world, timeout: '2m' })
  const id = `audit-${crypto.randomUUID()}`
  for (const [name, kind] of Object.entries(kinds)) {
    const ids = receipts.filter((each) => each.kind === name).map((each) => each.id)
    expect(ids, name).not.toEqual([])
    await kind.write(althing, id)
    await kind.audit(althing, [...ids, id])
  }
}
