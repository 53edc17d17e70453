import { forUpkeep } from '../../core/contracts/beat.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import { type HistoryBounds, HistoryPolicy } from './history-policy.ts'

export interface HistoryKeeperOptions {
  readonly world: World
  readonly model: StoreModel
  readonly bounds: Partial<HistoryBounds>
  quotaBytes(): number
  /** Whether the history can move to disk. Default: false. */
  hasDisk?(): boolean
  isLeading(): boolean
  /** Compacts through the log, like any command, so that all replicas drop the same history. */
  compact(revision: number, done: () => void): void
}

/** Compacts a store's history while this member leads, whenever its {@link HistoryPolicy} says so. */
export class HistoryKeeper {
  readonly #options: HistoryKeeperOptions
  readonly #policy: HistoryPolicy
  #timer: Timer | undefined
  #isCompacting = false

  constructor(options: HistoryKeeperOptions) {
    this.#options = options
    this.#policy = new HistoryPolicy(options.bounds)
  }

  start(): void {
    this.#policy.restart()
    this.#isCompacting = false
    this.check()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  noteBulk(revision: number, writes: number): void {
    this.#policy.noteBulk(revision, writes)
  }

  /** Starts a compaction if one is due. Call it after changes. */
  check(): void {
    const { world, model, isLeading, compact } = this.#options
    if (!isLeading()) return
    const { stats, revision } = model
    if (stats.revisionsKept === 0) return
    const nowMs = world.clock.monotonicMs()
    this.#policy.note(revision, nowMs)
    this.#arm()
    if (this.#isCompacting) return
    const quotaBytes = this.#options.quotaBytes()
    const isInMemoryOnly = this.#options.hasDisk?.() !== true
    const target = this.#policy.due({ ...stats, revision, quotaBytes, isInMemoryOnly }, nowMs)
    if (target === undefined) return
    this.#isCompacting = true
    compact(target, () => {
      this.#isCompacting = false
    })
  }

  /** The timer runs only while there is history, so that an idle store has none. */
  #arm(): void {
    const { checkEveryMs } = this.#policy
    if (this.#timer !== undefined || checkEveryMs === 0) return
    this.#timer = forUpkeep(this.#options.world).timers.after(checkEveryMs, () => {
      this.#timer = undefined
      this.check()
    })
  }
}
