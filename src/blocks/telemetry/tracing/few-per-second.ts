const perSecond = 10

/** A simple rate limit for kept traces: it admits the first ten calls in each second. Pure. */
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
