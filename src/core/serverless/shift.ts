import { detached } from '../base/async-context.ts'
import { sharedAbortController } from '../base/shared-abort.ts'
import { reportFailure } from '../contracts/background-failure.ts'
import { refusal } from '../contracts/errors.ts'
import type { Duty } from '../contracts/shifts.ts'
import { pause, settledWithin, untilAborted } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'

export type ShiftWorld = Pick<World, 'clock' | 'timers' | 'logger'>

/** Work that is due this soon is awaited, since a new invocation would cost more. */
const lingerMs = 500
/** Nothing starts in this last part of a call. The shift is then "short". */
const shortShare = 0.2
/** In this first part of a call's working time, no estimate holds work back. It may be too high for any call. */
const freshShare = 0.3
/** Work that is taken in this first part, the call's opening, has a whole call. No later call would give it more. */
export const openingShare = 0.03
const retryMs = 500
/** While work is running, the workers are checked for due work at least this often. */
const busyCheckMs = 5_000

/** The last part of a call, in which running work is handed over. */
export function reserveMs(lengthMs: number): number {
  return Math.min(2_000, Math.max(200, lengthMs / 10))
}

/**
 * The period in which a serverless client's workers (its duties) run, during calls of `althing.work()`. It ends when
 * nothing is due, or at the latest deadline of the calls that share it.
 */
export class Shift {
  /** Resolves with the milliseconds until more work is due, or `Infinity`. */
  readonly done: Promise<number>
  /** The deadline, on the monotonic clock. */
  endMs: number
  lengthMs: number
  /** True once the shift can no longer be extended. */
  isEnding = false
  /** The queues whose next work does not fit into the time left. Their workers start nothing. */
  readonly deferred = new Set<string | undefined>()
  /** When the latest call's first parts began. That is after the first look, which a cold start slows down. */
  #openedMs = Infinity
  readonly #world: ShiftWorld
  readonly #duties: ReadonlySet<Duty>
  readonly #ended = sharedAbortController()
  readonly #serving: Promise<void>[] = []
  readonly #served = new WeakSet<Duty>()
  #changes = 0
  #interruptPause = new AbortController()

  constructor(
    world: ShiftWorld,
    duties: ReadonlySet<Duty>,
    beforeHandOver: ReadonlySet<() => Promise<unknown>>,
    call: Pick<Shift, 'endMs' | 'lengthMs'>,
  ) {
    this.#world = world
    this.#duties = duties
    this.endMs = call.endMs
    this.lengthMs = call.lengthMs
    this.done = detached(async () => {
      // The duties ask for the current shift, which the caller has yet to store.
      await Promise.resolve()
      for (const duty of duties) this.serve(duty)
      try {
        const dueMs = await this.#work()
        return this.deferred.size > 0 ? 0 : dueMs
      } finally {
        await this.#end(beforeHandOver)
      }
    })
  }

  get leftMs(): number {
    return this.endMs - this.#world.clock.monotonicMs()
  }

  get isShort(): boolean {
    return this.isEnding || this.leftMs <= this.lengthMs * shortShare
  }

  /** Work that needs more than any call has must still begin somewhere, so the start of a call takes all work. */
  hasRoomFor(needMs: number, takenAtMs: number): boolean {
    return needMs <= this.#workMs || this.#isInFirst(freshShare, takenAtMs)
  }

  /** Like `hasRoomFor`, for work that must not be cut off again unless it has had a whole call. */
  hasAllRoomFor(needMs: number, takenAtMs: number): boolean {
    return needMs <= this.#workMs || this.isOpening(takenAtMs)
  }

  isOpening(atMs: number): boolean {
    return this.#isInFirst(openingShare, atMs)
  }

  serve(duty: Duty): void {
    if (this.isEnding || duty.serve === undefined || this.#served.has(duty)) return
    this.#served.add(duty)
    this.#serving.push(detached(() => duty.serve?.(this.#ended.signal) as Promise<void>))
  }

  extend({ endMs, lengthMs }: Pick<Shift, 'endMs' | 'lengthMs'>): void {
    if (endMs > this.endMs) {
      this.endMs = endMs
      this.lengthMs = Math.max(this.lengthMs, lengthMs)
      this.deferred.clear()
      if (this.#openedMs < Infinity) this.#openedMs = this.#world.clock.monotonicMs()
    }
    for (const duty of this.#duties) duty.wake?.()
    this.#changes += 1
    this.#interruptPause.abort()
  }

  changed(): void {
    this.#changes += 1
    if (!this.#isBusy) this.#interruptPause.abort()
  }

  get #isBusy(): boolean {
    for (const duty of this.#duties) if (duty.isBusy?.() === true) return true
    return false
  }

  get #workMs(): number {
    return this.leftMs - reserveMs(this.lengthMs)
  }

  #isInFirst(share: number, atMs: number): boolean {
    if (atMs <= this.#openedMs) return true
    return atMs - this.#openedMs <= share * (this.endMs - reserveMs(this.lengthMs) - this.#openedMs)
  }

  /** Starts due work until nothing runs and nothing is due soon, or time is up. Returns the delay until more is due. */
  async #work(): Promise<number> {
    while (this.#workMs > 0 && (this.#isBusy || !this.isShort)) {
      const changes = this.#changes
      const dueMs = this.isShort ? Infinity : await this.#startDueWork()
      if (this.#openedMs === Infinity) this.#openedMs = this.#world.clock.monotonicMs()
      // Work that ended during the look may have made more due.
      if (!this.#isBusy && changes !== this.#changes) continue
      if (!this.#isBusy && dueMs > lingerMs) {
        this.isEnding = true
        return dueMs
      }
      this.#interruptPause = new AbortController()
      const pauseMs = Math.min(Math.max(dueMs, this.#isBusy ? retryMs : 1), busyCheckMs, this.#workMs)
      await pause(this.#world, Math.max(0, Math.ceil(pauseMs)), this.#interruptPause.signal, true)
    }
    this.isEnding = true
    return 0
  }

  /** Starts due work, and returns the delay until more is due. A failure ends the shift only if nothing runs. */
  async #startDueWork(): Promise<number> {
    const timeout = new AbortController()
    const timer = this.#world.timers.after(Math.ceil(this.#workMs), () => timeout.abort(), true)
    try {
      const duties = [...this.#duties].filter(({ queue }) => !this.deferred.has(queue))
      const delays = duties.map((duty) => duty.look(this.#ended.signal))
      return Math.min(...(await untilAborted(Promise.all(delays), timeout.signal)))
    } catch (error) {
      if (timeout.signal.aborted) return 0
      if (!this.#isBusy) throw error
      reportFailure(this.#world, 'could not look for due work; retrying', error)
      return retryMs
    } finally {
      timer.cancel()
    }
  }

  /** Returns the running work to the store. If the store does not answer in time, the leases expire instead. */
  async #end(beforeHandOver: ReadonlySet<() => Promise<unknown>>): Promise<void> {
    this.isEnding = true
    const within = (share: number, all: readonly Promise<unknown>[]): Promise<void> =>
      settledWithin(this.#world, Promise.allSettled(all), Math.max(0, Math.floor(this.leftMs * share)))
    const hooks = [...beforeHandOver].map((hook) => hook())
    if (hooks.length > 0) await within(1 / 3, hooks)
    const handed = [...this.#duties].flatMap((duty) => duty.handOver?.() ?? [])
    await within(1 / 2, handed)
    this.#ended.abort(refusal('closed', 'the call of work() has ended'))
    await within(1 / 2, this.#serving)
  }
}
