import { AsyncLocalStorage } from 'node:async_hooks'
import { QueueOverview } from '../../../blocks/queues/queue-overview.ts'
import { sweepRuns } from '../../../blocks/workflows/adapters/keys/key-run-store.ts'
import type { KeyedJobs, Write } from '../../../blocks/workflows/storage/keyed-jobs.ts'
import { headIn } from '../../../blocks/workflows/adapters/keys/paged-run.ts'
import { keys } from '../../../blocks/workflows/adapters/keys/run-keys.ts'
import {
  againMs,
  type DataHandler,
  type RepeatedStart,
  type RunJob,
  type Schedules,
  type TurnLimits,
  type Wake,
} from '../../../blocks/workflows/storage/run-jobs.ts'
import { placeOf } from '../../../blocks/workflows/model/run-record.ts'
import { type WorkflowStatus, statusOf } from '../../../blocks/workflows/model/workflow-status.ts'
import { Uuids } from '../../../blocks/ids/uuids.ts'
import { textFromBytes } from '../../../core/base/bytes.ts'
import { deleteKey, putJson, readKeys, recordIn } from '../../../core/block/key-operations.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Store, TxnReply, TxnRequest } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { storedAnswers } from '../../../blocks/transactions/idempotency.ts'
import { SkippedRepeats } from './skipped-repeats.ts'
import { SkippedTurns } from './skipped-turns.ts'
import type { TestClock } from './test-clock.ts'
import { decorated } from '../../../core/base/decorated.ts'
import type { FlatRun } from '../../../blocks/workflows/model/flat-run.ts'

interface Job extends Wake {
  dueMs: number
  attempt: number
  /** Present for an occurrence of a schedule. */
  readonly data?: RepeatedStart
  /** Present while the job is active. */
  lost?: AbortController | undefined
}

interface Caller {
  readonly path: string
  readonly replyId: string | undefined
  /** False for background work, such as the handler of a job. */
  readonly isTest: boolean
  reject(error: Error): void
}

/** The worker dies just before or just after this commit, counted from 1. */
export interface Crash {
  readonly commit: number
  readonly when: 'before' | 'after'
}

const fencePrefix = '/althing/transactions/test-jobs/'
const maxSkips = 10_000
const queuePollMs = 5

/** Set while the test's own code runs. */
export const inTest = new AsyncLocalStorage<true>()

/**
 * Stands in for the job queues in `testWorkflow`. When the test waits and no run can move, it skips to the next
 * timer. With a real queue, thirty skipped days would be millions of lease renewals.
 */
export class SkippingJobs implements KeyedJobs {
  /** Wraps the real store, to count the workers' commits and calls in flight. */
  readonly store: Store
  commits = 0
  /** Describes the commit at which the worker has crashed. */
  crashedAt: string | undefined
  /** Wraps each task of a worker. */
  inTask = (task: () => Promise<void>): Promise<void> => task()
  readonly #realStore: Store
  readonly #realWorld: World
  readonly #crash: Crash | undefined
  readonly #ids: Uuids
  readonly #jobs = new Set<Job>()
  readonly #handlers = new Map<string, (job: RunJob, data?: RepeatedStart) => Promise<void>>()
  readonly #sleepers = new Set<{ readonly dueMs: number; resolve(): void }>()
  readonly #callers = new Set<Caller>()
  readonly #turns = new SkippedTurns()
  readonly #repeats = new SkippedRepeats(() => this.#nowMs)
  readonly #hasWorker = (queue: string): boolean => this.#handlers.has(queue)
  readonly #clock: TestClock
  #hasSkipped = false
  #skips = 0
  #inFlight = 0
  #changes = 0
  #isClosed = false

  constructor(raw: Store, real: World, clock: TestClock, crash: Crash | undefined) {
    this.store = decorated(raw, {
      txn: (request, options) => this.#tracked(this.#commit(request, () => raw.txn(request, options))),
      range: (request, options) => this.#tracked(raw.range(request, options)),
    })
    this.#realStore = raw
    this.#realWorld = real
    this.#clock = clock
    this.#crash = crash
    this.#ids = new Uuids(real)
  }

  get #nowMs(): number {
    return this.#clock.world.clock.wallMs()
  }

  newId(): string {
    return this.#ids.v7()
  }

  async write(write: Write, wake: Wake): Promise<boolean> {
    const commit = async (): Promise<TxnReply> => {
      if (wake.isNewWork === true) await this.#freeId(keys.ended + wake.path, write)
      const reply = await this.#realStore.txn(write)
      if (reply.succeeded) this.#jobs.add({ ...wake, dueMs: this.#nowMs + (wake.delayMs ?? 0), attempt: 0 })
      if (reply.succeeded) this.#turns.add(wake)
      return reply
    }
    return (await this.#tracked(this.#commit(write, commit))).succeeded
  }

  /** Deletes an expired run, which a real store would have swept by now, so that a start may take its id. */
  async #freeId(key: string, { then }: Write): Promise<void> {
    if (!this.#hasSkipped || then.some((each) => each.key === key)) return
    const [kv] = await readKeys(this.#realStore, [key])
    const { endMs = Infinity, keepMs = 0 } = kv ? recordIn<FlatRun>(kv) : {}
    if (endMs + keepMs < this.#nowMs) await this.#realStore.txn({ then: [deleteKey(key)] })
  }

  remove(_queue: string, id: string): Promise<void> {
    for (const job of this.#jobs) if (job.id === id && job.lost === undefined) this.#jobs.delete(job)
    return Promise.resolve()
  }

  async interrupt(_queue: string, id: string): Promise<void> {
    await this.#tracked(this.#lose([...this.#jobs].filter((job) => job.id === id)))
  }

  work(
    queue: string,
    _concurrency: number,
    handle: (job: RunJob) => Promise<void>,
    store: DataHandler,
  ): void {
    this.#handlers.set(queue, (job, data) =>
      data === undefined ? this.inTask(() => handle(job)) : store(data, job.id),
    )
    this.#scheduleCheck()
  }

  schedules(queue: string): Schedules {
    return this.#repeats.of(queue)
  }

  takeTurns(_parts: unknown, queue: string, limits: TurnLimits | undefined): void {
    this.#turns.limits.set(queue, limits)
  }

  async stop(queue: string): Promise<void> {
    this.#handlers.delete(queue)
  }

  awaiting<End>(path: string, end: Promise<End>, replyId?: string): Promise<End> {
    const stuck = Promise.withResolvers<never>()
    const caller = { path, replyId, isTest: inTest.getStore() === true, reject: stuck.reject }
    this.#callers.add(caller)
    this.#skips = 0
    this.#scheduleCheck()
    return Promise.race([end, stuck.promise]).finally(() => {
      this.#callers.delete(caller)
      this.#scheduleCheck()
    })
  }

  /** Resolves once the runs have done everything that is due by then. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#sleepers.add({ dueMs: this.#nowMs + ms, resolve })
      this.#scheduleCheck()
    })
  }

  drain(): Promise<void> {
    return this.sleep(0)
  }

  close(): Promise<void> {
    this.#isClosed = true
    for (const { lost } of this.#jobs)
      lost?.abort(refusal('closed', 'the workflow test has already finished'))
    return Promise.resolve()
  }

  /** Counts a write under a job's fence as a worker's commit. Locks and starts of children bypass the journal so. */
  #commit(request: TxnRequest, commit: () => Promise<TxnReply>): Promise<TxnReply> {
    const isOfWorker =
      request.then !== undefined && request.compare?.some(({ key }) => key.startsWith(fencePrefix))
    return isOfWorker === true ? this.committing(request, commit) : commit()
  }

  async committing<Outcome>(request: TxnRequest, commit: () => Promise<Outcome>): Promise<Outcome> {
    if (++this.commits !== this.#crash?.commit) return await commit()
    this.crashedAt = placeOfCommit(request)
    if (this.#crash.when === 'after') await commit()
    await this.#lose([...this.#jobs])
    throw refusal('lost', "simulated crash of the workflow's worker")
  }

  async #lose(jobs: readonly Job[]): Promise<void> {
    const active = jobs.filter(({ lost }) => lost !== undefined)
    for (const { lost } of active)
      lost?.abort(refusal('lost', "the workflow's job was reassigned to another worker"))
    await Promise.all(
      active.map(({ id }) =>
        this.#realStore.txn({ then: [deleteKey(fencePrefix + encodeURIComponent(id))] }),
      ),
    )
  }

  async #tracked<T>(work: Promise<T>): Promise<T> {
    this.#inFlight += 1
    try {
      return await work
    } finally {
      this.#inFlight -= 1
      this.#scheduleCheck()
    }
  }

  #scheduleCheck(): void {
    const changes = ++this.#changes
    const isLatest = (): boolean => changes === this.#changes && !this.#isClosed
    // A read waits one turn of the event loop before it reaches the store, so the check for idleness waits two.
    this.#clock.afterTurn(() => {
      if (!isLatest()) return
      this.#startDue()
      this.#clock.afterTurn(() => void this.#skip(() => isLatest() && this.#inFlight === 0).catch(() => {}))
    })
  }

  #startDue(): void {
    for (const due of this.#repeats.takeDue(this.#hasWorker))
      this.#jobs.add({ ...due, path: `${due.queue}/${due.id}`, attempt: 0 })
    const taken = new Set([...this.#jobs].filter(({ lost }) => lost !== undefined).map(({ path }) => path))
    for (const job of this.#jobs) {
      const handle = this.#handlers.get(job.queue)
      if (handle === undefined || job.dueMs > this.#nowMs || taken.has(job.path)) continue
      taken.add(job.path)
      void this.#tracked(this.#run(job, handle))
    }
  }

  async #run(job: Job, handle: (job: RunJob, data?: RepeatedStart) => Promise<void>): Promise<void> {
    const key = fencePrefix + encodeURIComponent(job.id)
    job.lost = new AbortController()
    const { signal } = job.lost
    try {
      const { revision: token } = await this.#realStore.txn({ then: [putJson(key, 0)] })
      await handle(
        { id: job.id, data: job.path, attempt: ++job.attempt, fence: { key, token }, signal },
        job.data,
      )
      this.#jobs.delete(job)
    } catch {
      job.dueMs = this.#nowMs + (signal.aborted ? 0 : againMs)
    }
    await this.#realStore.txn({ then: [deleteKey(key)] }).catch(() => {})
    job.lost = undefined
  }

  /** The user's own jobs may be about to signal a run. But a handler that waits for a run needs time to be skipped. */
  async #areQueuesBusy(): Promise<boolean> {
    const waits = [...this.#callers].filter(({ isTest }) => !isTest).length
    // Only active jobs count. Workers have taken all that they may, and the others wait for time to pass.
    let jobs = 0
    for (const { active } of await new QueueOverview(this.#realStore, this.#clock.world).list())
      jobs += active
    return jobs > waits || (waits === 0 && this.#clock.isBusy)
  }

  async #skip(isIdle: () => boolean): Promise<void> {
    if (!isIdle()) return
    const turns = await this.#turns.next(this.#realStore, this.#nowMs)
    for (const turn of turns) this.#jobs.add({ ...turn, attempt: 0 })
    if (turns.length > 0) return this.#scheduleCheck()
    if (this.#callers.size + this.#sleepers.size > 0 && (await this.#areQueuesBusy()))
      return void this.#realWorld.timers.after(queuePollMs, () => this.#scheduleCheck())
    if (!isIdle()) return
    const next = earliest([...this.#jobs].filter(({ queue }) => this.#handlers.has(queue)))
    const sleeper = earliest([...this.#sleepers])
    const paths = [...this.#callers, ...(next === undefined ? [] : [next])].map(({ path }) => path)
    const records = await Promise.all(
      paths.map(async (path) => (await readKeys(this.#realStore, [keys.open + path]))[0]),
    )
    for (const { replyId } of this.#callers)
      if (
        replyId !== undefined &&
        (await readKeys(this.#realStore, [keys.replies + replyId]))[0] !== undefined
      )
        return
    // A caller that has its reply, or whose run has ended, is about to continue.
    if (!isIdle() || records.slice(0, this.#callers.size).includes(undefined)) return
    const jobMs = next?.dueMs ?? Infinity
    const timerMs = Math.min(this.#clock.nextMs, this.#repeats.nextMs(this.#hasWorker))
    const dueMs = Math.min(jobMs, timerMs)
    if (sleeper !== undefined && sleeper.dueMs <= this.#nowMs && sleeper.dueMs < dueMs) {
      this.#sleepers.delete(sleeper)
      sleeper.resolve()
      return this.#scheduleCheck()
    }
    if (sleeper === undefined) {
      if (this.#callers.size === 0) return
      // Only skips to a workflow's own timers count towards an endless wait, not those to other blocks' timers.
      if (next === undefined || jobMs <= timerMs) this.#skips += 1
      const open = records.flatMap((kv, i) => (kv ? [statusOf(paths[i] as string, headIn(kv).record)] : []))
      const error = endlessWait(open, dueMs === Infinity || this.#skips > maxSkips)
      if (error !== undefined) return this.#callers.forEach(({ reject }) => reject(error))
    }
    await this.#tracked(this.#advance(Math.min(dueMs, sleeper?.dueMs ?? Infinity)))
  }

  /** Sweeps whatever expires by then, before any workflow sees the new time. */
  async #advance(toMs: number): Promise<void> {
    if (toMs <= this.#nowMs) return
    for (const expiry of [{ sweep: sweepRuns }, storedAnswers])
      await expiry.sweep(this.#realStore, toMs, new AbortController().signal)
    this.#hasSkipped = true
    this.#clock.moveTo(toMs)
  }
}

function endlessWait(open: readonly WorkflowStatus[], isOutOfTime: boolean): Error | undefined {
  const stuck = open.find(({ parked }) => parked !== undefined) ?? (isOutOfTime ? open[0] : undefined)
  if (stuck === undefined) return undefined
  const why =
    stuck.parked === undefined
      ? `it stays at "${stuck.openSteps.join('", "')}"`
      : `it is parked: ${stuck.parked}`
  return refusal('timeout', `${stuck.name} ${stuck.id} never ends, since ${why}`)
}

function earliest<Item extends { readonly dueMs: number }>(items: readonly Item[]): Item | undefined {
  return items.reduce<Item | undefined>(
    (first, item) => (first && first.dueMs <= item.dueMs ? first : item),
    undefined,
  )
}

function placeOfCommit({ then = [] }: TxnRequest): string {
  for (const operation of then)
    for (const prefix of [keys.open, keys.ended]) {
      if (operation.op !== 'put' || !operation.key.startsWith(prefix)) continue
      const { name } = placeOf(operation.key.slice(prefix.length))
      const step = (JSON.parse(textFromBytes(operation.value)) as FlatRun).steps.at(-1)
      if (prefix === keys.ended) return `the end of ${name}`
      return step === undefined ? `the start of ${name}` : `${name} at "${step.name}"`
    }
  return 'a lock or a page'
}
