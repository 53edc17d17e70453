// A worker's membership in its queue: a random name, registered under one lease. While it lasts, the worker watches
// the other members, polls the queue's status, and takes back the jobs of workers that are gone.
// A statement is a record of the queue options that one process has set. The members' records are in the same key
// range as the producers' statements, so one watch follows both.
import { type ProcessRecord, version } from '../../../core/base/version.ts'
import { isPresent, kvsOf, putJson } from '../../../core/block/key-operations.ts'
import { lastSegment, nameOfSegment, randomId } from '../../../core/block/names.ts'
import { untilOlderProcessesLeave } from '../../../core/block/older-processes.ts'
import { followRange, type RangeState } from '../../../core/block/range-follower.ts'
import { byCreation } from '../../../core/block/range-pages.ts'
import { untilTickMs, forUpkeep } from '../../../core/contracts/beat.ts'
import type { QueueStatus, StoredJob } from '../../../core/contracts/job-store.ts'
import type { KeyValue, Operation } from '../../../core/contracts/store.ts'
import { isStoreFull } from '../../../core/contracts/store-reserve.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import { type QueueCounts, QueueMeter } from '../queue-meter.ts'
import type { QueueLink } from '../queue-link.ts'
import { Chore } from './chore.ts'
import type { Decide } from './claim.ts'
import { statementRange } from '../stored-statements.ts'

/** A worker's record, stored on its lease in the key `members/WORKER`. */
export interface MemberRecord extends ProcessRecord {
  readonly program: string
  /** The rates of the whole queue. Only the oldest worker reports them. */
  readonly perSecond?: QueueCounts
}

export interface MemberParts {
  readonly link: QueueLink
  readonly program: string
  readonly nameSuffix?: string
  /** This worker's settings for the queue, which go into its record. */
  readonly ownSettings?: () => object
  /** Gets all statements, at the join and after each change. */
  readonly onStatements?: (kvs: Iterable<KeyValue>) => void
  /** Ends the delivery of a job whose worker is gone. */
  readonly recover: Decide
}

const tickMs = 1_000
const ticksPerIdlePoll = 10
/** Before a chore (a background task), a worker waits this long for each older worker, up to `seniorWorkers`. */
const staggerMs = 100
const seniorWorkers = 5
const pageSize = 500
const maxLoggedIds = 20
/** If the wall clock and the monotonic clock drift this far apart in one tick, the wall clock was set. */
const clockStepMs = 500
/** Every worker sees each report of the queue's rates, so a larger fleet gets them less often. */
const reportMsPerMember = 250

export class Membership {
  readonly name: string
  readonly lease: KeptLease
  /** Fires when the membership ends. */
  readonly signal: AbortSignal
  /** Set when something happens in the queue. An idle queue's status is polled less often. */
  isActive = true
  /** The number of older workers. */
  rank = 0
  readonly #parts: MemberParts
  readonly #meter = new QueueMeter()
  /** The names of all members, oldest first. */
  #members: readonly string[] = []
  readonly #becameSenior = Promise.withResolvers<void>()
  #reportAtMs = -Infinity

  constructor(parts: MemberParts, lease: KeptLease, signal: AbortSignal) {
    this.#parts = parts
    this.name = randomId(parts.link.world) + (parts.nameSuffix ?? '')
    this.lease = lease
    this.signal = signal
  }

  /** The number of the queue's workers. */
  get count(): number {
    return this.#members.length
  }

  /** Whether this is one of the few oldest workers, which watch the store for maintenance work. */
  get isSenior(): boolean {
    return this.rank < seniorWorkers
  }

  untilSenior(): Promise<void> {
    return this.#becameSenior.promise
  }

  /** Registers the worker. This precedes its first claim, so a worker that has jobs and no key is gone for good. */
  async join(): Promise<QueueStatus> {
    const { link, onStatements } = this.#parts
    const call = { signal: this.signal }
    await untilOlderProcessesLeave(link, link.keys.of('members', ''), this.signal)
    const readStatements = { op: 'range', ...statementRange(link.keys) } as const
    const reply = await link.store.txn({ then: [this.#putRecord(), readStatements] }, call)
    onStatements?.(kvsOf(reply, 1))
    // The stored format can change until the queue has a member. If the store is full, the upkeep migrates later.
    await link.jobs.migrate(link.queue, call).catch((error: unknown) => {
      if (!isStoreFull(error)) throw error
    })
    const status = await link.status(call)
    this.#meter.sample(link.world.clock.monotonicMs(), status.totals)
    return status
  }

  // Wraps a task that any worker may do. Younger workers wait a moment first, so they seldom collide with the oldest,
  // and never depend on it.
  chore(work: () => Promise<unknown>): Chore {
    const { link } = this.#parts
    return new Chore(link, this.signal, async () => {
      const rank = Math.min(seniorWorkers, this.rank)
      if (rank > 0) await pause(link.world, rank * staggerMs, this.signal)
      if (!this.signal.aborted) await work()
    })
  }

  /** Runs until the membership ends or its key is gone. `onStatus` runs each second, or every ten in an idle queue. */
  async serve(
    onStatus: (status: QueueStatus) => void,
    onMembers: (countBefore: number) => void,
  ): Promise<void> {
    const { link } = this.#parts
    const polling = new Chore(link, this.signal, async () => {
      const status = await link.status({ signal: this.signal })
      onStatus(status)
      await this.recoverLost(status)
      await this.#reportRates(status)
    })
    void this.#tick(polling)
    await new Promise<void>((resolve, reject) => {
      const onState = ({ kvs, changed }: RangeState): void => {
        const countBefore = this.count
        const members = [...kvs.values()].filter(({ key }) => key.startsWith(link.keys.of('members', '')))
        this.#members = byCreation(members).map(({ key }) => lastSegment(key))
        if (!this.#members.includes(this.name)) return resolve()
        this.rank = this.#members.indexOf(this.name)
        if (this.isSenior) this.#becameSenior.resolve()
        this.#parts.onStatements?.(kvs.values())
        onMembers(countBefore)
        // `changed` is absent after a full read. A changed key that is missing was deleted.
        const mayHaveLostMember = changed === undefined || changed.some((key) => !kvs.has(key))
        if (mayHaveLostMember) polling.request()
      }
      const { store, world, keys } = link
      const range = statementRange(keys)
      followRange({ store, world, range, signal: this.signal, onState }).then(resolve, reject)
    })
  }

  /** Takes back the jobs of the workers that are gone. */
  async recoverLost({ workers }: QueueStatus): Promise<void> {
    for (const [worker, jobs] of Object.entries(workers))
      if (jobs > 0 && !this.#members.includes(worker)) await this.#recoverIfGone(worker, jobs)
  }

  /** Ends the deliveries of a worker that is gone. */
  async takeBack(worker: string): Promise<void> {
    const { link, recover } = this.#parts
    const end = async (job: StoredJob): Promise<unknown> => await link.update(await recover(job))
    // If a job changes meanwhile, its update fails, and the next poll finds it again.
    this.isActive = true
    for await (const jobs of link.pages({ state: 'active', worker, limit: pageSize }))
      await Promise.all(jobs.map(end))
  }

  async #recoverIfGone(worker: string, jobs: number): Promise<void> {
    const { link } = this.#parts
    const { store, world, keys } = link
    if ((await store.range({ key: keys.of('members', worker), countOnly: true })).count > 0) return
    const firstPage = await link.jobs.list(link.queue, { state: 'active', worker, limit: maxLoggedIds })
    world.logger.log('warn', 'a worker has disappeared; recovering its jobs', {
      queue: keys.prefix,
      worker,
      jobs,
      ids: firstPage.jobs.map(({ id }) => nameOfSegment(id)),
    })
    await this.takeBack(worker)
  }

  /** Samples the queue's throughput. The oldest worker publishes it in its record, for dashboards. */
  async #reportRates({ totals }: QueueStatus): Promise<void> {
    const { link } = this.#parts
    const nowMs = link.world.clock.monotonicMs()
    const perSecond = this.#meter.sample(nowMs, totals)
    const isOldest = this.#members[0] === this.name
    if (!isOldest) return
    if (Object.values(perSecond).some((rate) => rate > 0)) this.isActive = true
    if (!this.#meter.differsFromReported(perSecond) || nowMs < this.#reportAtMs) return
    const put = this.#putRecord(perSecond)
    await link.store.txn({ compare: [isPresent(put.key)], then: [put] })
    this.#meter.reported = perSecond
    this.#reportAtMs = nowMs + Math.min(ticksPerIdlePoll * tickMs, (this.count - 1) * reportMsPerMember)
  }

  #putRecord(perSecond?: QueueCounts): Operation {
    const { link, program, ownSettings } = this.#parts
    const record = { althing: version, program, ...ownSettings?.(), ...(perSecond && { perSecond }) }
    return putJson(link.keys.of('members', this.name), record, this.lease.id)
  }

  /** Requests a status poll each second while the queue is active, and otherwise every `ticksPerIdlePoll` seconds. */
  async #tick(polling: Chore): Promise<void> {
    const { world } = this.#parts.link
    const offsetMs = (): number => world.clock.wallMs() - world.clock.monotonicMs()
    for (let ticks = 1; !this.signal.aborted; ticks++) {
      const beforeMs = offsetMs()
      await pause(forUpkeep(world), untilTickMs(world.clock, tickMs), this.signal)
      // If the wall clock was set, jobs may have become due.
      const hasStepped = Math.abs(offsetMs() - beforeMs) > clockStepMs
      const isPollDue = this.isActive || hasStepped || ticks % ticksPerIdlePoll === 0 || world.clock.isFake
      if (!isPollDue) continue
      this.isActive = false
      polling.request()
    }
  }
}
