// Keeps one worker supplied with jobs. The loop takes a lease, joins the queue under a new worker name, and claims
// jobs until the lease is lost or the worker closes. After an outage it starts over. Its parts do the rest:
//
//   JobFetcher  ->  PrefetchBuffer  ->  JobSlots     claim jobs, hold them, and run them
//   Reconciler                                       finds jobs that were lost or orphaned
//   ShiftRunner                                      runs the loop only during `work()`, in a serverless client
import { withAnySignal } from '../../../core/base/any-signal.ts'
import { detached } from '../../../core/base/async-context.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { outlastingTtlMs } from '../../../core/block/outages.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { QueueStatus, StoredJob } from '../../../core/contracts/job-store.ts'
import { pause, settledWithin } from '../../../core/contracts/waiting.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import type { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import type { QueueLink } from '../queue-link.ts'
import type { Claim } from './claim.ts'
import { type FetchHooks, JobFetcher, reportFetchFailure, retryDelayMs } from './job-fetcher.ts'
import { JobSlots } from './job-slots.ts'
import { type MemberParts, Membership } from './membership.ts'
import { PrefetchBuffer } from './prefetch-buffer.ts'
import { Reconciler } from './reconciler.ts'
import { type ShiftHooks, ShiftRunner } from './shift-runner.ts'
import { Wakeups } from './wakeups.ts'

export interface ClaimLoopOptions extends MemberParts, FetchHooks, ShiftHooks {
  readonly keeper: LeaseKeeper
  readonly ttlMs: number
  /** If true, the default of `maxOutage` does not extend the lease beyond `ttlMs`. */
  readonly isTtlGiven?: boolean
  readonly concurrency: number
  /** How many jobs the worker claims beyond its slots. */
  readonly prefetch: number
  /** If true, the worker chooses its prefetch by the speed of its handlers. */
  readonly sizesClaims?: boolean
  /** Runs the job and calls `claim.end`. A job that is still active afterwards goes back to the queue. */
  work(this: void, claim: Claim): Promise<void>
  /** Runs under each new lease, before its first claim. */
  onJoin?(member: Membership, status: QueueStatus): Promise<void>
  /** Starts the background work of a membership, which need not delay the first job. */
  onServe?(member: Membership): void
  /** Gets the queue's status each second while the queue is active, and otherwise every ten seconds. */
  onStatus?(status: QueueStatus, member: Membership): void
}

/** How long a closing worker tries to return its running jobs before it releases its lease. */
const returnTimeoutMs = 2_000

export class ClaimLoop {
  readonly link: QueueLink
  /** Fires when the worker begins to close. */
  readonly closing: AbortSignal
  readonly closed: Promise<void>
  readonly slots: JobSlots
  /** Only a serverless worker has one. */
  readonly shift: ShiftRunner | undefined
  readonly #options: ClaimLoopOptions
  readonly #closer = sharedAbortController()
  readonly #buffer: PrefetchBuffer
  readonly #reconciler: Reconciler
  readonly #fetcher: JobFetcher

  constructor(options: ClaimLoopOptions) {
    const { link, concurrency, prefetch, sizesClaims, work } = options
    // Only a serverless client has shifts.
    const { shifts } = link.world
    const giveBack = (job: StoredJob) => this.#reconciler.giveBack(job)
    const wake = (): void => this.#fetcher.wake()
    this.link = link
    this.closing = this.#closer.signal
    this.#options = options
    this.#buffer = new PrefetchBuffer(link.world, { prefetch, sizesClaims, giveBack, onReturned: wake })
    this.slots = new JobSlots(this.#buffer, {
      link,
      closing: this.closing,
      concurrency,
      member: () => this.#fetcher.member,
      work,
      giveBackStarted: (job) => this.#reconciler.giveBack(job, { hasStarted: true }),
      onFree: () => this.#fetcher.slotFreed(),
      onUnblocked: wake,
    })
    this.#reconciler = new Reconciler(this.slots, this.#buffer)
    this.#fetcher = new JobFetcher(this.slots, this.#buffer, this.#reconciler, options)
    this.shift = shifts && new ShiftRunner(this.slots, this.#buffer, this.#fetcher, options)
    const run = (signal: AbortSignal): Promise<void> => this.#run(signal)
    const { shift } = this
    this.closed = detached(() => (shifts && shift ? shift.run(shifts, run) : run(this.closing)))
  }

  /** Whether jobs may be waiting for one of this worker's slots. */
  get hasBacklog(): boolean {
    return !this.#fetcher.isCaughtUp || this.#buffer.claims.length > 0
  }

  /** Sets how many jobs may run at once. Zero pauses the worker. */
  setConcurrency(concurrency: number): void {
    this.slots.concurrency = concurrency
    if (this.slots.room <= 0) this.#fetcher.isCaughtUp = false
    this.slots.fill()
    this.slots.returnExcess()
    this.#fetcher.wake()
  }

  /** A suspended worker starts no jobs, whatever its concurrency. */
  setSuspended(isSuspended: boolean): void {
    this.slots.isSuspended = isSuspended
    this.setConcurrency(this.slots.concurrency)
  }

  /** Stops taking new jobs, waits for the running ones to finish, and closes. */
  async drain(): Promise<void> {
    this.setConcurrency(0)
    await this.slots.idle()
    await this.close()
  }

  /** Stops the worker and abandons running jobs. Prefetched jobs return to the queue without using up an attempt. */
  async close(): Promise<void> {
    this.#closer.abort(refusal('closed', 'the worker was closed'))
    this.#abandonJobs(this.closing.reason)
    await this.closed
  }

  /** Serves the queue under one lease after another, until the signal fires. */
  async #run(signal: AbortSignal): Promise<void> {
    const { keeper, ttlMs, isTtlGiven } = this.#options
    while (!signal.aborted) {
      let delayMs = retryDelayMs
      try {
        const lease = await keeper.keep(outlastingTtlMs(this.link.world, ttlMs, isTtlGiven), { signal })
        // `#serve` fires `leaving` when it returns, which stops the membership's background work.
        const leaving = new AbortController()
        await withAnySignal([signal, lease.lost, leaving.signal], (any) => this.#serve(lease, any, leaving))
      } catch (error) {
        if (signal.aborted || isAlthingError(error, 'closed')) break
        delayMs += reportFetchFailure(this.link, error)
        this.#options.onError?.(error)
        this.shift?.joining?.reject(error)
      }
      if (!signal.aborted) this.shift?.expectJoin()
      await pause(this.link.world, delayMs, signal)
    }
  }

  /** Joins the queue, and claims jobs until the signal fires or the worker's key is gone. */
  async #serve(lease: KeptLease, signal: AbortSignal, leaving: AbortController): Promise<void> {
    const { batcher } = this.link
    const fetcher = this.#fetcher
    const member = new Membership(this.#options, lease, signal)
    try {
      const statusAtJoin = await member.join()
      await this.#options.onJoin?.(member, statusAtJoin)
      if (signal.aborted) return
      fetcher.member = member
      this.#reconciler.joined(member)
      signal.addEventListener('abort', () => this.#abandonJobs(signal.reason), { once: true })
      batcher.claimers.add(fetcher)
      // With a backlog, claim first: the subscriptions and background work below would delay the first job.
      const choosesPrefetch = this.#buffer.sizer !== undefined
      if (choosesPrefetch && statusAtJoin.counts.waiting > 0) {
        fetcher.wakeups = undefined
        fetcher.claimNow()
        await batcher.sent()
        if (signal.aborted) return
      }
      this.#options.onServe?.(member)
      const wakeups = new Wakeups(this.link, member, {
        wake: () => fetcher.wake(),
        checkForLoss: (isLossUnlikely) => this.#reconciler.requestCheck({ isLossUnlikely }),
      })
      fetcher.wakeups = wakeups
      this.shift?.joining?.resolve(member)
      fetcher.claimNow()
      await member.serve(
        (status) => this.#onStatus(status, member, wakeups),
        (countBefore) => wakeups.membersChanged(countBefore),
      )
    } finally {
      const message = "the worker's lease expired, so its jobs will be redelivered to other workers"
      leaving.abort(refusal('lost', message))
      batcher.claimers.delete(fetcher)
      await this.#leave(member).catch(() => {})
    }
  }

  /** Makes up for notices that did not arrive. The periodic status shows whether jobs wait, or were taken away. */
  #onStatus(status: QueueStatus, member: Membership, wakeups: Wakeups): void {
    const heldJobs = this.slots.running.size + this.#buffer.claims.length
    // A worker that gets all of the queue's notices would have heard of a loss.
    const mayHaveLostJobs = !wakeups.hearsAll && (status.workers[member.name] ?? 0) < heldJobs
    const mayHaveUnknownJobs = this.#reconciler.isInDoubt && member.name in status.workers
    if (mayHaveUnknownJobs) this.#reconciler.requestCheck()
    // A loss is unlikely, because a status that is older than the last claim also shows too few jobs.
    else if (mayHaveLostJobs) this.#reconciler.requestCheck({ isLossUnlikely: true })
    if (status.counts.waiting + status.counts.delayed > 0) wakeups.checkForWork()
    this.#options.onStatus?.(status, member)
  }

  /** Returns the worker's jobs to the queue (`takeBack`), and releases its lease. */
  async #leave(member: Membership): Promise<void> {
    const hasJobs = this.slots.unfinished.size > 0
    // Wait for the claim in flight, and then for the request that returns its jobs.
    await this.link.batcher.sent()
    await this.link.batcher.sent()
    if (this.#reconciler.isInDoubt) await this.#reconciler.check(member).catch(() => {})
    // A closing worker returns its jobs first. Without its lease, another worker would count them as lost in a crash.
    if (hasJobs && this.closing.aborted)
      await settledWithin(this.link.world, member.takeBack(member.name), returnTimeoutMs)
    await member.lease.release()
    // This catches the jobs that remain after a timeout, or after a lost lease.
    if (hasJobs) await member.takeBack(member.name)
  }

  #abandonJobs(reason: unknown): void {
    this.#fetcher.member = undefined
    this.#fetcher.setAlarm(undefined)
    this.#buffer.abandon()
    this.slots.abortAll(reason)
  }
}
