import { formatDurationMs } from '../../../core/base/duration.ts'
import type { Finding, Severity } from '../../../server/diagnosis/finding.ts'
import { textLines } from '../../../core/base/text-lines.ts'

const marks: Readonly<Record<Severity, string>> = { ok: 'ok     ', warning: 'WARNING', problem: 'PROBLEM' }
const indent = '         '
/** A finding's age is shown only from this age on. */
const minShownAgeMs = 5_000

/** Formats the findings of `althing doctor`, each with its age, its advice and the command that fixes it. */
export function formatFindings(findings: readonly Finding[]): string {
  return textLines(findings.flatMap(linesOf))
}

function linesOf({ severity, message, advice, command, forMs }: Finding): string[] {
  const age = forMs === undefined || forMs < minShownAgeMs ? '' : ` (for ${formatDurationMs(forMs)})`
  const lines = [`${marks[severity]}  ${message}${age}`]
  if (advice !== undefined) lines.push(`${indent}-> ${advice}`)
  if (severity !== 'ok' && command !== undefined) lines.push(`${indent}   ${command}`)
  return lines
}
