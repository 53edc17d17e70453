import type { FindingsResult } from '../checkers/verdict.ts'
import { InvariantViolation } from './violation.ts'

const maxLines = 20

/** Turns a checker's findings into the violation of an invariant. Returns `undefined` if there are none. */
export function violationOf(
  invariant: string,
  { findings, findingsCount }: FindingsResult,
): InvariantViolation | undefined {
  const [first] = findings
  if (first === undefined) return undefined
  const lines = findings.slice(0, maxLines).map(({ guarantee, message }) => `  ${guarantee}: ${message}`)
  if (findingsCount > maxLines) lines.push(`  … ${findingsCount} in all`)
  return new InvariantViolation(invariant, `${first.guarantee}: ${first.message}`, `${lines.join('\n')}\n`)
}
