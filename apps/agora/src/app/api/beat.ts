import { limits } from '../limits.ts'
import { InFlight } from './in-flight.ts'

/** Busy actor hosts commit at multiples of this, or of twice this, on the wall clock. */
const beatMs = 10
/** Requests start so long before the commit, to be in it. */
const leadMs = 6
/** Reads leave at multiples of these. Sign-ins wait longer, because each batch of them needs a round of consensus. */
const readsMs = { feeds: 20, signIns: 60 } as const
/** A worker is busy for a second after it got so many frames and requests in this time. */
const busy = { frames: 8, requests: 30, ms: 100 }
/** Frames start for so long in one turn of the event loop. Commits, wakes and new connections each need turns of their own. */
const sliceMs = 15

type Start = (isShed: boolean) => void

/**
 * A busy worker serves its links at a beat. Waking up costs it more than several requests do, and each batch also wakes
 * the other workers, a gateway and a client. An idle worker answers at once.
 */
export class Beat {
  /** While it is full, a busy worker starts no frames. */
  readonly inFlight = new InFlight()
  readonly #frames: { readonly atMs: number; readonly requests: number; readonly start: Start }[] = []
  #waitingRequests = 0
  #isBackedUp = false
  readonly #singles: (() => void)[] = []
  readonly #flushes: (() => void)[] = []
  #timer: NodeJS.Timeout | NodeJS.Immediate | undefined
  #window = { endMs: 0, frames: 0, requests: 0 }
  #busyUntilMs = 0
  readonly #reads: { -readonly [Kind in keyof typeof readsMs]?: Promise<void> } = {}
  readonly #maxWaitMs: number

  /** A frame that has waited `maxWaitMs` is refused. */
  constructor(maxWaitMs: number = limits.linkWaitMs) {
    this.#maxWaitMs = maxWaitMs
  }

  /** Frames have been waiting for room, and not only for the beat. */
  get isBackedUp(): boolean {
    return this.#isBackedUp
  }

  /** Starts the requests of a frame. Frames keep their order. */
  start(requests: number, start: Start): void {
    const nowMs = performance.now()
    if (nowMs >= this.#window.endMs) this.#window = { endMs: nowMs + busy.ms, frames: 0, requests: 0 }
    this.#window.requests += requests
    if (++this.#window.frames >= busy.frames && this.#window.requests >= busy.requests)
      this.#busyUntilMs = nowMs + 1_000
    if (!this.#isHeld()) return start(false)
    while (this.#waitingRequests >= limits.linkRequestsMax) this.#takeOldest(true)
    this.#frames.push({ atMs: nowMs, requests, start })
    this.#waitingRequests += requests
  }

  /** Lets a single request share the calls and commits of the links. `undefined` while the worker is idle. */
  next(): Promise<void> | undefined {
    return this.#isHeld() ? new Promise((start) => this.#singles.push(start)) : undefined
  }

  /** Lets a busy worker's reads of the store share the packet of a commit. `undefined` while it is idle. */
  nextReads(kind: keyof typeof readsMs): Promise<void> | undefined {
    if (performance.now() >= this.#busyUntilMs) return undefined
    return (this.#reads[kind] ??= new Promise<void>((start) => {
      setTimeout(start, readsMs[kind] - (Date.now() % readsMs[kind]))
    }).finally(() => (this.#reads[kind] = undefined)))
  }

  flush(flush: () => void): void {
    if (this.#isHeld()) this.#flushes.push(flush)
    else setImmediate(flush)
  }

  #takeOldest(isShed: boolean): void {
    const frame = this.#frames.shift()
    this.#waitingRequests -= frame?.requests ?? 0
    frame?.start(isShed)
  }

  #isHeld(): boolean {
    if (performance.now() < this.#busyUntilMs)
      this.#timer ??= setTimeout(this.#strike, beatMs - ((Date.now() + leadMs) % beatMs))
    return this.#timer !== undefined
  }

  readonly #strike = (): void => {
    for (const start of this.#singles.splice(0)) start()
    const frames = this.#frames
    const staleMs = performance.now() - this.#maxWaitMs
    while ((frames[0]?.atMs ?? Infinity) < staleMs) this.#takeOldest(true)
    const endMs = performance.now() + sliceMs
    const isFull = () => this.inFlight.isFull(performance.now())
    while (frames.length > 0 && performance.now() < endMs && !isFull()) this.#takeOldest(false)
    // After the promises that these requests have settled.
    setImmediate(() => {
      for (const flush of this.#flushes.splice(0)) flush()
    })
    this.#isBackedUp = frames.length > 0 && (this.#isBackedUp || isFull())
    if (frames.length === 0) this.#timer = undefined
    else this.#timer = isFull() ? setTimeout(this.#strike, beatMs) : setImmediate(this.#strike)
  }
}
