// Draws the values of `workflow.random` and `workflow.uuid`. Each is a hash of the run's seed and a counter, so a
// replay gets the same ones. It skips finished steps, so a step stores the counters if its code may have drawn too.
import { createHash } from 'node:crypto'
import { type Attempts, type DrawCounts, type StepRecord, stepNonceOf } from '../model/run-record.ts'
import type { Components } from './components.ts'

type Deps = Pick<Components, 'journal' | 'scheduler' | 'attempts'>

export class Draws {
  readonly #deps: Deps
  readonly #counts = { random: 0, uuid: 0 }
  #recent: StepRecord['drawn']
  #mayStepHaveDrawn = false

  constructor(deps: Deps) {
    this.#deps = deps
  }

  random(): number {
    return this.#next('random').readUIntBE(0, 6) / 2 ** 48
  }

  /** A UUID of version 4. */
  uuid(): string {
    const hex = this.#next('uuid').toString('hex')
    const variant = '89ab'[Number.parseInt(hex.slice(16, 17), 16) % 4]
    return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20, 32)}`
  }

  #next(kind: keyof DrawCounts): Buffer {
    const { journal, attempts, scheduler } = this.#deps
    const position = this.#counts[kind]++
    this.#mayStepHaveDrawn ||= attempts.size > 0 || !scheduler.isFunctionsTurn
    // A draw in another turn of the event loop may be a step's, which a replay does not repeat.
    this.#recent = { ...this.#recent, [kind]: scheduler.isFunctionsTurn ? position + 1 : undefined }
    return createHash('sha256')
      .update(`${journal.record.identity.seed ?? stepNonceOf(journal.record)} ${kind} ${position}`)
      .digest()
  }

  /** The counters that the function has advanced since its previous call. A replay compares them. */
  takeRecent(): StepRecord['drawn'] {
    const recent = this.#recent
    this.#recent = undefined
    return recent
  }

  /** An abandoned attempt may draw at any time from now on. */
  expectStepDraws(): void {
    this.#mayStepHaveDrawn = true
  }

  /** Advances the counters to those that a finished step or compensation has stored. */
  skipPast({ draws }: Attempts): void {
    if (draws === undefined) return
    this.#mayStepHaveDrawn = true
    for (const kind of ['random', 'uuid'] as const)
      this.#counts[kind] = Math.max(this.#counts[kind], draws[kind])
  }

  /** Call it when the function first gets an outcome, and when an attempt ends, whose result may be stored sooner. */
  storeCounts(step: StepRecord, work: Attempts): void {
    if (!this.#mayStepHaveDrawn) return
    this.#recent = undefined
    this.#deps.journal.lifecycle.noteStep(step, { draws: { ...this.#counts } }, work)
  }
}
