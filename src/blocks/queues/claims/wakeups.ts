import { detached } from '../../../core/base/async-context.ts'
import type { ClaimReply, QueueNotice } from '../../../core/contracts/job-store.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { QueueLink } from '../queue-link.ts'
import type { Membership } from './membership.ts'

/** How long each backup waits after a notice, before it checks that the work was taken. */
const backupDelaysMs = [50, 250]

interface Sleeper {
  wake(): void
  /** A job may have been taken from this worker. `isUnlikely`: a subscription has merely begun. */
  check(isUnlikely: boolean): void
}

/**
 * Decides which notices a worker hears. Normally it hears only the engine's offers to itself. An offer may reach a
 * worker that is dead or blocked, so the two oldest workers are backups: they hear of all work, and claim a little later.
 * Without further workers, or while the engine makes no offers, everyone hears of all work and claims at once.
 */
export class Wakeups {
  readonly #link: QueueLink
  readonly #member: Membership
  readonly #sleeper: Sleeper
  #idle: ClaimReply['idle']
  #isOffered = false
  #isCheckDue = false
  #delay: Timer | undefined
  #stopAll: (() => void) | undefined
  #stopOwn: (() => void) | undefined

  constructor(link: QueueLink, member: Membership, sleeper: Sleeper) {
    this.#link = link
    this.#member = member
    this.#sleeper = sleeper
    member.signal.addEventListener('abort', () => this.#subscribe(), { once: true })
    this.#subscribe()
  }

  get wantsOffers(): boolean {
    return this.#member.count > backupDelaysMs.length
  }

  get hearsAll(): boolean {
    return this.#idle === undefined || this.#member.rank < backupDelaysMs.length
  }

  /** Whether the worker must claim even without a free slot, so that the engine offers the work to another. */
  get mustPassOn(): boolean {
    return this.#idle !== undefined && (this.#isCheckDue || (this.#isOffered && this.#idle !== 'unlisted'))
  }

  claiming(): void {
    this.#delay?.cancel()
    this.#delay = undefined
    this.#isOffered = this.#isCheckDue = false
  }

  claimed({ idle }: ClaimReply): void {
    if (idle === this.#idle) return
    this.#idle = idle
    this.#subscribe()
  }

  membersChanged(countBefore: number): void {
    this.#subscribe()
    if (this.wantsOffers !== countBefore > backupDelaysMs.length) this.#sleeper.wake()
  }

  /** Makes sure that this worker or an idle one looks for jobs. */
  checkForWork(): void {
    this.#isCheckDue = true
    this.#sleeper.wake()
  }

  /** Each subscription begins with a notice, so none is lost in the change. */
  #subscribe(): void {
    const { jobs, queue } = this.#link
    const { name, signal } = this.#member
    const needsAll = !signal.aborted && this.hearsAll
    const needsOwn = !signal.aborted && this.#idle !== undefined
    if (needsAll) this.#stopAll ??= detached(() => jobs.listen(queue, (...heard) => this.#hearAny(...heard)))
    if (needsOwn)
      this.#stopOwn ??= detached(() => jobs.listen(queue, (...heard) => this.#hearOwn(...heard), name))
    if (!needsAll) {
      this.#stopAll?.()
      this.#delay?.cancel()
      this.#stopAll = this.#delay = undefined
    }
    if (!needsOwn) {
      this.#stopOwn?.()
      this.#stopOwn = undefined
    }
  }

  #hearAny(notice: QueueNotice, isInitial = false): void {
    this.#member.isActive = true
    if (notice === 'taken') this.#sleeper.check(isInitial)
    const delayMs = this.#idle && backupDelaysMs[this.#member.rank]
    if (delayMs !== undefined)
      this.#delay ??= this.#link.world.timers.after(delayMs, () => this.checkForWork())
    else if (notice === 'work') this.#sleeper.wake()
  }

  #hearOwn(notice: QueueNotice, isInitial = false): void {
    if (notice === 'taken') this.#sleeper.check(isInitial)
    this.#isOffered = true
    this.#sleeper.wake()
  }
}
