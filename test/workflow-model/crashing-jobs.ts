import type { KeyedJobs, Write } from '../../src/blocks/workflows/storage/keyed-jobs.ts'
import type { RunJob, Wake } from '../../src/blocks/workflows/storage/run-jobs.ts'
import type { RunCommit } from '../../src/blocks/workflows/storage/run-store.ts'
import type { TableJobs } from '../../src/blocks/workflows/storage/run-tables.ts'
import { decorated } from '../../src/core/base/decorated.ts'
import { AlthingError } from '../../src/core/contracts/errors.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import type { Random } from '../../src/core/contracts/world.ts'
import type { VirtualLoop } from './virtual-loop.ts'

interface Job extends Wake {
  attempt: number
  isDue: boolean
  dueMs: number
  lost?: AbortController | undefined
  client?: Client | undefined
}

/** One process. */
export interface Client {
  isCutOff: boolean
}

interface Worker {
  readonly client: Client
  readonly queue: string
  handle(job: RunJob): Promise<void>
}

export interface JobHooks {
  readonly crashes: readonly number[]
  readonly outageAt: number | undefined
  /** A task has failed because of the outage. */
  onGiveUp(): void
  onCrash(): void
  onJob(wake: Wake): void
  onCommit(write: Write): Promise<void>
  onTableCommit(commit: RunCommit): Promise<void>
}

const outage = new AlthingError('unavailable', 'the store is away', { outcome: 'unknown' })
export const cutOff = new AlthingError('unavailable', 'this process is cut off', { outcome: 'none' })
/** With the default `maxOutage`. */
const leaseMs = 65_000

/** The queue's contract without its leases, which would cost more than the workflows. The simulator tests the real queue. */
export class CrashingJobs implements KeyedJobs, TableJobs {
  readonly #store: Store
  readonly #loop: VirtualLoop
  readonly #random: Random
  readonly #hooks: JobHooks
  readonly #jobs = new Set<Job>()
  #workers: Worker[] = []
  #ids = 0
  #commits = 0
  #isDraining = false

  constructor(store: Store, loop: VirtualLoop, random: Random, hooks: JobHooks) {
    this.#store = store
    this.#loop = loop
    this.#random = random
    this.#hooks = hooks
  }

  get isEmpty(): boolean {
    return this.#jobs.size === 0
  }

  newId(): string {
    return String(++this.#ids).padStart(36, '0')
  }

  async write(write: Write, wake: Wake): Promise<boolean> {
    await this.#latency()
    if (!(await this.#store.txn(write)).succeeded) return false
    this.add(wake)
    return true
  }

  /** The tables stage no job. `add` follows each of their commits instead. */
  additionsOf(): [] {
    return []
  }

  add(wake: Wake | undefined): void {
    if (wake === undefined) return
    this.#hooks.onJob(wake)
    const job = { ...wake, attempt: 0, isDue: false, dueMs: this.#loop.wallMs() + (wake.delayMs ?? 0) }
    this.#jobs.add(job)
    this.#schedule(job, wake.delayMs ?? 0)
  }

  async remove(_queue: string, id: string): Promise<void> {
    for (const job of this.#jobs) if (job.id === id && job.lost === undefined) this.#jobs.delete(job)
  }

  async interrupt(): Promise<void> {
    this.crash()
  }

  work(
    queue: string,
    _concurrency: number,
    handle: Worker['handle'],
    _store?: unknown,
    _options?: unknown,
    client = { isCutOff: false },
  ): void {
    this.#workers.push({ client, queue, handle })
    this.#startDue()
  }

  /** The store and the queue as one process reaches them. */
  reachedBy(client: Client): { readonly store: Store; readonly jobs: KeyedJobs } {
    const reach = <T>(call: () => Promise<T>): Promise<T> =>
      client.isCutOff ? Promise.reject(cutOff) : call()
    const store = decorated<Store>(this.#store, {
      txn: (...args) => reach(() => this.#store.txn(...args)),
      range: (...args) => reach(() => this.#store.range(...args)),
    })
    const jobs = decorated<CrashingJobs>(this, {
      write: (...args) => reach(() => this.write(...args)),
      advancing: (...args) => reach(() => this.advancing(...args)),
      work: (queue, concurrency, handle) =>
        this.work(queue, concurrency, handle, undefined, undefined, client),
      close: async () => void (this.#workers = this.#workers.filter((each) => each.client !== client)),
    })
    return { store, jobs }
  }

  /** Its steps go on, and it loses its jobs if its lease ends meanwhile. */
  async cutOff(client: Client, forMs: number): Promise<void> {
    client.isCutOff = true
    await this.#loop.sleep(Math.min(forMs, leaseMs))
    for (const job of forMs > leaseMs ? this.#jobs : []) if (job.client === client) job.lost?.abort(cutOff)
    await this.#loop.sleep(Math.max(0, forMs - leaseMs))
    client.isCutOff = false
    this.#startDue()
  }

  get isIdle(): boolean {
    return [...this.#jobs].every(({ lost }) => lost === undefined)
  }

  /** Returns what puts these jobs back in place of all others. Call both while it is idle. */
  backUp(): () => void {
    const saved = [...this.#jobs].map((job) => ({ ...job }))
    return () => {
      this.#jobs.clear()
      for (const job of saved) this.add({ ...job, delayMs: Math.max(0, job.dueMs - this.#loop.wallMs()) })
    }
  }

  /** Ends a rolling deploy. */
  keepFirstWorker(): void {
    this.#workers = this.#workers.slice(0, 1)
  }

  committing<Outcome>(write: Write, commit: () => Promise<Outcome>): Promise<Outcome> {
    return this.#withFaults(async () => {
      const outcome = await commit()
      if (outcome !== undefined) await this.#hooks.onCommit(write)
      return outcome
    })
  }

  advancing(commit: RunCommit, send: () => Promise<boolean>): Promise<boolean> {
    return this.#withFaults(async () => {
      if (!(await send())) return false
      this.add(commit.wake)
      await this.#hooks.onTableCommit(commit)
      return true
    })
  }

  async #withFaults<Outcome>(commit: () => Promise<Outcome>): Promise<Outcome> {
    const crashes = this.#hooks.crashes.includes(++this.#commits)
    const fails = crashes || this.#commits === this.#hooks.outageAt
    await this.#latency()
    if (!fails || this.#random.float() < 0.5) {
      const outcome = await commit()
      if (!fails) return await this.#latency().then(() => outcome)
    }
    if (!crashes) throw outage
    this.crash()
    throw new Error('the worker has crashed')
  }

  crash(): void {
    this.#hooks.onCrash()
    for (const { lost } of this.#jobs) lost?.abort(new Error('the worker has crashed'))
  }

  isDraining(): boolean {
    return this.#isDraining
  }

  /** Another worker takes over once the active jobs have ended. */
  async drain(): Promise<void> {
    this.#isDraining = true
    this.#startDue()
  }

  async close(): Promise<void> {}

  schedules(): never {
    throw new Error('programs have no schedules')
  }

  #latency(): Promise<void> {
    return this.#loop.sleep(this.#random.float() < 0.7 ? 0 : 5)
  }

  #schedule(job: Job, delayMs: number): void {
    job.isDue = delayMs === 0
    this.#loop.after(delayMs, () => {
      job.isDue = true
      this.#startDue()
    })
  }

  #startDue(): void {
    const active = new Set([...this.#jobs].filter(({ lost }) => lost !== undefined).map(({ path }) => path))
    this.#isDraining &&= active.size > 0
    for (const job of this.#jobs) {
      if (this.#isDraining || !job.isDue || active.has(job.path) || this.#workersFor(job).length === 0)
        continue
      active.add(job.path)
      void this.#run(job)
    }
  }

  #workersFor({ queue }: Job): Worker[] {
    return this.#workers.filter((each) => each.queue === queue && !each.client.isCutOff)
  }

  async #run(job: Job): Promise<void> {
    const key = `fence/${job.id}`
    job.lost = new AbortController()
    const { revision: token } = await this.#store.txn({ then: [{ op: 'put', key, value: new Uint8Array() }] })
    try {
      const workers = this.#workersFor(job)
      const worker = workers[Math.floor(this.#random.float() * workers.length)]
      if (worker === undefined) throw cutOff
      job.client = worker.client
      await worker.handle({
        id: job.id,
        data: job.path,
        attempt: ++job.attempt,
        fence: { key, token },
        signal: job.lost.signal,
      })
      this.#jobs.delete(job)
    } catch (error) {
      if (error === outage && !job.lost.signal.aborted) this.#hooks.onGiveUp()
      await this.#store.txn({ then: [{ op: 'delete', key }] })
      await this.#loop.sleep(10)
    }
    job.lost = undefined
    this.#startDue()
  }
}
