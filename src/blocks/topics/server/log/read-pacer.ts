import { pause } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'

/** While appends are under way all the time, a read is followed by a pause of so many times its length. */
const pauseFactor = 15
/** Far below the time after which a client gives a node up. */
const maxWaitMs = 500
/** A shorter look may fall between two appends. */
const minLookMs = 20

/**
 * Makes readers that are far behind give way to appends, in all partitions of a node. They read as fast as they can while the node has nothing to commit, and the more it has,
 * the longer they pause.
 */
export class ReadPacer {
  readonly #world: World
  #appends = 0
  /** Time with an append under way since `#lookedMs`, but for the stretch that began at `#busySinceMs`. */
  #busyMs = 0
  #busySinceMs = 0
  #lookedMs: number
  #busyShare = 0
  #pauseMs = 0
  #nextMs = 0

  constructor(world: World) {
    this.#world = world
    this.#lookedMs = world.clock.monotonicMs()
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
    if (nowMs - this.#lookedMs < minLookMs) return this.#busyShare
    const busyMs = this.#busyMs + (this.#appends > 0 ? nowMs - this.#busySinceMs : 0)
    this.#busyShare = busyMs / (nowMs - this.#lookedMs)
    this.#busyMs = 0
    this.#busySinceMs = this.#lookedMs = nowMs
    return this.#busyShare
  }
}
