// A default timeout is there to detect a server that does not answer. In a burst, it therefore counts from the last
// answer to an earlier call (docs/design/leases-and-outages.md#a-burst-waits-its-turn).
import type { CallOptions } from '../contracts/store.ts'
import type { Timer, World } from '../contracts/world.ts'

/** More than `min` pending calls are a burst. Beyond `max`, calls keep a fixed timeout, which bounds the backlog. */
const burstSize = { min: 64, max: 50_000 }
/** Answers within one such interval share a mark. */
const markMs = 50
const maxMarks = 2_000

/** The pending calls of one client, in order of arrival. */
export class BurstTracker {
  readonly world: Pick<World, 'clock' | 'timers'>
  /** When calls were last answered, for {@link lastAnswerMs}. Calls are numbered as they begin. Both fields ascend. */
  readonly #marks: { readonly number: number; atMs: number }[] = []
  #count = 0
  #pending = 0
  /** The number of the last call that began during a burst. */
  #lastInBurst = 0

  constructor(world: Pick<World, 'clock' | 'timers'>) {
    this.world = world
  }

  /** Tracks a call. A caller's own `timeoutMs` never moves. With `isLast`, it waits behind every call in flight. */
  begin({ timeoutMs }: CallOptions, isLast = false): PendingCall {
    this.#count++
    if (++this.#pending > burstSize.min) this.#lastInBurst = this.#count
    return new PendingCall(
      this,
      isLast ? Infinity : this.#count,
      timeoutMs === undefined && this.#pending <= burstSize.max,
    )
  }

  /** Tracks an operation that consists of several calls. */
  async run<T>(options: CallOptions, work: (pending: PendingCall) => Promise<T>): Promise<T> {
    const pending = this.begin(options)
    try {
      const result = await work(pending)
      pending.answered()
      return result
    } finally {
      pending.end()
    }
  }

  get isBusy(): boolean {
    return this.#pending > burstSize.min
  }

  end(): void {
    this.#pending--
  }

  isInBurst(number: number): boolean {
    return number <= this.#lastInBurst
  }

  /** Records an answer. It is news for every later call too, so it replaces their marks. */
  answered(number: number): void {
    if (!this.isInBurst(number)) return
    const marks = this.#marks
    const atMs = this.world.clock.monotonicMs()
    while ((marks.at(-1)?.number ?? 0) >= number) marks.pop()
    const last = marks.at(-1)
    if (last !== undefined && Math.floor(last.atMs / markMs) === Math.floor(atMs / markMs)) last.atMs = atMs
    else if (marks.push({ number, atMs }) > maxMarks) marks.shift()
  }

  /** When a call with this number or a lower one was last answered. */
  lastAnswerMs(upTo: number): number {
    return this.#marks.findLast(({ number }) => number <= upTo)?.atMs ?? -Infinity
  }
}

/** One call that awaits its answer. In a burst, its deadline moves while earlier calls are answered. */
export class PendingCall {
  readonly #tracker: BurstTracker
  readonly #number: number
  readonly #mayWait: boolean
  #isOver = false

  constructor(tracker: BurstTracker, number: number, mayWait: boolean) {
    this.#tracker = tracker
    this.#number = number
    this.#mayWait = mayWait
  }

  get waitsInBurst(): boolean {
    return this.#mayWait && this.#tracker.isInBurst(this.#number)
  }

  /** When the queue ahead of this call last moved. Later calls do not count, so a lost call still times out. */
  get movedMs(): number {
    return this.#tracker.lastAnswerMs(this.#number)
  }

  /** Returns the later of `fixedMs` and a full timeout after {@link movedMs}. */
  deadlineMs(fixedMs: number, timeoutMs: number): number {
    return this.#mayWait ? Math.max(fixedMs, this.movedMs + timeoutMs) : fixedMs
  }

  /** A timer that follows {@link deadlineMs}, and keeps the process alive. */
  after(timeoutMs: number, onTimeout: () => void): Timer {
    const { clock, timers } = this.#tracker.world
    const check = (): void => {
      const leftMs = this.deadlineMs(-Infinity, timeoutMs) - clock.monotonicMs()
      if (leftMs >= 1) timer = timers.after(leftMs, check, true)
      else onTimeout()
    }
    let timer = timers.after(timeoutMs, check, true)
    return { cancel: () => timer.cancel() }
  }

  answered(): void {
    this.#tracker.answered(this.#number)
  }

  end(): void {
    if (!this.#isOver) this.#tracker.end()
    this.#isOver = true
  }
}
