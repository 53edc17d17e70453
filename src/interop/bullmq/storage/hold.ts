import { LazySignal } from '../../../core/base/lazy-signal.ts'
import { insist } from '../../../core/block/insist.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { StoredJob } from '../../../core/contracts/job-store.ts'
import { isStoreFull } from '../../../core/contracts/store-reserve.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import { type Claim, type ClaimOwner, isSameDelivery } from '../../../blocks/queues/claims/claim.ts'
import { jobErrors } from '../errors.ts'
import type { Entry } from './entry.ts'

/** A worker's hold on an active job: BullMQ's lock. */
export class Hold {
  readonly claim: Claim
  /** The source of the `AbortSignal` that is passed to the job's processor. */
  readonly cancelling = new LazySignal()
  /** Resolves when this worker no longer holds the job. */
  readonly over = Promise.withResolvers<void>()
  /** True once the processor has returned, so that the claim of the next job can be sent with this job's completion. */
  hasReturned = false
  /** True once this process has taken the job out of the state `active`. */
  hasMoved = false
  /** Called when the lock expires. It is set only for locks that are not renewed automatically. */
  onExpiry: (() => void) | undefined
  readonly #owner: ClaimOwner
  #expiry: Timer | undefined

  constructor(owner: ClaimOwner, claim: Claim) {
    this.#owner = owner
    this.claim = claim
  }

  /** Call this just before the job's outcome is sent. It frees the job's slot. */
  readonly beforeEnd = (): void => {
    if (this.hasReturned) this.#owner.free(this.claim)
  }

  /** Extends the job's lock for `durationMs` milliseconds. */
  extend(durationMs: number): void {
    this.#expiry?.cancel()
    if (this.onExpiry !== undefined)
      this.#expiry = this.#owner.link.world.timers.after(durationMs, this.onExpiry)
  }

  /** Releases this worker's hold on the job. */
  release(): void {
    this.#expiry?.cancel()
    this.over.resolve()
  }

  /** Writes the job's outcome, and retries while the store is unavailable or full, so the job need not run again. */
  async store(write: () => Promise<boolean>): Promise<boolean> {
    const hasMoved = await write().catch(async (error: unknown) => {
      const again = (): Promise<boolean> => insist(this.#owner.link.world, this.#owner.closing, write)
      if (isStoreFull(error)) return await this.#owner.untilRoom(this.claim, again)
      if (isAlthingError(error) && (error.retryable || error.outcome === 'unknown')) return await again()
      throw error
    })
    this.hasMoved ||= hasMoved
    if (hasMoved) this.release()
    return hasMoved
  }
}

export const anyToken = '0'

export function tokenOf({ worker, delivery }: StoredJob): string {
  return `${worker}:${delivery}`
}

// Returns an error if the caller may not end this job. A job object from a worker is bound to its delivery. Any other
// caller needs the delivery's token, the one given to `getNextJob` (`note.lock`), or `anyToken`.
export function lockError(
  { id, stored, state, note }: Entry,
  call: string,
  token: string,
  ownHold?: Hold,
): Error | undefined {
  if (state !== 'active' || stored === undefined)
    return token === anyToken ? jobErrors.notIn('active', id, call) : jobErrors.notHeld(id, call)
  const manualToken = note.lock?.[0] === stored.delivery ? note.lock[1] : undefined
  const hasToken = (): boolean => token === anyToken || token === tokenOf(stored) || token === manualToken
  const isHolder = ownHold === undefined ? hasToken() : isSameDelivery(ownHold.claim.job, stored)
  return isHolder ? undefined : jobErrors.heldByAnother(id, call)
}
