import { pause } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'

/** With appends constantly in flight, a read is followed by a pause of this many times its duration. */
const pauseFactor = 15
/** Far below the time after which a client gives up on a node. */
const maxWaitMs = 500
/** A shorter sample may fall between two appends. */
const minSampleMs = 20

// Makes lagging readers give way to appends, across all partitions of a node. They read at full speed while the node
// has nothing to commit, and pause longer the busier it is.
export class ReadPacer {
  readonly #world: World
  #appends = 0
  /** The time with an append in flight since `#sampledMs`, excluding the stretch that began at `#busySinceMs`. */
  #busyMs = 0
  #busySinceMs = 0
  #sampledMs: number
  #busyShare = 0
  #pauseMs = 0
  #nextMs = 0

  constructor(world: World) {
    this.#world = world
    this.#sampledMs = world.clock.monotonicMs()
  }

  appendBegan(): void {
    if (this.#appends++ === 0) this.#busySinceMs = this.#nowMs
  }

  appendEnded(): void {
    if (--this.#appends === 0) this.#busyMs += this.#nowMs - this.#busySinceMs
  }

  async inTurn<T>(read: () => Promise<T>): Promise<T> {
    const waitMs = Math.min(maxWaitMs, Math.max(0, this.#nextMs - this.#nowMs))
    this.#nextMs = this.#nowMs + waitMs + this.#pauseMs
    if (waitMs > 0) await pause(this.#world, waitMs, undefined, true)
    const beganMs = this.#nowMs
    const result = await read()
    this.#pauseMs = pauseFactor * (this.#nowMs - beganMs) * this.#takeBusyShare()
    return result
  }

  get #nowMs(): number {
    return this.#world.clock.monotonicMs()
  }

  #takeBusyShare(): number {
    const nowMs = this.#nowMs
    if (nowMs - this.#sampledMs < minSampleMs) return this.#busyShare
    const busyMs = this.#busyMs + (this.#appends > 0 ? nowMs - this.#busySinceMs : 0)
    this.#busyShare = busyMs / (nowMs - this.#sampledMs)
    this.#busyMs = 0
    this.#busySinceMs = this.#sampledMs = nowMs
    return this.#busyShare
  }
}
