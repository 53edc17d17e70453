import { firstWhere } from '../../../core/base/first-where.ts'

/** The offsets from `[0]` to before `[1]`. */
export type OffsetRange = readonly [number, number]

/** Ranges that do not overlap, in order. */
export class OffsetRanges {
  #ranges: OffsetRange[]

  constructor(ranges: readonly OffsetRange[] = []) {
    this.#ranges = [...ranges]
  }

  get all(): readonly OffsetRange[] {
    return this.#ranges
  }

  has(offset: number): boolean {
    return (this.#ranges[this.#firstEndingAfter(offset)]?.[0] ?? Number.POSITIVE_INFINITY) <= offset
  }

  /** Of a range that overlaps none of the others. */
  add([first, end]: OffsetRange): void {
    const at = this.#firstEndingAfter(first)
    const before = this.#ranges[at - 1]
    if (before?.[1] === first) this.#ranges[at - 1] = [before[0], end]
    else this.#ranges.splice(at, 0, [first, end])
  }

  /** Forgets the ranges that end by `offset`. */
  dropBefore(offset: number): void {
    this.#ranges = this.#ranges.slice(this.#firstEndingAfter(offset))
  }

  #firstEndingAfter(offset: number): number {
    return firstWhere(this.#ranges.length, (i) => (this.#ranges[i] as OffsetRange)[1] > offset)
  }
}
