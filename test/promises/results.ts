import type { Evidence } from './promises.ts'

/** As `scripts/count-reporter.mjs` records it. */
export interface TestResult {
  readonly file: string
  readonly name: string
  readonly state: string
}

export type Result = 'passed' | 'FAILED' | 'not run' | 'in the source' | 'by its command'

/** A title with placeholders, or one of a suite that other files run, is judged by all tests that it may stand for. */
export function resultOf(evidence: Evidence, results: readonly TestResult[]): Result {
  if (evidence.by === 'command') return 'by its command'
  const inFile = results.filter(({ file }) => file === evidence.file)
  const candidates = /\.test\.tsx?$/.test(evidence.file) ? inFile : results
  const named = candidates.filter(({ name }) => name.includes(evidence.text))
  if (evidence.by === 'source' && named.length === 0) return 'in the source'
  const states = (named.length > 0 ? named : inFile).map(({ state }) => state)
  if (states.includes('failed')) return 'FAILED'
  return states.includes('passed') ? 'passed' : 'not run'
}
