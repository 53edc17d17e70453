/** A window is divided into this many slots, so its oldest tenth expires at once. */
const slotCount = 10

/** Counts of several kinds of events over the last `windowMs`, in constant memory. Pure: time is given. */
export class RollingCounts<Kind extends string> {
  readonly #slotMs: number
  readonly #slots: Record<Kind, number>[]
  readonly #totals: Record<Kind, number>
  readonly #zeros: Record<Kind, number>
  /** The newest slot's number, counted from time 0. */
  #newest = Number.NEGATIVE_INFINITY

  constructor(windowMs: number, kinds: readonly Kind[]) {
    this.#slotMs = windowMs / slotCount
    this.#zeros = Object.fromEntries(kinds.map((kind) => [kind, 0])) as Record<Kind, number>
    this.#slots = Array.from({ length: slotCount }, () => ({ ...this.#zeros }))
    this.#totals = { ...this.#zeros }
  }

  add(kind: Kind, nowMs: number, amount = 1): void {
    const slot = this.#slotAt(nowMs)
    slot[kind] += amount
    this.#totals[kind] += amount
  }

  /** The counts in the window. The returned object is valid only until the next call. */
  totals(nowMs: number): Readonly<Record<Kind, number>> {
    this.#slotAt(nowMs)
    return this.#totals
  }

  /** The whole milliseconds until `amount` of the events have left the window. */
  msUntilGone(kind: Kind, amount: number, nowMs: number): number {
    this.#slotAt(nowMs)
    let number = this.#newest
    // Each future slot reuses the place of the oldest one, whose events then leave the window.
    for (let gone = 0; gone < amount && number < this.#newest + slotCount;) {
      number += 1
      gone += this.#slots[number % slotCount]?.[kind] ?? 0
    }
    return Math.ceil(number * this.#slotMs - nowMs) + 1
  }

  clear(): void {
    this.#newest = Number.NEGATIVE_INFINITY
  }

  #slotAt(nowMs: number): Record<Kind, number> {
    const number = Math.floor(nowMs / this.#slotMs)
    if (number > this.#newest) this.#advance(number)
    return this.#slots[this.#newest % slotCount] as Record<Kind, number>
  }

  #advance(to: number): void {
    const from = Math.max(0, this.#newest + 1, to - slotCount + 1)
    for (let number = from; number <= to; number++) {
      const slot = this.#slots[number % slotCount] as Record<Kind, number>
      if (to - this.#newest < slotCount) for (const kind in slot) this.#totals[kind] -= slot[kind]
      Object.assign(slot, this.#zeros)
    }
    if (to - this.#newest >= slotCount) Object.assign(this.#totals, this.#zeros)
    this.#newest = to
  }
}
