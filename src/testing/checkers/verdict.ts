/** The result of a check. `unknown` means that it reached a limit before deciding; do not treat that as a pass. */
export type Verdict = 'ok' | 'violation' | 'unknown'

/** One violation of a guarantee, found in a history. */
export interface Finding {
  /** Name of the guarantee that is broken. */
  readonly guarantee: string
  /** A readable description of the violation. */
  readonly message: string
  readonly details?: Readonly<Record<string, unknown>>
}

/** The maximum number of findings that a check returns. Further ones are only counted. */
export const findingsMax = 100

/** The result of a checker that reports individual violations. */
export interface FindingsResult {
  /** Whether the check found any violation. */
  readonly verdict: 'ok' | 'violation'
  /** The violations found, up to {@link findingsMax}. */
  readonly findings: readonly Finding[]
  /** The total number of violations, including those omitted from `findings`. */
  readonly findingsCount: number
}

export class FindingsCollector {
  readonly #findings: Finding[] = []
  #count = 0

  add(guarantee: string, message: string, details?: Readonly<Record<string, unknown>>): void {
    this.#count += 1
    if (this.#findings.length >= findingsMax) return
    this.#findings.push({ guarantee, message, details })
  }

  result(): FindingsResult {
    return {
      verdict: this.#count === 0 ? 'ok' : 'violation',
      findings: this.#findings,
      findingsCount: this.#count,
    }
  }
}
