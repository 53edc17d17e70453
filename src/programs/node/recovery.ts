import type { Timer, World } from '../../core/contracts/world.ts'
import type { NodeStatus } from '../../cluster/node/node-status.ts'

/** The log message that reports progress. A supervisor keeps waiting while it appears. */
export const recoveringMessage = 'recovering'

const checkEveryMs = 2_000
/** After this long without progress, the node is waiting for something else, such as a quorum. */
const waitingMs = 30_000
const stuckMs = 10 * 60_000
const mebibyte = 1024 ** 2

type RecoveryStatus = Pick<NodeStatus, 'isReady' | 'leader' | 'appliedIndex' | 'commitIndex' | 'operations'>

/** A node with a full disk is never ready, but counts as recovered: it serves the deletes that make room. */
export function hasRecovered(status: RecoveryStatus): boolean {
  const hasCaughtUp = status.leader !== 0 && status.appliedIndex >= status.commitIndex
  return status.isReady || (status.operations?.disk.isLow === true && hasCaughtUp)
}

/** Tracks a node from its start until it has recovered, and reports each advance. */
export class Recovery {
  readonly #world: World
  readonly #report: (progress: string) => void
  #status: (() => RecoveryStatus) | undefined
  #bytes = 0
  #steps = 0
  /** The amount of work at the last report. Only a change in it matters. */
  #reportedWork = 0
  #progress: string | undefined
  #advancedMs: number
  #timer: Timer

  constructor(world: World, report: (progress: string) => void) {
    this.#world = world
    this.#report = report
    this.#advancedMs = world.clock.monotonicMs()
    this.#timer = world.timers.after(checkEveryMs, () => this.#check())
  }

  /** A description of the progress, or `undefined` if the recovery has ended or stands still. */
  get progress(): string | undefined {
    return this.#idleMs < waitingMs ? this.#progress : undefined
  }

  get isStuck(): boolean {
    return this.#idleMs >= stuckMs
  }

  /** Counts bytes that were read from the disk, or written to it as a snapshot arrived. */
  transferred(bytes: number): void {
    this.#bytes += bytes
  }

  stepped(): void {
    this.#steps++
  }

  /** Called once the snapshots are loaded. The log after them is still to be applied. */
  opened(status: () => RecoveryStatus): void {
    this.#status = status
  }

  close(): void {
    this.#timer.cancel()
    this.#progress = undefined
  }

  get #idleMs(): number {
    return this.#world.clock.monotonicMs() - this.#advancedMs
  }

  /**
   * Ends the tracking if the node has recovered. Otherwise reports the progress, if there was any since the last
   * check.
   */
  #check(): void {
    const status = this.#status?.()
    if (status !== undefined && hasRecovered(status)) return this.close()
    this.#timer = this.#world.timers.after(checkEveryMs, () => this.#check())
    // Counts whole MiB only, because the small writes of failing elections are not progress.
    const mebibytes = Math.floor(this.#bytes / mebibyte)
    const work = mebibytes + this.#steps + (status?.appliedIndex ?? 0)
    if (work === this.#reportedWork) return
    this.#reportedWork = work
    this.#advancedMs = this.#world.clock.monotonicMs()
    const left = status === undefined ? 0 : status.commitIndex - status.appliedIndex
    this.#progress = left > 0 ? `${left} log entries left to apply` : `${mebibytes} MiB loaded`
    this.#report(this.#progress)
  }
}
