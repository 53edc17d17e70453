/** Counts the frames and latencies of a connection or of the whole ZooKeeper endpoint, since the last reset. */
export class Traffic {
  received = 0
  sent = 0
  latencyMsMax = 0
  #latencyMsMin = Number.POSITIVE_INFINITY
  #latencyMsTotal = 0
  #answers = 0

  get latencyMsMin(): number {
    return this.#answers === 0 ? 0 : this.#latencyMsMin
  }

  get latencyMsMean(): number {
    return this.#latencyMsTotal / Math.max(1, this.#answers)
  }

  answered(latencyMs: number): void {
    this.sent++
    this.#answers++
    this.#latencyMsTotal += latencyMs
    this.#latencyMsMin = Math.min(this.#latencyMsMin, latencyMs)
    this.latencyMsMax = Math.max(this.latencyMsMax, latencyMs)
  }

  reset(): void {
    this.received = this.sent = this.latencyMsMax = this.#latencyMsTotal = this.#answers = 0
    this.#latencyMsMin = Number.POSITIVE_INFINITY
  }
}
