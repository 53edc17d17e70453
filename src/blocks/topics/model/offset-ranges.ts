import { firstWhere } from '../../../core/base/first-where.ts'

/** A half-open range of offsets: `[first, end)`. */
export type OffsetRange = readonly [number, number]

/** A sorted set of offset ranges that do not overlap. */
export class OffsetRanges {
  #ranges: OffsetRange[]

  constructor(ranges: readonly OffsetRange[] = []) {
    this.#ranges = [...ranges]
  }

  get all(): readonly OffsetRange[] {
    return this.#ranges
  }

  has(offset: number): boolean {
    const range = this.#ranges[this.#firstEndingAfter(offset)]
    return range !== undefined && range[0] <= offset
  }

  /** The range must not overlap an existing one. */
  add([first, end]: OffsetRange): void {
    const at = this.#firstEndingAfter(first)
    const before = this.#ranges[at - 1]
    if (before?.[1] === first) this.#ranges[at - 1] = [before[0], end]
    else this.#ranges.splice(at, 0, [first, end])
  }

  /** Drops the ranges that end at or before `offset`. */
  dropBefore(offset: number): void {
    this.#ranges = this.#ranges.slice(this.#firstEndingAfter(offset))
  }

  #firstEndingAfter(offset: number): number {
    return firstWhere(this.#ranges.length, (i) => (this.#ranges[i] as OffsetRange)[1] > offset)
  }
}
