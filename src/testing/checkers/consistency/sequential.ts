import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { Operation } from '../../history/operation.ts'
import { FindingsCollector, type FindingsResult, type Verdict } from '../verdict.ts'
import { type SessionOptions, traceAccesses } from './accesses.ts'
import { orderOverwritten } from './causal.ts'
import { Precedence } from './precedence.ts'
import { SerialSearch } from './serial-search.ts'

/** Options for {@link checkSequentialConsistency}. */
export interface SequentialOptions extends SessionOptions {
  /** The maximum number of search steps, after which the verdict is `unknown`. Default: 1,000,000. */
  readonly maxSteps?: number
}

/** The result of {@link checkSequentialConsistency}. */
export interface SequentialResult extends Omit<FindingsResult, 'verdict'> {
  /** The result. `unknown` means that a check reached a limit before deciding. */
  readonly verdict: Verdict
}

/**
 * Checks sequential consistency (Lamport, 1979): a single order of all operations must explain every read and
 * preserve each session's order, regardless of real time. The problem is NP-complete (Gibbons and Korach,
 * 1997), so the checker first infers ordering constraints, and then searches.
 */
export function checkSequentialConsistency(
  operations: readonly Operation[],
  options: SequentialOptions = {},
): SequentialResult {
  assertKnownOptions(options, ['maxSteps', 'sessionOf'])
  const { maxSteps = 1_000_000 } = options
  wholeNumber('maxSteps', maxSteps, 1)
  const findings = new FindingsCollector()
  const order = new Precedence(traceAccesses(operations, findings, options))
  const contradiction = order.close() ?? infer(order)
  const verdict = contradiction === undefined ? new SerialSearch(order).run(maxSteps) : 'violation'
  if (verdict === 'violation')
    findings.add('sequential', contradiction ?? 'no order of the operations explains all reads')
  const result = findings.result()
  return result.verdict === 'ok' ? { ...result, verdict } : result
}

/** No other write of a key may come between a write and its read. Applies that to a fixpoint or a contradiction. */
function infer(order: Precedence): string | undefined {
  for (;;) {
    const older = orderOverwritten(order)
    if (older.contradiction !== undefined) return older.contradiction
    if (!orderMissed(order) && !older.hasGrown) return undefined
    const contradiction = order.close()
    if (contradiction !== undefined) return contradiction
  }
}

/** A read comes before the writes that follow the one that it read. Returns true if that adds an edge. */
function orderMissed(order: Precedence): boolean {
  let hasGrown = false
  for (const reader of order.accesses)
    for (const [key, source] of reader.reads)
      for (const writer of order.firstWritersAfter(key, source)) {
        if (writer === reader || order.isBefore(reader, writer)) continue
        order.add(reader, writer, 'misses, and so comes before')
        hasGrown = true
      }
  return hasGrown
}
