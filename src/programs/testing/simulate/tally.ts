import { errorText } from '../../../core/base/error-text.ts'
import type { FaultKind } from './faults.ts'
import type { Plan } from './options.ts'
import type { Outcome } from './seed-run.ts'

/** The result of one seed, as plain data that can be sent between threads. */
export interface Summary {
  readonly index: number
  readonly hash: string
  readonly kinds: readonly FaultKind[]
  /** Present only for a run that has failed, and for the last seed. */
  readonly outcome: Outcome | undefined
}

export function summaryOf(index: number, outcome: Outcome, { seeds }: Plan): Summary {
  const { hash, faults, failure } = outcome
  const plain = failure && { ...failure, error: errorText(failure.error) }
  const isKept = failure !== undefined || index === seeds.length - 1
  return {
    index,
    hash,
    kinds: faults.map(({ kind }) => kind),
    outcome: isKept ? { ...outcome, failure: plain } : undefined,
  }
}

/** Adds up the results of seeds, in whatever order they arrive. */
export class Tally {
  readonly faults: Partial<Record<FaultKind, number>> = {}
  readonly hashes: string[] = []
  readonly outcomes = new Map<number, Outcome>()
  #whenAdded: (() => void) | undefined

  add({ index, hash, kinds, outcome }: Summary): void {
    this.hashes[index] = hash
    for (const kind of kinds) this.faults[kind] = (this.faults[kind] ?? 0) + 1
    if (outcome !== undefined) this.outcomes.set(index, outcome)
    this.#whenAdded?.()
  }

  /** Resolves once all seeds up to index `last()` have run. That index may decrease meanwhile. */
  async complete(last: () => number): Promise<void> {
    for (let index = 0; index <= last();) {
      if (this.hashes[index] !== undefined) index++
      else await new Promise<void>((resolve) => (this.#whenAdded = resolve))
    }
  }
}
