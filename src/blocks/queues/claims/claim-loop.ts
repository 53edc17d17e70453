import { outlastingTtlMs } from '../../../core/block/outages.ts'
import { forUpkeep } from '../../../core/contracts/beat.ts'
import { microtask } from '../../../core/base/microtask.ts'
import { withAnySignal } from '../../../core/base/any-signal.ts'
import { detached } from '../../../core/base/async-context.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { untilRoom } from '../../../core/block/insist.ts'
import { nameOfSegment } from '../../../core/block/names.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { ClaimReply, JobCommand, QueueStatus, StoredJob } from '../../../core/contracts/job-store.ts'
import { pause, settledWithin, untilFired } from '../../../core/contracts/waiting.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import type { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import type { Claimer } from '../job-batcher.ts'
import type { JobUpdate, QueueLink } from '../queue-link.ts'
import { Chore } from './chore.ts'
import { Claim, type ClaimOwner, isSameDelivery, unchanged, unclaimed } from './claim.ts'
import { ClaimSizer, holdMs } from './claim-sizer.ts'
import { type MemberParts, Membership } from './membership.ts'
import { Wakeups } from './wakeups.ts'
import { createDeferred, type Deferred } from '../../../core/base/deferred.ts'
import type { Shifts } from '../../../core/contracts/shifts.ts'

export interface ClaimLoopOptions extends MemberParts {
  readonly keeper: LeaseKeeper
  readonly ttlMs: number
  /** The default of `maxOutage` does not extend the lease. */
  readonly isTtlGiven?: boolean
  readonly concurrency: number
  /** Jobs that are claimed beyond the free slots. */
  readonly prefetch: number
  /** The worker chooses its prefetch by the speed of its handlers. */
  readonly sizesClaims?: boolean
  /** False while the queue's settings rule that out. */
  maySizeClaims?(): boolean
  /** Does the job and calls `claim.end`. A job that is still active afterwards goes back to the queue. */
  work(claim: Claim): Promise<void>
  /** Runs under each new lease, before its first claim. */
  onJoin?(member: Membership, status: QueueStatus): Promise<void>
  /** Starts the background work of a membership, which need not delay the first job. */
  onServe?(member: Membership): void
  /** See {@link Membership.serve}. */
  onLook?(status: QueueStatus, member: Membership): void
  /** A claim gave fewer jobs than it asked for. */
  onShort?(reply: ClaimReply): void
  /** Joining or claiming failed, and is tried again. */
  onError?(error: unknown): void
  /** In a shift: adds the jobs that are due but not yet in the queue. Resolves with the milliseconds until more are. */
  addDue?(status: QueueStatus, signal: AbortSignal): Promise<number>
  /** Ends a delivery that the end of a shift has cut off. Default: the job goes back as it came. */
  handOver?(job: StoredJob, hadWholeCall: boolean): JobUpdate
}

const retryMs = 500
const maxClaim = 1_000
/** A larger prefetch is claimed in halves, so the store works on one while the handlers work on the other. */
const maxWholePrefetch = 400
/** A caller that has added jobs in so many calls in a row will add more. The store then works on those while the handlers run. */
const addLoopCalls = 4
/** Prefetched jobs run back to back for this long, then the event loop gets a turn. */
const sliceMs = 10
const handOverMs = 2_000
const maxAlarmMs = 3_600_000

/**
 * The loop that fetches (claims) jobs for one worker, up to its concurrency limit. It keeps running through
 * outages: if its lease expires, it registers again under a new worker name.
 */
export class ClaimLoop implements Claimer, ClaimOwner {
  readonly link: QueueLink
  readonly closed: Promise<void>
  /** How many of the running handlers only wait. They do not keep a shift going. */
  countWaiting: (() => number) | undefined
  readonly #options: ClaimLoopOptions
  readonly #closing = sharedAbortController()
  #ready: Claim[] = []
  #running = new Set<Claim>()
  /** Running, ending, or lost with its handler still at work. */
  #begun = new Set<Claim>()
  #claimsSinceCopy = 0
  readonly #onIdle: (() => void)[] = []
  #member: Membership | undefined
  #checking: Chore | undefined
  #wakeups: Wakeups | undefined
  #concurrency: number
  #isSuspended = false
  #prefetch: number
  readonly #sizer: ClaimSizer | undefined
  #overdue: Timer | undefined
  /** Overdue jobs are on their way back. Later ones must not overtake them. */
  #returning = 0
  #asked = 0
  #askedAtMs = 0
  /** How many claims in a row have shared their call with an add. */
  #claimsWithAdds = 0
  #isRated = false
  #mayFindJobs = true
  /** The last claim took all that waited, and this worker has had room for more since. */
  #isCaughtUp = false
  #isBackingOff = false
  /** A call failed, so the store may have jobs under this worker's name that it does not know. */
  #isUnsure = false
  #unstoredEnds = 0
  #sliceEndMs: number | undefined
  #alarm: Timer | undefined
  #hasAlarmRung = false
  /** Only in shifts: the current attempt to join. */
  #joining: Deferred<Membership> | undefined
  /** Only in shifts: when the last claim has said to ask again, on the monotonic clock. */
  #dueMs = Infinity
  #claimError: unknown

  constructor(options: ClaimLoopOptions) {
    this.link = options.link
    this.#options = options
    this.#concurrency = options.concurrency
    this.#prefetch = options.prefetch
    this.#sizer = options.sizesClaims === true ? new ClaimSizer(this.link.world.clock) : undefined
    const { shifts } = this.link.world
    this.closed = detached(() => (shifts === undefined ? this.#run(this.closing) : this.#runInShifts(shifts)))
  }

  /** A signal that fires when the worker closes. */
  get closing(): AbortSignal {
    return this.#closing.signal
  }

  /** The number of jobs that are running. */
  get active(): number {
    return this.#running.size
  }

  /** The jobs that occupy a slot. */
  get running(): ReadonlySet<Claim> {
    return this.#running
  }

  /** Whether jobs may be waiting for one of this worker's slots. */
  get hasBacklog(): boolean {
    return !this.#isCaughtUp || this.#ready.length > 0
  }

  /** False while the worker is paused or drains. */
  get isTaking(): boolean {
    return this.#concurrency > 0
  }

  /** A suspended worker starts no jobs, whatever its concurrency. */
  setSuspended(isSuspended: boolean): void {
    this.#isSuspended = isSuspended
    this.setConcurrency(this.#concurrency)
  }

  /** The ids of the jobs whose handlers have started, and whose outcomes are not stored yet. */
  get runningIds(): string[] {
    return Array.from(this.#begun, ({ job }) => nameOfSegment(job.id))
  }

  /** Sets how many jobs may run at once. Zero pauses the worker. */
  setConcurrency(slots: number): void {
    this.#concurrency = slots
    if (this.#room <= 0) this.#isCaughtUp = false
    this.#startReady()
    this.#returnExcess()
    this.#wake()
  }

  /** Resolves when all running jobs have finished. */
  async idle(): Promise<void> {
    while (this.#begun.size > 0) await new Promise<void>((resolve) => void this.#onIdle.push(resolve))
  }

  /** Stops taking new jobs and waits for the running ones to finish. */
  async drain(): Promise<void> {
    this.setConcurrency(0)
    await this.idle()
    await this.close()
  }

  /**
   * Stops the worker and abandons running jobs. Prefetched jobs return to the queue without using up an
   * attempt.
   */
  async close(): Promise<void> {
    this.#closing.abort(refusal('closed', 'the worker was closed'))
    this.#loseAll(this.closing.reason)
    await this.closed
  }

  /**
   * Returns this worker's request for more jobs, to send with the next batch of queue operations, if it wants
   * any.
   */
  nextClaim(addsJobs: boolean): JobCommand | undefined {
    const member = this.#member
    if (this.#isBackingOff || member?.lease.isValid !== true) return undefined
    // Under a rate limit, a returned job would use up a start.
    if (this.#sizer !== undefined)
      this.#prefetch =
        this.#isRated || this.#options.maySizeClaims?.() === false
          ? 0
          : this.#sizer.prefetch(this.#concurrency)
    const prefetch = this.#prefetch
    const room = this.#unstoredEnds + this.#returning > 0 ? 0 : Math.max(0, this.#room)
    if (!(room > 0 ? this.#mayFindJobs || addsJobs : this.#wakeups?.mustPassOn)) return undefined
    this.#mayFindJobs = false
    this.#claimsWithAdds = addsJobs ? this.#claimsWithAdds + 1 : 0
    this.#wakeups?.claiming()
    const share = prefetch > maxWholePrefetch ? Math.ceil(prefetch / 2) : prefetch
    this.#asked = Math.min(room, this.#concurrency + share, maxClaim)
    this.#askedAtMs = this.link.world.clock.monotonicMs()
    const claim = { queue: this.link.queue, type: 'claim', worker: member.name, most: this.#asked } as const
    return this.#wakeups?.wantsOffers === true ? { ...claim, wantsOffers: true } : claim
  }

  /** Receives the jobs that the queue has assigned to this worker. */
  claimed(reply: ClaimReply): void {
    if (reply.hasNoMeta) this.link.holds.foundNone(this.#askedAtMs)
    this.#keepSetsYoung(reply.jobs.length)
    const { clock, timers, shifts } = this.link.world
    if (shifts !== undefined) {
      this.#dueMs = clock.monotonicMs() + (reply.retryAfterMs ?? Infinity)
      // They go back, and the shift may have made its last look.
      if (reply.jobs.length > 0 && shifts.isShort) shifts.due(0)
    }
    const startByMs =
      this.#sizer !== undefined && this.#prefetch > 0 ? clock.monotonicMs() + holdMs : undefined
    if (this.#running.size + this.#ready.length === 0) this.#sizer?.becameBusy()
    for (const job of reply.jobs) {
      if (job.worker !== this.#member?.name) void this.#giveBack(job)
      else this.#ready.push(new Claim(this, job, reply.isRated, startByMs))
    }
    if (this.#returning > 0) this.#returnReady()
    this.#isRated = reply.isRated
    const isShort = reply.jobs.length < this.#asked
    this.#isCaughtUp = isShort
    this.#wakeups?.claimed(reply)
    this.#wakeAfter(isShort ? this.#nextAlarmMs(reply) : 0)
    this.#hasAlarmRung = false
    const start = (): void => {
      this.#startReady()
      this.#returnExcess()
      this.#watchReady()
      if (isShort) this.#options.onShort?.(reply)
    }
    const expectsCall = isShort ? this.#claimsWithAdds >= addLoopCalls : this.#prefetch > maxWholePrefetch
    // That call leaves at the first of these turns.
    if (expectsCall && this.#room > 0) timers.immediate(() => timers.immediate(start))
    // Callers whose writes shared this call hear of them before a handler can block the thread.
    else microtask(start)
  }

  /** Receives the error of a failed request for jobs. */
  claimFailed(error: unknown): void {
    if (!isAlthingError(error) || error.outcome !== 'none') this.#doubt()
    if (isAlthingError(error, 'closed')) return
    this.#isBackingOff = true
    this.#claimError = error
    this.#wakeAfter(retryMs + this.#report(error))
    microtask(() => this.#options.onError?.(error))
  }

  /** Whether this worker still has the lease under which it claimed the job. */
  hasLeaseOf({ job }: Claim): boolean {
    return this.#member?.name === job.worker && this.#member.lease.isValid
  }

  /** Frees the job's concurrency slot, so that the worker can start another job. */
  free(claim: Claim): void {
    if (!this.#running.delete(claim)) return
    this.#sizer?.finished()
    if (this.#member !== undefined && this.#wakeups?.hearsAll === true) this.#member.isActive = true
    this.#wake()
    this.#startReady()
  }

  /** Retries the write while the store is full, and starts no jobs in the meantime. */
  async untilRoom(claim: Claim, write: () => Promise<boolean>): Promise<boolean> {
    const { world, keys } = this.link
    const fields = { queue: keys.name, job: nameOfSegment(claim.job.id) }
    world.logger.log(
      'warn',
      'the store is full: the worker waits until it can store the outcome of a job',
      fields,
    )
    this.#unstoredEnds += 1
    try {
      return await untilRoom(world, this.closing, write)
    } finally {
      this.#unstoredEnds -= 1
      this.#wake()
      this.#startReady()
    }
  }

  /** Once a set is in V8's old generation, its discarded tables keep every job alive until a full collection. A busy worker's heap then doubles. */
  #keepSetsYoung(claims: number): void {
    this.#claimsSinceCopy += claims
    if (this.#claimsSinceCopy <= 4 * this.#begun.size) return
    this.#claimsSinceCopy = 0
    this.#running = new Set(this.#running)
    this.#begun = new Set(this.#begun)
  }

  /** A worker whose alarm found nothing leaves the next one to the newest idle worker. Otherwise each delayed job would wake them all. */
  #nextAlarmMs({ jobs, idle, retryAfterMs }: ClaimReply): number | undefined {
    const isSpare = this.#hasAlarmRung && jobs.length === 0 && idle === 'listed' && !this.#wakeups?.hearsAll
    return isSpare && retryAfterMs !== 0 ? undefined : retryAfterMs
  }

  get #room(): number {
    const isHalted = this.#isSuspended || this.link.world.shifts?.isShort === true
    const most = this.#concurrency === 0 || isHalted ? 0 : this.#concurrency + this.#prefetch
    return most - this.#running.size - this.#ready.length
  }

  async #runInShifts(shifts: Shifts): Promise<void> {
    let serving: Promise<void> | undefined
    const serve = async (signal: AbortSignal): Promise<void> => {
      this.#expectJoin()
      // The last shift may have run out of time while it left.
      await serving
      await this.#run(signal)
    }
    const remove = shifts.add({
      queue: this.link.keys.name,
      serve: (ended) => (serving = withAnySignal([ended, this.closing], serve)),
      look: (signal) => this.#look(signal),
      isBusy: () => this.#begun.size + this.#ready.length > (this.countWaiting?.() ?? 0),
      wake: () => this.#wake(),
      handOver: () => this.#handOver(shifts),
    })
    await untilFired(this.closing)
    remove()
    await serving
  }

  #expectJoin(): void {
    this.#joining = createDeferred()
    this.#joining.promise.catch(() => {})
  }

  /** Does once, and awaits, all that the background work of a resident worker would. */
  async #look(signal: AbortSignal): Promise<number> {
    const { link } = this
    const member = await Promise.race([this.#joining?.promise, untilFired(this.closing)])
    if (!member || !this.isTaking) return Infinity
    const status = await link.status({ signal })
    const [addMs] = await Promise.all([this.#options.addDue?.(status, signal), member.recoverLost(status)])
    this.#dueMs = 0
    this.#wake()
    // First the call in flight, then the one with this claim.
    await link.batcher.sent()
    await link.batcher.sent()
    if (this.#isBackingOff) throw this.#claimError
    return Math.max(0, Math.min(addMs ?? Infinity, this.#dueMs - link.world.clock.monotonicMs()))
  }

  async #handOver(shifts: Shifts): Promise<void> {
    const { handOver = (job) => ({ change: unclaimed(job) }) } = this.#options
    const reason = refusal('closed', 'the call of work() is out of time; another one repeats this work')
    if (this.#ready.length > 0) this.#returnReady()
    const ends = [...this.#running].map((claim) => {
      const hadWholeCall = shifts.hasHadWholeCall(claim.beganMs)
      // This end must come before the failure of the aborted handler.
      const ended = claim.end((job) => handOver(job, hadWholeCall))
      claim.lost.abort(reason)
      return ended
    })
    await Promise.allSettled(ends)
    // A handler that ignores its signal must not keep the next shift going.
    this.#begun.clear()
    for (const resolve of this.#onIdle.splice(0)) resolve()
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { keeper, ttlMs, isTtlGiven } = this.#options
    while (!signal.aborted) {
      let delayMs = retryMs
      try {
        const lease = await keeper.keep(outlastingTtlMs(this.link.world, ttlMs, isTtlGiven), { signal })
        const over = new AbortController()
        await withAnySignal([signal, lease.lost, over.signal], (any) => this.#serve(lease, any, over))
      } catch (error) {
        if (signal.aborted || isAlthingError(error, 'closed')) break
        delayMs += this.#report(error)
        this.#options.onError?.(error)
        this.#joining?.reject(error)
      }
      if (this.#joining !== undefined && !signal.aborted) this.#expectJoin()
      await pause(this.link.world, delayMs, signal)
    }
  }

  #report(error: unknown): number {
    const { world, keys } = this.link
    return reportFailure(world, 'a worker could not fetch jobs; retrying', error, { queue: keys.name })
  }

  async #serve(lease: KeptLease, signal: AbortSignal, over: AbortController): Promise<void> {
    const { batcher } = this.link
    const member = new Membership(this.#options, lease, signal)
    const checking = new Chore(this.link, signal, () => this.#check(member))
    // A check reads every held job again. Quick jobs end sooner than that, and their ends find a loss too.
    const suspecting = new Chore(this.link, signal, async () => {
      if (await this.#holdsSlowJob(signal)) checking.request()
    })
    const check = (isUnlikely: boolean): void =>
      (isUnlikely && this.#sizer !== undefined ? suspecting : checking).request()
    try {
      const joined = await member.join()
      await this.#options.onJoin?.(member, joined)
      if (signal.aborted) return
      this.#member = member
      this.#checking = checking
      this.#isUnsure = false
      signal.addEventListener('abort', () => this.#loseAll(signal.reason), { once: true })
      batcher.claimers.add(this)
      if (this.#sizer !== undefined && joined.counts.waiting > 0) {
        this.#wakeups = undefined
        this.#wakeAfter(0)
        await batcher.sent()
        if (signal.aborted) return
      }
      this.#options.onServe?.(member)
      const wakeups = new Wakeups(this.link, member, { wake: () => this.#wake(), check })
      this.#wakeups = wakeups
      this.#joining?.resolve(member)
      this.#wakeAfter(0)
      const onLook = (status: QueueStatus): void => {
        const stored = status.workers[member.name] ?? 0
        const mayHaveLost = !wakeups.hearsAll && stored < this.#running.size + this.#ready.length
        if (this.#isUnsure && member.name in status.workers) checking.request()
        // A status that is older than the last claim looks like a loss.
        else if (mayHaveLost) check(true)
        if (status.counts.waiting + status.counts.delayed > 0) wakeups.checkForWork()
        this.#options.onLook?.(status, member)
      }
      await member.serve(onLook, (countBefore) => wakeups.membersChanged(countBefore))
    } finally {
      over.abort(
        refusal('lost', "the worker's lease expired, so its jobs will be redelivered to other workers"),
      )
      batcher.claimers.delete(this)
      await this.#leave(member).catch(() => {})
    }
  }

  async #leave(member: Membership): Promise<void> {
    const hasJobs = this.#begun.size > 0
    // First the claim in flight, then the return of its jobs.
    await this.link.batcher.sent()
    await this.link.batcher.sent()
    if (this.#isUnsure) await this.#check(member).catch(() => {})
    // Once the lease is gone, another worker would take the jobs back, and count that as a crash.
    if (hasJobs && this.closing.aborted)
      await settledWithin(this.link.world, member.takeBack(member.name), handOverMs)
    await member.lease.release()
    if (hasJobs) await member.takeBack(member.name)
  }

  #loseAll(reason: unknown): void {
    this.#member = undefined
    this.#alarm?.cancel()
    this.#overdue?.cancel()
    for (const { job } of this.#ready.splice(0)) void this.#giveBack(job)
    for (const claim of this.#running) claim.lost.abort(reason)
    this.#running.clear()
  }

  /** Whether a job that this worker holds now is still unfinished after `holdMs`. */
  async #holdsSlowJob(signal: AbortSignal): Promise<boolean> {
    await this.link.batcher.sent()
    const held = new WeakSet([...this.#ready, ...this.#running])
    await pause(this.link.world, holdMs, signal)
    return [...this.#ready, ...this.#running].some((claim) => held.has(claim))
  }

  /** Compares the jobs that this worker holds with those that the store has under its name. */
  async #check({ name: worker }: Membership): Promise<void> {
    await this.link.batcher.sent()
    const held = [...this.#ready, ...this.#running]
    const stored = new Map<string, StoredJob>()
    for await (const jobs of this.link.pages({ state: 'active', worker, limit: maxClaim }))
      for (const job of jobs) stored.set(job.id, job)
    const taken = new Set(
      held.filter(({ job }) => job.worker === worker && !isSameDelivery(job, stored.get(job.id))),
    )
    this.#ready = this.#ready.filter((claim) => !taken.has(claim))
    for (const claim of taken) {
      if (this.#running.has(claim))
        claim.lost.abort(refusal('lost', 'the job was cancelled, or went to another worker'))
      this.free(claim)
    }
    // A lost answer or a restored snapshot leaves jobs that nobody works on. But the list may also show jobs of a claim whose answer is still in flight.
    await this.link.batcher.sent()
    for (const { job } of [...this.#ready, ...this.#begun])
      if (isSameDelivery(job, stored.get(job.id))) stored.delete(job.id)
    await Promise.all([...stored.values()].map((job) => this.#giveBack(job)))
  }

  #doubt(): void {
    if (this.#member !== undefined) this.#member.isActive = true
    if (!this.#isUnsure) this.#checking?.request()
    this.#isUnsure = true
  }

  async #giveBack({ id, delivery, attempts }: StoredJob, hasBegun = false): Promise<void> {
    await this.link.batcher
      .change({ id, ifDelivery: delivery, state: 'waiting', attempts: hasBegun ? attempts : attempts - 1 })
      .catch(() => this.#doubt())
  }

  #watchReady(): void {
    this.#overdue?.cancel()
    const startByMs = this.#ready.find((claim) => claim.startByMs !== undefined)?.startByMs
    if (startByMs === undefined) return
    const { clock, timers } = this.link.world
    const leftMs = Math.ceil(startByMs - clock.monotonicMs())
    if (leftMs > 0) this.#overdue = timers.after(leftMs, () => this.#watchReady())
    else this.#returnReady()
  }

  #returnReady(): void {
    this.#sizer?.reset()
    this.#returning += 1
    void Promise.all(this.#ready.splice(0).map(({ job }) => this.#giveBack(job))).then(() => {
      this.#returning -= 1
      this.link.world.shifts?.changed()
      this.#wake()
    })
  }

  #returnExcess(): void {
    // A smaller estimate is no reason: these jobs start soon, or become overdue.
    if (this.#concurrency > 0 && this.#ready.at(-1)?.startByMs !== undefined) return
    if (this.#room < 0) for (const { job } of this.#ready.splice(this.#room)) void this.#giveBack(job)
  }

  #wake(): void {
    this.#mayFindJobs = true
    if (this.#member !== undefined && (this.#room > 0 || this.#wakeups?.mustPassOn === true))
      this.link.batcher.schedule()
  }

  #wakeAfter(delayMs: number | undefined): void {
    this.#alarm?.cancel()
    if (delayMs === undefined || this.#member === undefined) return
    if (delayMs > 0)
      this.#alarm = forUpkeep(this.link.world, delayMs).timers.after(Math.min(delayMs, maxAlarmMs), () => {
        this.#hasAlarmRung = true
        // A worker that was paused meanwhile passes the due job on.
        this.#wakeups?.checkForWork()
        this.#wakeAfter(0)
      })
    else {
      this.#isBackingOff = false
      this.#wake()
    }
  }

  #startReady(): void {
    while (this.#ready.length > 0 && this.#running.size < this.#concurrency && this.#unstoredEnds === 0) {
      if (this.#isSuspended || this.#member?.lease.isValid !== true || this.#isSliceOver()) return
      const { startByMs } = this.#ready[0] as Claim
      // A handler may have blocked the timer.
      if (startByMs !== undefined && this.link.world.clock.monotonicMs() > startByMs)
        return this.#returnReady()
      const claim = this.#ready.shift() as Claim
      this.#running.add(claim)
      this.#begun.add(claim)
      if (this.#joining !== undefined) claim.beganMs = this.link.world.clock.monotonicMs()
      // A start ages against the rate from the job's next change.
      if (claim.isRated) claim.change((job) => ({ change: unchanged(job) })).catch(() => {})
      const forget = (): void => this.#forget(claim)
      detached(() => this.#options.work(claim)).then(forget, forget)
    }
  }

  #isSliceOver(): boolean {
    if (this.#prefetch === 0) return false
    const { clock, timers } = this.link.world
    if (this.#sliceEndMs !== undefined) return clock.monotonicMs() > this.#sliceEndMs
    this.#sliceEndMs = clock.monotonicMs() + sliceMs
    timers.immediate(() => {
      this.#sliceEndMs = undefined
      this.#startReady()
    })
    return false
  }

  #forget(claim: Claim): void {
    if (!claim.isOver && claim.job.worker === this.#member?.name) void this.#giveBack(claim.job, true)
    this.free(claim)
    this.#begun.delete(claim)
    this.link.world.shifts?.changed()
    if (this.#begun.size === 0) for (const resolve of this.#onIdle.splice(0)) resolve()
  }
}
