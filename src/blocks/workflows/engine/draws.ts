import { createHash } from 'node:crypto'
import type { Execution } from './execution.ts'
import { type Attempts, type DrawCounts, type StepRecord, stepNonceOf } from '../model/run-record.ts'

/** The values of `workflow.random` and `workflow.uuid`. A replay skips finished steps, so it must also skip the values that they drew. */
export class Draws {
  readonly #execution: Execution
  readonly #counts = { random: 0, uuid: 0 }
  #recent: StepRecord['drawn']
  mayStepHaveDrawn = false

  constructor(execution: Execution) {
    this.#execution = execution
  }

  next(kind: keyof DrawCounts): Buffer {
    const { record, attempts, scheduler } = this.#execution
    const position = this.#counts[kind]++
    this.mayStepHaveDrawn ||= attempts.size > 0 || !scheduler.isFunctionsTurn
    // A draw in another turn may be a step's, which a replay does not repeat.
    this.#recent = { ...this.#recent, [kind]: scheduler.isFunctionsTurn ? position + 1 : undefined }
    return createHash('sha256')
      .update(`${record.seed ?? stepNonceOf(record)} ${kind} ${position}`)
      .digest()
  }

  /** How far the function has drawn since its previous call. */
  takeRecent(): StepRecord['drawn'] {
    const recent = this.#recent
    this.#recent = undefined
    return recent
  }

  skipPast({ draws }: Attempts): void {
    if (draws === undefined) return
    this.mayStepHaveDrawn = true
    for (const kind of ['random', 'uuid'] as const)
      this.#counts[kind] = Math.max(this.#counts[kind], draws[kind])
  }

  /** Call it when the function first gets an outcome. Call it when an attempt ends too, since its result may be stored sooner. */
  record(step: StepRecord, work: Attempts): void {
    if (!this.mayStepHaveDrawn) return
    this.#recent = undefined
    this.#execution.lifecycle.noteStep(step, { draws: { ...this.#counts } }, work)
  }
}
