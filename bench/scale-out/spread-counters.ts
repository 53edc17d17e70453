import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, open } from 'althing'
import { eventually } from '../../test/engines/servers/server-process.ts'
import { callEach, note } from '../actors/counters.ts'
import type { MeteredStore } from './metered-store.ts'

export const counterCount = 4_000
const settleMs = 120_000

function openCounters({ actors }: Althing) {
  return actors.open('counters', {
    state: { counter: { count: 0, note } },
    methods: {
      get: (self) => self.state.counter.count,
      add: (self, other?: string) => {
        self.set('counter', { count: self.state.counter.count + 1, note })
        if (other !== undefined) self.tell(other, 'add')
      },
    },
  })
}

/** Counters on two hosts, each with its own connections. Without homes, they are stored in the directory. */
export class SpreadCounters {
  readonly #clients: Althing[] = []
  readonly #handles: ReturnType<typeof openCounters>[] = []
  #calls = 0
  #expected = 0

  async start(directory: MeteredStore, stores: readonly MeteredStore[]): Promise<void> {
    await Promise.all([directory, ...stores].map((store) => store.reset()))
    const homes = Object.fromEntries(stores.map(({ url }, i) => [`home-${i}`, url]))
    for (let i = 0; i < 2; i++) this.#clients.push(await open(directory.url, { homes }))
    this.#handles.push(...this.#clients.map(openCounters))
    if (stores.length > 0) await this.#handle.setHomes(Object.keys(homes))
    const hosts = await Promise.all(this.#handles.map((each) => each.host({ idle: '1h' })))
    await eventually('the hosts share the partitions', settleMs, async () => {
      if (hosts.some(({ partitions }) => partitions !== 32)) throw new Error('not yet')
    })
    await this.audit()
  }

  /** Offers a fixed rate, whatever the latency. */
  async offer(rate: number, seconds: number, tellEvery: number): Promise<void> {
    const startMs = performance.now()
    const calls: Promise<unknown>[] = []
    const failures: unknown[] = []
    for (let elapsed = 0; elapsed < seconds;) {
      await sleep(50)
      elapsed = Math.min(seconds, (performance.now() - startMs) / 1_000)
      while (calls.length < rate * elapsed)
        calls.push(this.#add(tellEvery).catch((error: unknown) => failures.push(error)))
    }
    await Promise.all(calls)
    if (failures.length > 0) throw failures[0]
  }

  /** Calls per second from callers that wait for their answers. The time includes delivering all tells. */
  async saturate(callers: number, seconds: number, tellEvery: number): Promise<number> {
    const [startMs, before] = [performance.now(), this.#calls]
    const keepCalling = async (): Promise<void> => {
      while (performance.now() - startMs < 1_000 * seconds) await this.#add(tellEvery)
    }
    await Promise.all(Array.from({ length: callers }, keepCalling))
    if (tellEvery > 0) await this.delivered()
    return (1_000 * (this.#calls - before)) / (performance.now() - startMs)
  }

  async delivered(): Promise<void> {
    await eventually('all tells are delivered', settleMs, async () => {
      const [kind] = (await this.#clients[0]?.actors.overview()) ?? []
      if (kind?.tells !== 0) throw new Error(`${kind?.tells} are pending`)
    })
  }

  /** Fails unless the counters add up to the acknowledged calls and their tells. Wakes every counter. */
  async audit(): Promise<void> {
    await eventually('the counters add up', settleMs, async () => {
      const sum = await callEach((id) => this.#handle.call(id, 'get'), 'get', counterCount)
      if (sum !== this.#expected) throw new Error(`their sum is ${sum}, not ${this.#expected}`)
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((each) => each.close()))
  }

  get #handle(): ReturnType<typeof openCounters> {
    return this.#handles[this.#calls % this.#handles.length] as ReturnType<typeof openCounters>
  }

  /** `tellEvery`: one call in so many also tells another counter. 0 means none. */
  async #add(tellEvery: number): Promise<void> {
    const call = this.#calls++
    const tells = tellEvery > 0 && call % tellEvery === 0
    const other = tells ? `c${((call / tellEvery) * 1_009 + 1) % counterCount}` : undefined
    await this.#handle.call(`c${(call * 7_919) % counterCount}`, 'add', other)
    this.#expected += tells ? 2 : 1
  }
}
