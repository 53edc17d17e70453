import { LazySignal } from '../../../core/base/lazy-signal.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { staleToken } from '../../../core/contracts/fenced-txn.ts'
import type { ClaimedJob, JobChange, StoredJob } from '../../../core/contracts/job-store.ts'
import { isStoreFull } from '../../../core/contracts/store-reserve.ts'
import { retry } from '../../../core/contracts/waiting.ts'
import type { JobUpdate, QueueLink } from '../queue-link.ts'

/**
 * A function that computes an update from a job's stored state, and runs again after a conflicting write. The
 * update must set `ifDelivery`, and also `ifVersion` if it depends on the job's progress or payload.
 */
export type Decide = (job: StoredJob) => JobUpdate | Promise<JobUpdate>

export interface ClaimOwner {
  readonly link: QueueLink
  readonly closing: AbortSignal
  /** Whether this worker still has the lease under which it claimed the job. */
  hasLeaseOf(claim: Claim): boolean
  /** Frees the job's concurrency slot, so that the worker can start another job. */
  free(claim: Claim): void
  /** Retries the write while the store is full, and starts no jobs in the meantime. */
  untilRoom(claim: Claim, write: () => Promise<boolean>): Promise<boolean>
}

const endTimeoutMs = 60_000

/**
 * One delivery of a job to this process. Its writes run in order, and reject with `stale-token` after the
 * delivery ends.
 */
export class Claim {
  /** The job as this process last saw it. */
  job: ClaimedJob
  readonly isRated: boolean
  /** Fires when the job was taken away, or the worker has lost its lease or was closed. */
  readonly lost = new LazySignal()
  /** Whether the store has confirmed that this delivery of the job has ended. */
  isOver = false
  /** A job that has not started by then, on the monotonic clock, goes back to the queue. */
  readonly startByMs: number | undefined
  /** When a look at the running jobs first missed a sign of life, on the monotonic clock. Each sign clears it. */
  silentSinceMs: number | undefined
  /** When its handler began, on the monotonic clock. Only a serverless client notes it. */
  beganMs = 0
  readonly #owner: ClaimOwner
  #changing: Promise<unknown> | undefined

  constructor(owner: ClaimOwner, job: ClaimedJob, isRated: boolean, startByMs?: number) {
    this.#owner = owner
    this.job = job
    this.isRated = isRated
    this.startByMs = startByMs
  }

  /** Reads the clock, since a process that was frozen runs pending callbacks before the timer that fires `lost`. */
  get isHeld(): boolean {
    return this.lost.fired === undefined && this.#owner.hasLeaseOf(this)
  }

  /** Updates the job and keeps it active. Returns false if a condition of `txn` fails. */
  change(decide: Decide): Promise<boolean> {
    this.silentSinceMs = undefined
    const changed = this.#changing?.then(() => this.#write(decide)) ?? this.#write(decide)
    this.#changing = changed.catch(() => {})
    return changed
  }

  /**
   * Stores the outcome of this attempt, retrying while the store is unavailable or full. The job's
   * concurrency slot is freed at once, so the same request can fetch the next job. Returns false if a
   * condition of `txn` fails.
   */
  async end(decide: Decide): Promise<boolean> {
    if (this.#changing !== undefined) await this.#changing
    const written = this.#write(decide)
    this.#owner.free(this)
    try {
      return await written
    } catch (error) {
      if (!isStoreFull(error) && !this.#mayRepeat(error)) throw error
      const { link, closing: signal } = this.#owner
      const again = (): Promise<boolean> =>
        retry(link.world, () => this.#write(decide), {
          timeoutMs: endTimeoutMs + (link.world.maxOutageMs ?? 0),
          backoff: { minMs: 50, maxMs: 2_000 },
          mayRepeat: (failure) => this.#mayRepeat(failure),
          signal,
        })
      const whenFull = (failure: unknown): Promise<boolean> => {
        if (!isStoreFull(failure)) throw failure
        return this.#owner.untilRoom(this, again)
      }
      return await (isStoreFull(error) ? whenFull(error) : again().catch(whenFull))
    }
  }

  #mayRepeat(error: unknown): boolean {
    const mayPass = isAlthingError(error) && (error.retryable || error.outcome === 'unknown')
    return mayPass && !isStoreFull(error) && !this.#owner.closing.aborted
  }

  async #write(decide: Decide): Promise<boolean> {
    const { link } = this.#owner
    while (!this.isOver) {
      const decided = decide(this.job)
      const update = 'change' in decided ? decided : await decided
      const version = await link.update(update)
      if (version === 'compare') return false
      if (version !== undefined) {
        this.#changed(update.change, version)
        return true
      }
      const stored = await link.get(this.job.id)
      if (isSameDelivery(this.job, stored)) this.job = { ...this.job, ...stored }
      else this.isOver = true
    }
    throw staleToken(this.job.fence)
  }

  #changed(change: JobChange, version: number): void {
    if (change.state !== undefined) this.isOver = true
    // A change without `ifVersion` may have followed another's, which this process has not seen.
    else if (change.ifVersion !== undefined) {
      const { job } = this
      const { note = job.note, body = job.body, attempts = job.attempts, priority = job.priority } = change
      this.job = { ...job, version, note, body, attempts, priority }
    }
  }
}

export function isSameDelivery(job: StoredJob, other: StoredJob | undefined): boolean {
  return other?.delivery === job.delivery && other.worker === job.worker
}

/** Puts a claimed job back without costing it an attempt. */
export function unclaimed({ id, delivery, attempts }: StoredJob): JobChange {
  return { id, ifDelivery: delivery, state: 'waiting', attempts: attempts - 1 }
}

/** The conditions that an active job is still exactly as given. */
export function unchanged({ id, delivery, version }: StoredJob): JobChange {
  return { id, ifDelivery: delivery, ifVersion: version }
}
