import { anySignal } from '../../core/base/any-signal.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { grouped } from '../../core/base/grouped.ts'
import type { Compare, KeyValue, Operation, Store, WatchEvent } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import { fenceCompare, staleToken } from '../../core/block/fencing.ts'
import { deleteKey, isPresent, putJson, readKeys } from '../../core/block/key-operations.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import { type Assignment, DispatchPlan, type JobFacts } from './dispatch-plan.ts'
import { DoneJobs } from './done-jobs.ts'
import { JobDependencies } from './job-dependencies.ts'
import { failure, stillThere } from './job-end.ts'
import {
  type ActiveRecord,
  activeRecord,
  type DoneHeader,
  headerOf,
  type JobFailure,
  type JobHeader,
  jsonIn,
  type TriesRecord,
} from './job-record.ts'
import { revisionOf } from './queue-events.ts'
import { type QueueFigures, QueueMeter } from './queue-figures.ts'
import type { QueueKeys } from './queue-keys.ts'
import { queueSettings, type QueueSettings } from './queue-settings.ts'
import type { StartCounts } from './rate-window.ts'
import { Repeats } from './repeats.ts'
import type { SharedWrites } from '../../core/block/shared-writes.ts'

export interface DispatcherParts {
  readonly store: Store
  readonly writes: SharedWrites
  readonly world: World
  readonly keeper: LeaseKeeper
  readonly keys: QueueKeys
  readonly ttlMs: number
}

/** What is written together with a job so that it starts at once. */
export interface StartWithAdd {
  readonly worker: string
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
}

/** What a worker writes to its key. */
export interface WorkerRecord {
  readonly capacity: number
  readonly program: string
  readonly settings: QueueSettings
}

const batchMax = 60
const inFlightMax = 8
const upkeepMs = 1_000
/** A wall clock that is off by more than this was set. */
const clockStepMs = 500

/**
 * One term of office of a dispatcher. It ends, and the next one reads everything anew, whenever the outcome of a write is unknown.
 *
 *     store --load, then watch--> DispatchPlan      which job starts where --+
 *                                 JobDependencies   which job fails          +--fenced writes--> store
 *                                 Repeats           which job is added       |
 *                                 DoneJobs          which result is deleted -+
 */
export class DispatcherTerm {
  readonly #parts: DispatcherParts
  readonly #hold: ExclusiveHold
  readonly #plan = new DispatchPlan()
  readonly #over = new AbortController()
  readonly #done: DoneJobs
  readonly #repeats: Repeats
  readonly #dependencies: JobDependencies
  readonly #lease: number
  #meter = new QueueMeter(0)
  #settings: QueueSettings = queueSettings()
  #settledAt = 0
  /** Jobs whose workers are gone: how they go on is known with the first worker that comes. */
  readonly #lost = new Set<string>()
  /** Stored windows: they wait for the first worker too, which tells the limits. */
  readonly #rates = new Map<string, StartCounts>()
  readonly #begun: { readonly wallMs: number; readonly monotonicMs: number }
  /** What {@link #nowMs} shows more than the wall clock does now. */
  #steadyAheadMs = 0
  #isLoaded = false
  /** The revision up to which it knows all; until it is loaded, none. */
  #seenAt = -1
  #inFlight = 0
  #upkeep: Timer | undefined
  #alarm: Timer | undefined

  constructor(parts: DispatcherParts, hold: ExclusiveHold, lease: number) {
    this.#parts = parts
    this.#hold = hold
    this.#done = new DoneJobs(parts.keys)
    this.#repeats = new Repeats(parts.keys)
    this.#dependencies = new JobDependencies(parts, {
      isOpen: (id) => this.#plan.has(id),
      unblock: (id) => this.#plan.unblock(id),
      fail: (id) =>
        void this.#fail(id, { reason: 'dependency', message: 'a job that had to come before it failed' }),
    })
    this.#lease = lease
    const { clock } = parts.world
    this.#begun = { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() }
  }

  /** The wall clock as it was at the beginning, and steady since: one that is set ends no delay early. */
  #nowMs(): number {
    return this.#begun.wallMs + this.#parts.world.clock.monotonicMs() - this.#begun.monotonicMs
  }

  /** What waits for a moment by the wall clock follows when that is set. */
  #followClock(): void {
    const aheadMs = this.#nowMs() - this.#parts.world.clock.wallMs()
    if (Math.abs(aheadMs - this.#steadyAheadMs) < clockStepMs) return
    this.#plan.shiftMoments(aheadMs - this.#steadyAheadMs)
    this.#steadyAheadMs = aheadMs
  }

  /** A delay runs from when it is first seen here. Of one from before this term only the wall clocks tell how much is left: at most all of it. */
  #startMs({ notBeforeMs = 0, delayMs }: Pick<JobHeader, 'notBeforeMs' | 'delayMs'>): number {
    if (notBeforeMs === 0) return 0
    const momentMs = notBeforeMs + this.#steadyAheadMs
    if (delayMs === undefined) return momentMs
    const endMs = this.#nowMs() + delayMs
    return this.#isLoaded ? endMs : Math.min(momentMs, endMs)
  }

  /** See {@link DispatchPlan.startNew}. What has to be written with the job, under the fence of the role. `addedAt`: when a job was last added here. */
  startNew(
    id: string,
    header: JobHeader,
    addedAt: number,
    isNear: (worker: string) => boolean,
  ): StartWithAdd | undefined {
    if (addedAt > this.#seenAt || this.#over.signal.aborted || !this.#hold.isHeld) return undefined
    const assignment = this.#plan.startNew(this.#factsOf(id, header), isNear, this.#nowMs())
    return (
      assignment && {
        worker: assignment.worker,
        compare: [fenceCompare(this.#hold.fence)],
        then: this.#startsOf([assignment]),
      }
    )
  }

  /** It is not known what the store has. */
  end(error: unknown): void {
    this.#over.abort(error)
  }

  expectEnd(id: string): void {
    this.#plan.expectEnd(id)
    this.#pump()
  }

  async run(signal: AbortSignal): Promise<void> {
    const { store, world, keys } = this.#parts
    const over = anySignal([signal, this.#hold.lost, this.#over.signal])
    const upkeep = (): void => {
      this.#upkeep = world.timers.after(upkeepMs, upkeep)
      this.#followClock()
      this.#tidy()
      this.#pump()
    }
    try {
      const revision = await this.#load(over)
      this.#isLoaded = true
      this.#seenAt = revision
      upkeep()
      const all = prefixRange(keys.prefix)
      for await (const batch of store.watch({ ...all, fromRevision: revision + 1, signal: over })) {
        if (batch.kind === 'resync') return
        if (batch.kind !== 'events') continue
        for (const [at, events] of grouped(batch.events, revisionOf)) this.#apply(at, events)
        this.#pump()
      }
      if (this.#over.signal.aborted) throw this.#over.signal.reason
    } finally {
      this.#over.abort()
      this.#upkeep?.cancel()
      this.#alarm?.cancel()
    }
  }

  /** Everything as of one revision. Jobs are read in pages, so that only what the plan needs of them stays. */
  async #load(signal: AbortSignal): Promise<number> {
    const { store, keys } = this.#parts
    const { revision, count } = await store.range({ key: keys.paused, countOnly: true }, { signal })
    this.#plan.isPaused = count > 0
    const [figures] = (await store.range({ key: keys.figures, revision }, { signal })).kvs
    this.#meter = new QueueMeter(this.#nowMs(), figures && (jsonIn(figures.value) as QueueFigures))
    const each = async (kind: string, take: (id: string, kv: KeyValue, parts: readonly string[]) => void) => {
      let { key, end } = keys.range(kind)
      for (let more = true; more; ) {
        const page = await store.range({ key, end, revision }, { signal })
        for (const kv of page.kvs) {
          const parts = keys.partsOf(kv.key)
          take(parts.at(-1) as string, kv, parts)
        }
        more = page.more && page.kvs.length > 0
        key = `${page.kvs.at(-1)?.key}\0`
      }
    }
    await each('rates', (key, { value }) =>
      this.#rates.set(decodeURIComponent(key), jsonIn(value) as StartCounts),
    )
    await each('workers', (name, kv) => this.#onWorker(name, kv))
    if (this.#settledAt > 0) this.#restoreRates()
    await each('jobs', (id, kv) => this.#add(id, kv))
    await each('tries', (id, { value }) => {
      const tries = headerOf<TriesRecord>(value)
      this.#plan.tried(id, tries.attempts, this.#startMs(tries))
    })
    const lost = new Set<string>()
    await each('active', (id, { value }, [, worker = '']) => {
      this.#plan.activate(id, worker, (jsonIn(value) as ActiveRecord).attempt)
      if (!this.#plan.hasWorker(worker)) lost.add(id)
    })
    await each('repeats', (id, kv) => this.#repeats.set(id, kv))
    // The store lists them by id, but they must leave in the order in which they ended.
    const done: { id: string; header: DoneHeader; endedAt: number }[] = []
    await each('done', (id, kv) => done.push({ id, header: headerOf(kv.value), endedAt: kv.modRevision }))
    for (const { id, header } of done.sort((a, b) => a.endedAt - b.endedAt)) this.#done.add(id, header)
    for (const id of lost) void this.#takeBack(id)
    this.#linkDependencies()
    return revision
  }

  #add(id: string, { value, createRevision: order }: KeyValue): void {
    if (this.#isLoaded && this.#plan.place(id, order)) return
    const header = headerOf<JobHeader>(value)
    const facts = this.#factsOf(id, header)
    if (facts.isBlocked && !this.#plan.has(id)) this.#dependencies.add(id, order, header)
    this.#plan.add({ ...facts, order })
  }

  #linkDependencies(): void {
    this.#dependencies.link()?.then(
      () => this.#pump(),
      (error: unknown) => this.end(error),
    )
  }

  #factsOf(id: string, header: JobHeader): Omit<JobFacts, 'order'> {
    const { priority = 0, key = '', after = [], delayMs } = header
    const notBeforeMs = this.#startMs(header)
    const isMoment = notBeforeMs !== 0 && delayMs === undefined
    return { id, priority, key, notBeforeMs, isMoment, isBlocked: after.length > 0 }
  }

  /** The changes of one transaction. A deletion is judged last: its meaning depends on what came with it. */
  #apply(revision: number, events: readonly WatchEvent[]): void {
    const { keys } = this.#parts
    const leftWorker = new Set<string>()
    const dead = new Set<string>()
    const endedJobs: string[] = []
    const goneWorkers: string[] = []
    for (const event of events) {
      const [kind = '', id = '', job = ''] = keys.partsOf(event.type === 'put' ? event.kv.key : event.key)
      if (event.type === 'put') {
        if (kind === 'dead') dead.add(id)
        if (kind === 'active') this.#onDelivery(id, job, event.kv)
        else this.#onPut(kind, id, event.kv)
      } else if (kind === 'active') leftWorker.add(job)
      else if (kind === 'jobs') endedJobs.push(id)
      else if (kind === 'workers') goneWorkers.push(id)
      else if (kind === 'paused') this.#plan.isPaused = false
      else if (kind === 'repeats') this.#repeats.remove(id)
    }
    for (const worker of goneWorkers) this.#onWorkerGone(worker, revision, leftWorker)
    for (const id of endedJobs) this.#onJobEnded(id, leftWorker.has(id), dead.has(id))
    for (const id of leftWorker) this.#plan.deactivate(id)
    this.#linkDependencies()
    this.#seenAt = revision
  }

  /** A delivery that is stored after its worker has gone was never begun. */
  #onDelivery(worker: string, id: string, { key, createRevision, modRevision }: KeyValue): void {
    if (this.#plan.hasWorker(worker) || createRevision !== modRevision) return
    this.#plan.uncount(id, worker)
    void this.#write([deleteKey(key)])
  }

  /** A worker that has drained returns the jobs that it never began. */
  #onWorkerGone(worker: string, revision: number, returned: ReadonlySet<string>): void {
    const ids = [...this.#plan.removeWorker(worker)]
    const jobs = ids.filter((id) => !returned.has(id)).length
    const { world, keys } = this.#parts
    if (jobs > 0)
      world.logger.log('warn', 'a worker is gone, and its jobs are taken back', {
        queue: keys.prefix,
        worker,
        jobs,
      })
    for (const id of ids) {
      if (returned.has(id)) this.#plan.uncount(id, worker)
      else void this.#takeBack(id, revision)
    }
  }

  #onJobEnded(id: string, hasLeftWorker: boolean, isDead: boolean): void {
    const worker = this.#plan.workerOf(id)
    // It was cancelled: its worker learns of it by the end of its delivery.
    if (worker !== undefined && !hasLeftWorker)
      void this.#write([deleteKey(this.#parts.keys.active(worker, id))])
    const isCompleted = hasLeftWorker && !isDead
    if (isCompleted) this.#meter.count('completed')
    this.#plan.remove(id)
    this.#dependencies.ended(id, isCompleted)
  }

  #onPut(kind: string, id: string, kv: KeyValue): void {
    if (kind === 'jobs') {
      this.#add(id, kv)
      this.#meter.count('added')
    } else if (kind === 'workers') this.#onWorker(id, kv)
    else if (kind === 'done') this.#done.add(id, headerOf(kv.value))
    else if (kind === 'paused') this.#plan.isPaused = true
    else if (kind === 'repeats') this.#repeats.set(id, kv)
    else if (kind === 'dead') this.#meter.count('failed')
    else if (kind === 'tries') {
      this.#meter.count('failed')
      const tries = headerOf<TriesRecord>(kv.value)
      this.#plan.tried(id, tries.attempts, this.#startMs(tries))
    }
  }

  /** The worker that started last says what holds for all. */
  #onWorker(name: string, { value, createRevision }: KeyValue): void {
    const { capacity, settings } = jsonIn(value) as WorkerRecord
    this.#plan.setWorker(name, capacity)
    if (createRevision <= this.#settledAt) return
    this.#settledAt = createRevision
    this.#settings = settings
    this.#plan.configure(settings)
    if (!this.#isLoaded) return
    this.#restoreRates()
    for (const id of this.#lost) void this.#takeBack(id)
    this.#lost.clear()
  }

  #restoreRates(): void {
    for (const [key, counts] of this.#rates) {
      this.#plan.restoreStarts(key, counts, this.#nowMs())
      this.#storeRates()
    }
    this.#rates.clear()
  }

  #storeRates(): void {
    const changed = this.#startsOf([])
    if (changed.length > 0 && !this.#over.signal.aborted) void this.#write(changed)
  }

  /** Gives out what can start, and sets the alarm for what can start later. */
  #pump(): void {
    if (this.#over.signal.aborted || !this.#hold.isHeld) return
    const nowMs = this.#nowMs()
    const wallMs = this.#parts.world.clock.wallMs()
    for (const { compare, then } of this.#repeats.due(wallMs)) void this.#write(then, compare)
    while (this.#inFlight < inFlightMax) {
      const taken = this.#plan.take(nowMs, batchMax)
      if (taken.length === 0) break
      void this.#give(taken)
    }
    const nextMs = Math.min(this.#plan.nextMs() ?? Infinity, nowMs + this.#repeats.nextMs - wallMs)
    this.#alarm?.cancel()
    this.#alarm = undefined
    // What is due already waits for a worker, or for a write on its way. What is due later than the next upkeep waits for that.
    if (nextMs <= nowMs || nextMs > nowMs + upkeepMs) return
    this.#alarm = this.#parts.world.timers.after(nextMs - nowMs, () => this.#pump())
  }

  async #give(taken: readonly Assignment[]): Promise<void> {
    this.#inFlight += 1
    await this.#write(this.#startsOf(taken))
    for (const each of taken) this.#plan.confirm(each, this.#nowMs())
    this.#storeRates()
    this.#inFlight -= 1
    this.#pump()
  }

  #startsOf(taken: readonly Assignment[]): readonly Operation[] {
    const { keys } = this.#parts
    const starts = taken.map(({ id, worker, attempt, isRetry }) =>
      putJson(keys.active(worker, id), activeRecord(attempt, isRetry)),
    )
    for (const [key, counts] of this.#plan.takeStarts())
      starts.push(putJson(keys.of('rates', encodeURIComponent(key)), counts))
    return starts
  }

  /** Fails the attempt of a job whose worker is gone. Deliveries after the revision `goneAt` are left to {@link #onDelivery}. */
  async #takeBack(id: string, goneAt?: number): Promise<void> {
    const { keys } = this.#parts
    const worker = this.#plan.workerOf(id)
    if (worker === undefined) return
    if (this.#settledAt === 0) {
      this.#lost.add(id)
      return
    }
    const key = keys.active(worker, id)
    const lost = { reason: 'worker-lost', message: 'its worker stopped or lost its lease', worker } as const
    const compare = [isPresent(key)]
    if (goneAt !== undefined) compare.push({ target: 'createRevision', key, op: '<', value: goneAt })
    await this.#fail(id, lost, [deleteKey(key)], compare)
  }

  async #fail(
    id: string,
    failed: JobFailure,
    also: readonly Operation[] = [],
    compare: readonly Compare[] = [],
  ): Promise<void> {
    const { store, keys, world } = this.#parts
    try {
      const [kv, tried] = await readKeys(store, [keys.of('jobs', id), keys.of('tries', id)])
      if (kv === undefined) return
      const losses = tried === undefined ? 0 : (headerOf<TriesRecord>(tried.value).losses ?? 0)
      const ended = {
        id,
        record: kv.value,
        attempts: this.#plan.attemptsOf(id),
        isRetry: tried !== undefined,
        losses,
        atMs: world.clock.wallMs(),
      }
      const operations = failure(keys, this.#settings, ended, failed, world.random)
      await this.#write([...also, ...operations], [...compare, stillThere(keys, id)])
    } catch (error) {
      this.#over.abort(error)
    }
  }

  #tidy(): void {
    const nowMs = this.#nowMs()
    const wallMs = this.#parts.world.clock.wallMs()
    const idle = this.#plan
      .forgetIdle(nowMs)
      .map((key) => this.#parts.keys.of('rates', encodeURIComponent(key)))
    const old = [...idle, ...this.#done.takeOld(wallMs, this.#settings.results.most)]
    for (let at = 0; at < old.length; at += batchMax)
      void this.#write(old.slice(at, at + batchMax).map(deleteKey))
    const figures = this.#meter.look(nowMs, this.#plan.counts)
    if (figures !== undefined) void this.#write([putJson(this.#parts.keys.figures, figures, this.#lease)])
  }

  /** Under the fence of the role. */
  async #write(operations: readonly Operation[], compare: readonly Compare[] = []): Promise<void> {
    try {
      if (compare.length > 0) await this.#hold.txn({ compare, then: operations })
      else if (
        !(await this.#parts.writes.write({ compare: [fenceCompare(this.#hold.fence)], then: operations }))
      )
        throw staleToken(this.#hold.fence)
    } catch (error) {
      this.#over.abort(error)
    }
  }
}
