import type { MemberId } from './types.ts'

export interface SuspicionBounds {
  readonly minMs: number
  readonly maxMs: number
  /** After this many confirmations, the timeout is `minMs`. With 0, it is `minMs` from the start. */
  readonly confirmations: number
}

/**
 * The timeout of one suspicion (Lifeguard's LHA-Suspicion, section IV.B). It is long while only this member suspects,
 * since this member may be the slow one, and shrinks with each independent confirmation.
 */
export class Suspicion {
  readonly #bounds: SuspicionBounds
  readonly #by: MemberId[]
  readonly #startMs: number
  #extensionMs = 0

  constructor(by: MemberId, startMs: number, bounds: SuspicionBounds) {
    this.#by = [by]
    this.#startMs = startMs
    this.#bounds = bounds
  }

  get by(): readonly MemberId[] {
    return this.#by
  }

  /** When the suspect will be declared failed. */
  get dueMs(): number {
    const { minMs, maxMs, confirmations } = this.#bounds
    if (confirmations === 0) return this.#startMs + this.#extensionMs + minMs
    const share = Math.log(this.#by.length) / Math.log(confirmations + 1)
    return this.#startMs + this.#extensionMs + Math.max(minMs, maxMs - (maxMs - minMs) * share)
  }

  /** Records that another member suspects it too. Returns true if that is new, and shortens the timeout. */
  confirm(by: MemberId): boolean {
    if (this.#by.length > this.#bounds.confirmations || this.#by.includes(by)) return false
    this.#by.push(by)
    return true
  }

  /** Extends the timeout by a local stall, in which no refutation could arrive. Extensions total at most `maxMs`. */
  extend(ms: number): void {
    this.#extensionMs = Math.min(this.#bounds.maxMs, this.#extensionMs + ms)
  }
}
