/** No row has this number. */
export const noRow = 0

/** A table of numbers. A worker has a million rows, and as objects they would prolong each full garbage collection. */
export class Rows {
  readonly #width: number
  #numbers: Float64Array
  #count = 1
  #firstFree = noRow

  constructor(width: number) {
    this.#width = width
    this.#numbers = new Float64Array(64 * width)
  }

  /** Returns a row of zeros. */
  add(): number {
    const free = this.#firstFree
    if (free !== noRow) {
      this.#firstFree = this.get(free, 0)
      this.set(free, 0, 0)
      return free
    }
    if (this.#count * this.#width === this.#numbers.length) {
      const numbers = new Float64Array(2 * this.#numbers.length)
      numbers.set(this.#numbers)
      this.#numbers = numbers
    }
    return this.#count++
  }

  remove(row: number): void {
    for (let column = 1; column < this.#width; column++) this.set(row, column, 0)
    this.set(row, 0, this.#firstFree)
    this.#firstFree = row
  }

  get(row: number, column: number): number {
    return this.#numbers[row * this.#width + column] as number
  }

  set(row: number, column: number, value: number): void {
    this.#numbers[row * this.#width + column] = value
  }
}
