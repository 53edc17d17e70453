const perSecond = 10

/** Admits the first ten of each second. Pure. */
export class FewPerSecond {
  #second = 0
  #count = 0

  admits(nowMs: number): boolean {
    const second = Math.floor(nowMs / 1_000)
    if (second !== this.#second) this.#count = 0
    this.#second = second
    this.#count += 1
    return this.#count <= perSecond
  }
}
