import type { LocalTrace } from './local-trace.ts'

const maxTraces = 5_000
const maxOperations = 50_000

/** Traces that other processes know of, and may still ask for. At its bounds the oldest are forgotten. */
export class KnownTraces {
  readonly #byId = new Map<string, LocalTrace>()
  /** In the order of their coming; each takes the place of one that was forgotten. */
  readonly #places: (LocalTrace | undefined)[] = []
  #next = 0
  #oldest = 0
  #operations = 0

  get(id: string): LocalTrace | undefined {
    return this.#byId.get(id)
  }

  add(trace: LocalTrace): void {
    if (this.#places[this.#next] !== undefined) this.#forgetOldest()
    trace.isKnown = true
    this.#places[this.#next] = trace
    this.#next = (this.#next + 1) % maxTraces
    this.#byId.set(trace.id, trace)
    this.count(trace.ended.length)
  }

  /** So many operations more wait in these traces, or fewer. */
  count(operations: number): void {
    this.#operations += operations
    while (this.#operations > maxOperations) this.#forgetOldest()
  }

  #forgetOldest(): void {
    const trace = this.#places[this.#oldest] as LocalTrace
    this.#places[this.#oldest] = undefined
    this.#oldest = (this.#oldest + 1) % maxTraces
    this.#byId.delete(trace.id)
    trace.isKnown = false
    this.#operations -= trace.ended.length
    // What is under way there goes on, and can still be kept for what comes of it.
    if (trace.underWay === 0) trace.take()
  }
}
