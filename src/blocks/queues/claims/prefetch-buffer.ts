// Holds the jobs that a worker has claimed but not started. If the worker chooses its own prefetch, each job has a
// start deadline. Once one job is overdue, all go back to the queue, where other workers can take them.
import type { StoredJob } from '../../../core/contracts/job-store.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'
import type { Claim } from './claim.ts'
import { ClaimSizer } from './claim-sizer.ts'

interface BufferOptions {
  readonly prefetch: number
  readonly sizesClaims?: boolean
  giveBack(job: StoredJob): Promise<void>
  /** Called when overdue jobs are back in the queue, so that the worker may claim again. */
  onReturned(): void
}

export class PrefetchBuffer {
  /** The jobs, in the order in which they will start. */
  claims: Claim[] = []
  /** How many jobs the worker claims beyond its slots. */
  prefetch: number
  /** Chooses `prefetch`. Absent if the prefetch is fixed. */
  readonly sizer: ClaimSizer | undefined
  readonly #world: World
  readonly #options: BufferOptions
  #deadlineTimer: Timer | undefined
  #returnsInFlight = 0

  constructor(world: World, options: BufferOptions) {
    this.#world = world
    this.#options = options
    this.prefetch = options.prefetch
    this.sizer = options.sizesClaims === true ? new ClaimSizer(world.clock) : undefined
  }

  /** True while overdue jobs are on their way back to the queue. Later jobs must not overtake them. */
  get isReturning(): boolean {
    return this.#returnsInFlight > 0
  }

  /** Returns all jobs to the queue when the first start deadline passes. */
  watchDeadline(): void {
    this.#deadlineTimer?.cancel()
    const startByMs = this.claims.find((claim) => claim.startByMs !== undefined)?.startByMs
    if (startByMs === undefined) return
    const leftMs = Math.ceil(startByMs - this.#world.clock.monotonicMs())
    if (leftMs > 0) this.#deadlineTimer = this.#world.timers.after(leftMs, () => this.watchDeadline())
    else this.returnAll()
  }

  /** Returns all jobs to the queue, and measures the handlers' speed from scratch. */
  returnAll(): void {
    this.sizer?.reset()
    this.#returnsInFlight += 1
    void Promise.all(this.claims.splice(0).map(({ job }) => this.#options.giveBack(job))).then(() => {
      this.#returnsInFlight -= 1
      this.#world.shifts?.changed()
      this.#options.onReturned()
    })
  }

  returnNewest(count: number): void {
    for (const { job } of this.claims.splice(-count)) void this.#options.giveBack(job)
  }

  /** Returns all jobs to the queue because the worker has lost its lease or was closed. */
  abandon(): void {
    this.#deadlineTimer?.cancel()
    this.returnNewest(this.claims.length)
  }
}
