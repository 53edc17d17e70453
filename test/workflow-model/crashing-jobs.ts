import type { KeyedJobs, Write } from '../../src/blocks/workflows/storage/keyed-jobs.ts'
import type { RunJob, Wake } from '../../src/blocks/workflows/storage/run-jobs.ts'
import type { RunCommit } from '../../src/blocks/workflows/storage/run-store.ts'
import type { TableJobs } from '../../src/blocks/workflows/storage/run-tables.ts'
import { AlthingError } from '../../src/core/contracts/errors.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import type { Random } from '../../src/core/contracts/world.ts'
import type { VirtualLoop } from './virtual-loop.ts'

interface Job extends Wake {
  attempt: number
  isDue: boolean
  lost?: AbortController | undefined
}

export interface JobHooks {
  readonly crashes: readonly number[]
  readonly outageAt: number | undefined
  /** A task has failed because of the outage. */
  onGiveUp(): void
  onCrash(): void
  onJob(wake: Wake): void
  /** Further workers are of an earlier release, which puts the timer of a delayed run back. */
  readonly currentWorkers: number
  onCommit(write: Write): Promise<void>
  onTableCommit(commit: RunCommit): Promise<void>
}

const outage = new AlthingError('unavailable', 'the store is away', { outcome: 'unknown' })

/** The queue's contract without its leases, which would cost more than the workflows. The simulator tests the real queue. */
export class CrashingJobs implements KeyedJobs, TableJobs {
  readonly #store: Store
  readonly #loop: VirtualLoop
  readonly #random: Random
  readonly #hooks: JobHooks
  readonly #jobs = new Set<Job>()
  readonly #workers: ((job: RunJob) => Promise<void>)[] = []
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

  redeliveryOf(): never {
    throw new Error('every task has a job')
  }

  add(wake: Wake | undefined): void {
    if (wake === undefined) return
    this.#hooks.onJob(wake)
    const job = { ...wake, attempt: 0, isDue: false }
    this.#jobs.add(job)
    this.#schedule(job, wake.delayMs ?? 0)
  }

  async remove(_queue: string, id: string): Promise<void> {
    for (const job of this.#jobs) if (job.id === id && job.lost === undefined) this.#jobs.delete(job)
  }

  async interrupt(): Promise<void> {
    this.crash()
  }

  work(_queue: string, _concurrency: number, handle: (job: RunJob) => Promise<void>): void {
    this.#workers.push(handle)
  }

  /** Ends a rolling deploy. */
  keepFirstWorker(): void {
    this.#workers.length = 1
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
      if (this.#isDraining || !job.isDue || active.has(job.path)) continue
      active.add(job.path)
      void this.#run(job)
    }
  }

  async #run(job: Job): Promise<void> {
    const key = `fence/${job.id}`
    job.lost = new AbortController()
    const { revision: token } = await this.#store.txn({ then: [{ op: 'put', key, value: new Uint8Array() }] })
    try {
      const workers = job.isStartTimer === true ? this.#hooks.currentWorkers : Infinity
      await this.#workers[Math.floor(this.#random.float() * Math.min(workers, this.#workers.length))]?.({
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
