import type { RunRecord, StepRecord } from './run-record.ts'

/** The steps of one run by name, and which of them the next save must write. */
export class History {
  readonly record: RunRecord
  /** The total size of the steps' results. */
  resultBytes = 0
  readonly #byName = new Map<string, StepRecord>()
  readonly #changed: Set<StepRecord>

  constructor({ record, changed }: { readonly record: RunRecord; readonly changed: Set<StepRecord> }) {
    this.record = record
    this.#changed = changed
    for (const step of record.steps) {
      this.#byName.set(step.name, step)
      this.resultBytes += Buffer.byteLength(step.result ?? '')
    }
  }

  get(name: string): StepRecord | undefined {
    return this.#byName.get(name)
  }

  add(step: StepRecord): StepRecord {
    this.record.steps.push(step)
    this.#byName.set(step.name, step)
    return this.touch(step)
  }

  /** Marks a step for the next save. Call it at each change of the step or its compensation. */
  touch(step: StepRecord): StepRecord {
    this.#changed.add(step)
    return step
  }
}
