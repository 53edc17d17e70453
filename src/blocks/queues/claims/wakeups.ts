// Decides which of the engine's notices wake an idle worker. The engine keeps a list of idle workers, and offers new
// jobs to one of them. Normally a worker subscribes only to its own offers.
//
// An offer may reach a worker that is dead or blocked. So the two oldest workers are backups: they subscribe to all
// notices, and claim a little later. If there are only two workers, or the engine makes no offers, every worker
// subscribes to all notices and claims at once.
import { detached } from '../../../core/base/async-context.ts'
import type { ClaimReply, QueueNotice } from '../../../core/contracts/job-store.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { QueueLink } from '../queue-link.ts'
import type { Membership } from './membership.ts'

/** How long each backup worker waits after a notice, before it checks that the work was taken. */
const backupDelaysMs = [50, 250]
const backupCount = backupDelaysMs.length

interface IdleWorker {
  wake(): void
  /** A job may have been taken from this worker. That is unlikely if a subscription has merely begun. */
  checkForLoss(isUnlikely: boolean): void
}

export class Wakeups {
  readonly #link: QueueLink
  readonly #member: Membership
  readonly #worker: IdleWorker
  /** The worker's place on the idle list, as of its last claim. `undefined` while the engine makes no offers. */
  #idlePlace: ClaimReply['idle']
  /** Since the last claim: whether an offer has come, and whether `checkForWork` was called. */
  #isOffered = false
  #isCheckDue = false
  #backupTimer: Timer | undefined
  #stopAll: (() => void) | undefined
  #stopOwn: (() => void) | undefined

  constructor(link: QueueLink, member: Membership, worker: IdleWorker) {
    this.#link = link
    this.#member = member
    this.#worker = worker
    member.signal.addEventListener('abort', () => this.#subscribe(), { once: true })
    this.#subscribe()
  }

  get wantsOffers(): boolean {
    return this.#member.count > backupCount
  }

  /** Whether the worker subscribes to all notices. `rank` is the number of older workers. */
  get hearsAll(): boolean {
    return this.#idlePlace === undefined || this.#member.rank < backupCount
  }

  /** Whether the worker must claim even without a free slot, so that the engine offers the work to another. */
  get mustPassOn(): boolean {
    if (this.#idlePlace === undefined) return false
    const hasOpenOffer = this.#isOffered && this.#idlePlace !== 'unlisted'
    return this.#isCheckDue || hasOpenOffer
  }

  /** Call this when the worker sends a claim, which answers all earlier notices. */
  claiming(): void {
    this.#backupTimer?.cancel()
    this.#backupTimer = undefined
    this.#isOffered = false
    this.#isCheckDue = false
  }

  claimed({ idle }: ClaimReply): void {
    if (idle === this.#idlePlace) return
    this.#idlePlace = idle
    this.#subscribe()
  }

  membersChanged(countBefore: number): void {
    this.#subscribe()
    const wantedOffers = countBefore > backupCount
    if (this.wantsOffers !== wantedOffers) this.#worker.wake()
  }

  /** Makes sure that this worker or an idle one looks for jobs. */
  checkForWork(): void {
    this.#isCheckDue = true
    this.#worker.wake()
  }

  /** Starts and stops the two subscriptions as needed. Each begins with a notice, so a switch loses none. */
  #subscribe(): void {
    const { jobs, queue } = this.#link
    const { name, signal } = this.#member
    const needsAll = !signal.aborted && this.hearsAll
    const needsOwn = !signal.aborted && this.#idlePlace !== undefined
    if (needsAll)
      this.#stopAll ??= detached(() => jobs.listen(queue, (...args) => this.#onQueueNotice(...args)))
    if (needsOwn)
      this.#stopOwn ??= detached(() => jobs.listen(queue, (...args) => this.#onOwnNotice(...args), name))
    if (!needsAll) {
      this.#stopAll?.()
      this.#backupTimer?.cancel()
      this.#stopAll = undefined
      this.#backupTimer = undefined
    }
    if (!needsOwn) {
      this.#stopOwn?.()
      this.#stopOwn = undefined
    }
  }

  /** `work` means that jobs may be ready, and `taken` that a job was taken away from its worker. */
  #onQueueNotice(notice: QueueNotice, isInitial = false): void {
    this.#member.isActive = true
    if (notice === 'taken') this.#worker.checkForLoss(isInitial)
    const backupDelayMs = this.#idlePlace === undefined ? undefined : backupDelaysMs[this.#member.rank]
    if (backupDelayMs !== undefined)
      this.#backupTimer ??= this.#link.world.timers.after(backupDelayMs, () => this.checkForWork())
    else if (notice === 'work') this.#worker.wake()
  }

  #onOwnNotice(notice: QueueNotice, isInitial = false): void {
    if (notice === 'taken') this.#worker.checkForLoss(isInitial)
    this.#isOffered = true
    this.#worker.wake()
  }
}
