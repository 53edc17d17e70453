import { limits } from '../limits.ts'
import { InFlight } from './in-flight.ts'

/** Waiting frames start for so long in one turn of the event loop. Commits and new connections need turns too. */
const sliceMs = 15
const retryMs = 5

type Start = (isShed: boolean) => void

/** Backpressure for all links of a worker: their frames wait here, in order, while too many requests are in flight. */
export class Backlog {
  readonly inFlight = new InFlight()
  readonly #frames: { readonly atMs: number; readonly requests: number; readonly start: Start }[] = []
  #waitingRequests = 0
  readonly #maxWaitMs: number

  /** A frame that has waited `maxWaitMs` is refused. */
  constructor(maxWaitMs: number = limits.linkWaitMs) {
    this.#maxWaitMs = maxWaitMs
  }

  /** A new frame would have to wait. */
  get isBackedUp(): boolean {
    return this.#frames.length > 0 || this.#isFull
  }

  /** Starts the requests of a frame, at once if there is room. */
  start(requests: number, start: Start): void {
    if (!this.isBackedUp) return start(false)
    if (this.#frames.length === 0) setTimeout(this.#drain, retryMs)
    while (this.#waitingRequests >= limits.linkRequestsMax) this.#takeOldest(true)
    this.#frames.push({ atMs: performance.now(), requests, start })
    this.#waitingRequests += requests
  }

  get #isFull(): boolean {
    return this.inFlight.isFull(performance.now())
  }

  #takeOldest(isShed: boolean): void {
    const frame = this.#frames.shift()
    this.#waitingRequests -= frame?.requests ?? 0
    frame?.start(isShed)
  }

  readonly #drain = (): void => {
    const frames = this.#frames
    const staleMs = performance.now() - this.#maxWaitMs
    while ((frames[0]?.atMs ?? Infinity) < staleMs) this.#takeOldest(true)
    const endMs = performance.now() + sliceMs
    while (frames.length > 0 && performance.now() < endMs && !this.#isFull) this.#takeOldest(false)
    if (frames.length === 0) return
    if (this.#isFull) setTimeout(this.#drain, retryMs)
    else setImmediate(this.#drain)
  }
}
