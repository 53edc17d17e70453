import { createHash } from 'node:crypto'
import type { Branches } from './branches.ts'
import type { History } from './history.ts'
import { type Effort, type StepRecord, stepNonceOf } from './saga-record.ts'

/** The values of `saga.random` and `saga.uuid`. A replay skips finished steps, so it must also skip the values that they drew. */
export class Draws {
  /** Steps of an earlier pass may have drawn values. */
  readonly areInHistory: boolean
  readonly #history: History
  readonly #branches: Branches
  readonly #counts = { random: 0, uuid: 0 }
  #mayStepHaveDrawn = false

  constructor(history: History, branches: Branches) {
    this.areInHistory = history.record.steps.some(({ draws }) => draws !== undefined)
    this.#history = history
    this.#branches = branches
  }

  next(kind: 'random' | 'uuid'): Buffer {
    const { record } = this.#history
    this.#mayStepHaveDrawn ||= this.#branches.runningSteps > 0
    return createHash('sha256')
      .update(`${record.seed ?? stepNonceOf(record)} ${kind} ${this.#counts[kind]++}`)
      .digest()
  }

  /** Call it before the function gets this step's outcome. It restores the counts, or records them the first time. */
  align(step: StepRecord): void {
    this.skipPast(step)
    if (step.order === undefined) this.record(step, step)
  }

  skipPast({ draws }: Effort): void {
    const counts = this.#counts
    counts.random = Math.max(counts.random, draws?.random ?? 0)
    counts.uuid = Math.max(counts.uuid, draws?.uuid ?? 0)
  }

  /** Call it when an attempt ends, since its result may be stored before the function gets it. */
  record(step: StepRecord, effort: Effort): void {
    if (!this.#mayStepHaveDrawn) return
    effort.draws = { ...this.#counts }
    this.#history.touch(step)
  }
}
