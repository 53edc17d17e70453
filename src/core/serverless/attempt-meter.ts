import { textHash } from '../base/text-hash.ts'
import { maxOverruns } from '../contracts/shifts.ts'
import type { Clock } from '../contracts/world.ts'

/** What a job or step stores about the calls of `work()` that have cut it off. */
export interface Overruns {
  /** How many whole calls it has outlasted since its last progress. A part of a call counts as a fraction. */
  overruns?: number | undefined
  /** The hash of one progress report. An attempt that repeats this report has started over, instead of resuming. */
  landmark?: number | undefined
}

export interface MeterHost {
  readonly clock: Clock
  /** Whether this is all the working time of a call, but for a little slack. */
  isWholeCall(ms: number): boolean
  /** Whether the attempt began as its call did, and has waited only briefly since. No call would give it more. */
  hasHadAllTime(pausedMs: number): boolean
  /** When a model last began to answer work of this kind in this process, on the monotonic clock. */
  readonly replies: { lastMs: number }
  /** Notes that the attempt has run for up to this long without a checkpoint. */
  learn(ms: number, hasEnded: boolean): void
}

/** What a cut-off counts. Even the smaller ones add up, so that no work is paid for again and again without end. */
const weights = { wholeCall: 1, lateStart: 1 / 8, blocked: 1 / 64 }
/** A reply this long before a request still shows that the provider was up. */
const recentReplyMs = 60_000

/** Measures one attempt of a step, job or cron run in a serverless client, and judges it if the call ends first. */
export class AttemptMeter {
  readonly #host: MeterHost
  readonly #before: Overruns
  /** The working time since the last checkpoint, up to `#sinceMs`. */
  #workedMs = 0
  #longestMs = 0
  #sinceMs: number
  #pauses = 0
  #pausedMs = 0
  #isBlocked = false
  /** The request whose answer has not begun, and whether the provider had just answered another. */
  #request: { readonly sentMs: number; readonly followsReply: boolean } | undefined
  /** The working time at the last part of a model's reply. */
  #generatedMs = 0
  #hasCheckpoint = false
  #reports = 0
  #landmark: number | undefined
  #hasStartedOver = false

  constructor(host: MeterHost, { overruns, landmark }: Overruns) {
    this.#host = host
    this.#before = { overruns, landmark }
    this.#sinceMs = host.clock.monotonicMs()
  }

  get hasHadWholeCall(): boolean {
    return this.#host.isWholeCall(this.#tick()) || this.#host.hasHadAllTime(this.#pausedMs)
  }

  /** True while a request to a model has got no answer at all. */
  get isUnanswered(): boolean {
    return this.#request !== undefined
  }

  /** True if a request is unanswered, unless the provider has answered others both before and after it was sent. */
  get suggestsOutage(): boolean {
    const request = this.#request
    return request !== undefined && !(request.followsReply && this.#host.replies.lastMs > request.sentMs)
  }

  get hasProgressed(): boolean {
    return this.#hasCheckpoint || (this.#reports > 0 && !this.#hasStartedOver)
  }

  /** Stops the clock while the attempt waits for others, as for a budget or a lock. Call the result once, to go on. */
  pause(): () => void {
    this.#tick()
    this.#pauses += 1
    return () => {
      this.#tick()
      this.#pauses -= 1
    }
  }

  /** The attempt has sent a request to a provider, which should begin to answer at once. */
  awaitReply(): void {
    const sentMs = this.#host.clock.monotonicMs()
    this.#request = { sentMs, followsReply: sentMs - this.#host.replies.lastMs <= recentReplyMs }
  }

  /** The attempt waits for others, as for a row lock, and a repeat of it would not be free. */
  block(): void {
    this.#isBlocked = true
  }

  /** Ends `awaitReply` and `block`. */
  replied(): void {
    if (this.#request !== undefined) this.#host.replies.lastMs = this.#host.clock.monotonicMs()
    this.#request = undefined
    this.#isBlocked = false
  }

  /** A model has sent a part of its reply, for which a repeat would pay again. */
  generated(): void {
    this.#generatedMs = this.#tick()
  }

  /** True if a model was still writing in the later half of the attempt, so it is slow rather than stuck. */
  get isGenerating(): boolean {
    return this.#generatedMs > this.#tick() / 2
  }

  /** The attempt has stored a state from which the next one resumes. */
  checkpoint(): void {
    this.#learn(false)
    this.#workedMs = 0
    this.#hasCheckpoint = true
  }

  /** The attempt has stored a progress report, which may be only for display. */
  report(text: string): void {
    const hash = textHash(text)
    this.#hasStartedOver ||= hash === this.#before.landmark
    this.#reports += 1
    // The landmark moves to report 1, 2, 4 and so on. So it is in the later half, which a resumed attempt skips.
    if (Number.isInteger(Math.log2(this.#reports))) this.#landmark = hash
  }

  end(): void {
    this.#learn(true)
  }

  /** The end of the call has cut the attempt off. Returns what the work must store. */
  cutOff(): Overruns {
    const { overruns = 0, landmark } = this.#before
    if (this.hasProgressed) return { overruns: undefined, landmark: this.#landmark }
    if (this.#pauses > 0) return this.#before
    // No other call would give this reply more time, and each would pay for it again.
    if (this.isGenerating && this.#host.isWholeCall(this.#tick())) return { overruns: maxOverruns, landmark }
    const cause = this.#isBlocked ? 'blocked' : this.hasHadWholeCall ? 'wholeCall' : 'lateStart'
    return { overruns: overruns + weights[cause], landmark }
  }

  #learn(hasEnded: boolean): void {
    this.#longestMs = Math.max(this.#longestMs, this.#tick())
    this.#host.learn(this.#longestMs, hasEnded)
  }

  /** Brings the working time up to date, and returns it. */
  #tick(): number {
    const nowMs = this.#host.clock.monotonicMs()
    if (this.#pauses === 0) this.#workedMs += nowMs - this.#sinceMs
    else this.#pausedMs += nowMs - this.#sinceMs
    this.#sinceMs = nowMs
    return this.#workedMs
  }
}
