import type { World } from '../../../core/contracts/world.ts'
import { slotsAtFirst, withRoom } from './slot-numbers.ts'

type TimeSource = Pick<World, 'clock'> & Partial<Pick<World, 'timers'>>

const never = Number.POSITIVE_INFINITY

/** When the entries of a memory cache expire, by slot. Idle times and clock reads cost nothing until needed. */
export class EntryTimes {
  readonly #world: TimeSource
  /** The cached time, or `undefined` if the clock must be read. */
  #nowMs: number | undefined
  #expiresAtMs = new Float64Array(slotsAtFirst)
  /** For each entry, how long it may go unused, and when that time runs out. */
  #idle: { ms: Float64Array; endsAtMs: Float64Array } | undefined

  constructor(world: TimeSource) {
    this.#world = world
  }

  begin(slot: number, ttlMs: number, idleMs: number): void {
    const nowMs = ttlMs === never && idleMs === never ? 0 : this.#now()
    this.#expiresAtMs = withRoom(this.#expiresAtMs, slot)
    this.#expiresAtMs[slot] = nowMs + ttlMs
    if (this.#idle === undefined) {
      if (idleMs === never) return
      const none = new Float64Array(this.#expiresAtMs.length).fill(never)
      this.#idle = { ms: none, endsAtMs: none.slice() }
    }
    this.#idle.ms = withRoom(this.#idle.ms, slot)
    this.#idle.endsAtMs = withRoom(this.#idle.endsAtMs, slot)
    this.#idle.ms[slot] = idleMs
    this.#idle.endsAtMs[slot] = nowMs + idleMs
  }

  /** Why the entry has expired, if it has. */
  ended(slot: number): 'expired' | 'idle' | undefined {
    const expiresAtMs = this.#expiresAtMs[slot] as number
    const idleAtMs = this.#idle === undefined ? never : (this.#idle.endsAtMs[slot] as number)
    const endsAtMs = Math.min(expiresAtMs, idleAtMs)
    if (endsAtMs === never || this.#now() < endsAtMs) return undefined
    return expiresAtMs === endsAtMs ? 'expired' : 'idle'
  }

  used(slot: number): void {
    if (this.#idle === undefined) return
    const idleMs = this.#idle.ms[slot] as number
    if (idleMs !== never) this.#idle.endsAtMs[slot] = this.#now() + idleMs
  }

  /** Reads the clock at most once a millisecond, since that would take most of the time of a `get`. */
  #now(): number {
    if (this.#nowMs !== undefined) return this.#nowMs
    const { clock, timers } = this.#world
    if (timers === undefined) return clock.monotonicMs()
    this.#nowMs = clock.monotonicMs()
    timers.after(1, () => {
      this.#nowMs = undefined
    })
    return this.#nowMs
  }
}
