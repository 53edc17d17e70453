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
  /** Whether this is about all the time that a call can give, or at least this `share` of it. */
  isWholeCall(ms: number, share?: number): boolean
  /** Notes that the attempt has run for up to this long without a checkpoint. */
  learn(ms: number, hasEnded: boolean): void
}

/** What a cut-off counts. Even the smaller ones add up, so that no work is paid for again and again without end. */
const weights = { wholeCall: 1, lateStart: 1 / 8, unanswered: 1 / 64 }
/** After this share of a call, another one would give a model's reply hardly more time. */
const fullShare = 0.9

/** Measures one attempt of a step, job or cron run in a serverless client, and judges it if the call ends first. */
export class AttemptMeter {
  readonly #host: MeterHost
  readonly #before: Overruns
  /** The working time since the last checkpoint, up to `#sinceMs`. */
  #workedMs = 0
  #longestMs = 0
  #sinceMs: number
  #pauses = 0
  #isUnanswered = false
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
    return this.#host.isWholeCall(this.#tick())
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
    this.#isUnanswered = true
  }

  replied(): void {
    this.#isUnanswered = false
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
    // A reply that has outlasted a whole call gets another only if that may be notably longer.
    if (this.isGenerating && this.hasHadWholeCall) {
      const tries = this.#host.isWholeCall(this.#tick(), fullShare) ? 1 : 2
      return { overruns: overruns + maxOverruns / tries, landmark }
    }
    const cause = this.#isUnanswered ? 'unanswered' : this.hasHadWholeCall ? 'wholeCall' : 'lateStart'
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
    this.#sinceMs = nowMs
    return this.#workedMs
  }
}
