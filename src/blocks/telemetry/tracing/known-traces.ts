import type { LocalTrace } from './local-trace.ts'

const maxTraces = 5_000
const maxOperations = 50_000

/** Holds the unsampled traces that other processes know, and may still choose to keep. It forgets the oldest first. */
export class KnownTraces {
  readonly #byId = new Map<string, LocalTrace>()
  /** A ring buffer of the traces, in order of arrival. */
  readonly #ring: (LocalTrace | undefined)[] = []
  #next = 0
  #oldest = 0
  #operations = 0

  get(id: string): LocalTrace | undefined {
    return this.#byId.get(id)
  }

  add(trace: LocalTrace): void {
    if (this.#ring[this.#next] !== undefined) this.#forgetOldest()
    trace.isKnown = true
    this.#ring[this.#next] = trace
    this.#next = (this.#next + 1) % maxTraces
    this.#byId.set(trace.id, trace)
    this.count(trace.ended.length)
  }

  /** Adjusts the number of ended operations that these traces hold. The change may be negative. */
  count(operations: number): void {
    this.#operations += operations
    while (this.#operations > maxOperations) this.#forgetOldest()
  }

  #forgetOldest(): void {
    const trace = this.#ring[this.#oldest] as LocalTrace
    this.#ring[this.#oldest] = undefined
    this.#oldest = (this.#oldest + 1) % maxTraces
    this.#byId.delete(trace.id)
    trace.isKnown = false
    this.#operations -= trace.ended.length
    // A trace with operations in flight continues, and may still be kept because of its outcome.
    if (trace.inFlight === 0) trace.take()
  }
}
