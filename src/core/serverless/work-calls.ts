import { logUserError } from '../contracts/log-user-error.ts'
import type { Duty, Shifts, ShiftWork } from '../contracts/shifts.ts'
import { settledWithin } from '../contracts/waiting.ts'
import type { Timer, World } from '../contracts/world.ts'
import { AttemptMeter } from './attempt-meter.ts'
import { openingShare, reserveMs, Shift } from './shift.ts'
import { minLengthMs, type WakeHook } from './serverless-options.ts'
import { WorkDurations } from './work-durations.ts'

/** The result of `althing.work()`. */
export interface WorkReport {
  /** When more work is due, in Unix milliseconds. It is now if time ran out, and absent if nothing waits. */
  readonly nextDueMs: number | undefined
}

const hookMs = 5_000
/** Future wake times are rounded up to this, so that those for one timer are equal. */
const gridMs = 500
const maxRemembered = 1_000
/** The share of the reserve that a call waits for the hand-over. A shift's own waits add up to less. */
const handOverShare = 0.9
const wakeGapMs = 1_000

/** Runs a serverless client's calls of `work()` as shifts, and calls its `wake` hook when more work is due. */
export class WorkCalls implements Shifts {
  readonly beforeHandOver = new Set<() => Promise<unknown>>()
  readonly #world: World
  readonly #hook: WakeHook | undefined
  readonly #duties = new Set<Duty>()
  readonly #durations: WorkDurations
  /** The future times that the hook has already been given. */
  readonly #announced = new Set<number>()
  #shift: Shift | undefined
  /** The earliest due time that has not been passed to the hook yet. */
  #dueMs = Infinity
  /** When the hook was last asked for a call at once. */
  #announcedAtMs = -Infinity
  #hookCalls: Promise<unknown> = Promise.resolve()
  #tellTimer: Timer | undefined

  constructor(world: World, hook: WakeHook | undefined) {
    this.#world = world
    this.#hook = hook
    this.#durations = new WorkDurations({ isDelayBrief: hook !== undefined })
  }

  get isShort(): boolean {
    return this.#shift?.isShort !== false
  }

  get lengthMs(): number {
    return this.#shift?.lengthMs ?? Infinity
  }

  add(duty: Duty): () => void {
    this.#duties.add(duty)
    this.#shift?.serve(duty)
    this.changed()
    return () => {
      this.#duties.delete(duty)
      this.changed()
    }
  }

  changed(): void {
    this.#shift?.changed()
  }

  isShortFor(queue: string): boolean {
    return this.isShort || this.#shift?.deferred.has(queue) === true
  }

  admits(work: ShiftWork, takenAtMs = this.#world.clock.monotonicMs()): boolean {
    const shift = this.#shift
    if (shift === undefined || this.isShortFor(work.queue)) return false
    const needMs = this.#durations.needMs(work, this.#callMs)
    const isRepeat = (work.overruns ?? 0) > 0 && work.hasBegun !== true
    if (isRepeat ? shift.hasAllRoomFor(needMs, takenAtMs) : shift.hasRoomFor(needMs, takenAtMs)) return true
    shift.deferred.add(work.queue)
    this.due(0)
    return false
  }

  measure(work: ShiftWork, takenAtMs = this.#world.clock.monotonicMs()): AttemptMeter {
    const callMs = this.#callMs
    const isInOpening = this.#shift?.isOpening(takenAtMs) === true
    const host = {
      clock: this.#world.clock,
      isWholeCall: (ms: number) => ms >= (1 - openingShare) * this.#callMs,
      hasHadAllTime: (pausedMs: number) => isInOpening && pausedMs <= openingShare * callMs,
      replies: this.#durations.repliesTo(work),
      // Code that ignores its signal may end long after a freeze.
      learn: (ms: number, hasEnded: boolean) => this.#durations.learn(work, Math.min(ms, callMs), hasEnded),
    }
    return new AttemptMeter(host, work)
  }

  /** The working time of a whole call. */
  get #callMs(): number {
    return this.lengthMs - reserveMs(this.lengthMs)
  }

  due(delayMs: number, queue?: string): void {
    const { clock, timers } = this.#world
    if (this.#runsInThisShift(delayMs, queue) || this.#hook === undefined || delayMs === Infinity) return
    const atMs = clock.wallMs() + Math.max(0, delayMs)
    this.#dueMs = Math.min(this.#dueMs, delayMs > 0 ? Math.ceil(atMs / gridMs) * gridMs : Math.floor(atMs))
    // This timer covers a commit whose caller does not call `tell`.
    this.#tellTimer ??= timers.after(0, () => void this.tell(), true)
  }

  async tell(): Promise<void> {
    const world = this.#world
    const atMs = this.#dueMs
    this.#dueMs = Infinity
    this.#tellTimer?.cancel()
    this.#tellTimer = undefined
    if (atMs < Infinity && !this.#announced.has(atMs)) {
      if (this.#announced.size >= maxRemembered) this.#announced.clear()
      if (atMs > world.clock.wallMs()) this.#announced.add(atMs)
      else this.#announcedAtMs = world.clock.monotonicMs()
      const hookCall = settledWithin(world, this.#call(atMs), hookMs)
      this.#hookCalls = Promise.all([this.#hookCalls, hookCall]).then(() => {})
    }
    // During a shift the process stays awake, and a step must not wait for the hook.
    if (this.#shift?.isEnding !== false) await this.#hookCalls
  }

  /**
   * Works for at most this long. It joins the current shift, or begins one. A call that is too short asks for
   * another.
   */
  async work(lengthMs: number): Promise<WorkReport> {
    const world = this.#world
    if (lengthMs < minLengthMs) {
      this.due(0)
      await settledWithin(world, this.tell(), Math.max(0, lengthMs / 2))
      return { nextDueMs: world.clock.wallMs() }
    }
    const call = { endMs: world.clock.monotonicMs() + lengthMs, lengthMs }
    const leftMs = (): number => Math.max(0, call.endMs - world.clock.monotonicMs())
    while (this.#shift?.isEnding === true) await this.#shift.done.catch(() => {})
    this.#shift?.extend(call)
    const shift = (this.#shift ??= this.#begin(call))
    await settledWithin(world, shift.done, Math.max(0, leftMs() - reserveMs(lengthMs)))
    // Another call may still extend the shift, just before it would end.
    if (shift.endMs <= call.endMs) await settledWithin(world, shift.done, leftMs() * handOverShare)
    // A call with a later deadline goes on with the work, and keeps the process awake.
    if (this.#shift === shift && shift.endMs > call.endMs) return { nextDueMs: world.clock.wallMs() }
    const delayMs = await shift.done
    await settledWithin(world, this.tell(), leftMs() / 2)
    return { nextDueMs: delayMs === Infinity ? undefined : Math.ceil(world.clock.wallMs() + delayMs) }
  }

  #begin(call: Pick<Shift, 'endMs' | 'lengthMs'>): Shift {
    const shift = new Shift(this.#world, this.#duties, this.beforeHandOver, call)
    const end = (delayMs: number): void => {
      this.#shift = undefined
      this.due(delayMs)
    }
    shift.done.then(end, () => end(Infinity))
    return shift
  }

  /** Whether the current shift will run this work. Late in a shift, new work also asks for a fresh call. */
  #runsInThisShift(delayMs: number, queue: string | undefined): boolean {
    const shift = this.#shift
    if (shift === undefined || shift.isEnding) return false
    const workers = [...this.#duties].filter((duty) => queue !== undefined && duty.queue === queue)
    if (workers.length === 0) return false
    for (const duty of workers) duty.wake?.()
    shift.changed()
    const hasJustAnnounced = this.#world.clock.monotonicMs() - this.#announcedAtMs < wakeGapMs
    const hasTime = shift.leftMs > shift.lengthMs / 2 && !shift.deferred.has(queue)
    return delayMs > 0 || hasTime || hasJustAnnounced
  }

  async #call(atMs: number): Promise<void> {
    try {
      await this.#hook?.(atMs)
    } catch (error) {
      this.#announced.delete(atMs)
      const message = 'the wake hook threw; the work is stored, and waits for the next call of work()'
      logUserError(this.#world, 'warn', message, error, { atMs })
    }
  }
}
