/** More requests would only queue at the actors and the store, and delay the commits that finish earlier ones. */
const maxRequests = 500
/** After one or two periods, a request is probably waiting for a failed process. It then makes room for others. */
const periodMs = 1_500

class Period {
  count = 0
  readonly leave = (): void => {
    this.count--
  }
}

/** Counts the recent requests that await their result. */
export class InFlight {
  #current = new Period()
  #previous = new Period()
  #endMs = 0

  /** Call the result once, when the request ends. */
  enter(): () => void {
    this.#current.count++
    return this.#current.leave
  }

  isFull(nowMs: number): boolean {
    if (nowMs >= this.#endMs) {
      this.#previous = this.#current
      this.#current = new Period()
      this.#endMs = nowMs + periodMs
    }
    return this.#previous.count + this.#current.count >= maxRequests
  }
}
