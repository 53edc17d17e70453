import { currentScope } from '../../../core/block/call-scope.ts'
import { parseBaggage } from '../../../core/contracts/trace-context.ts'
import {
  type AttributeValue,
  currentOperation,
  currentTrace,
  isHeadSampling,
  isTraced,
  samples,
  traceOperation,
} from '../../../core/contracts/tracing.ts'

export interface SpanDetails {
  readonly attributes?: Readonly<Record<string, AttributeValue>>
}

/** Does work as a span of its own, and returns what the work returns. Costs next to nothing while the program is not traced. */
export function trace<T>(name: string, work: () => T, details?: SpanDetails): T {
  const isSampled = currentOperation() === undefined && samples()
  if (!isSampled && !isTraced()) return work()
  return traceOperation({ name, isSampled, attributes: details?.attributes ?? {} }, work)
}

/** What came with the request for all that handle it (W3C Baggage). Empty while the program is not traced. */
export function baggage(): ReadonlyMap<string, string> {
  const context = currentTrace() ?? (isHeadSampling() ? currentScope()?.trace : undefined)
  return parseBaggage(context?.baggage ?? '')
}
