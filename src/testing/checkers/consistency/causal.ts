import type { Operation } from '../../history/operation.ts'
import { FindingsCollector, type FindingsResult } from '../verdict.ts'
import { describeAccess, type SessionOptions, traceAccesses } from './accesses.ts'
import { Precedence } from './precedence.ts'

/**
 * Checks causal consistency with convergence: all writes must have a single order that respects causality,
 * and each read must return the latest write in its causal past. Written values must be unique (Bouajjani et
 * al., "On Verifying Causal Consistency", 2017).
 */
export function checkCausalConsistency(
  operations: readonly Operation[],
  options: SessionOptions = {},
): FindingsResult {
  const findings = new FindingsCollector()
  const order = new Precedence(traceAccesses(operations, findings, options))
  const contradiction = order.close() ?? orderOverwritten(order).contradiction
  if (contradiction !== undefined) findings.add('causal', contradiction)
  return findings.result()
}

/** A write in a read's causal past must precede the write that was read. Adds those edges to `order`, and closes it. */
export function orderOverwritten(order: Precedence): {
  readonly hasGrown: boolean
  readonly contradiction: string | undefined
} {
  let hasGrown = false
  for (const reader of order.accesses)
    for (const [key, source] of reader.reads)
      for (const writer of order.lastWritersBefore(key, reader)) {
        if (source === undefined) {
          const contradiction = `${describeAccess(reader)} misses ${describeAccess(writer)}, which comes before it`
          return { hasGrown, contradiction }
        }
        if (writer === source || order.isBefore(writer, source)) continue
        order.add(writer, source, `is in the past of ${describeAccess(reader)}, and so older than`)
        hasGrown = true
      }
  return { hasGrown, contradiction: hasGrown ? order.close() : undefined }
}
