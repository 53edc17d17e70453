import { parseBaggage } from '../../../core/contracts/trace-context.ts'
import { type AttributeValue, currentTrace, traceOperation } from '../../../core/contracts/tracing.ts'

export interface SpanDetails {
  readonly attributes?: Readonly<Record<string, AttributeValue>>
}

/** Does work as a span of its own, and returns what the work returns. Costs next to nothing while the program is not traced. */
export function trace<T>(name: string, work: () => T, { attributes }: SpanDetails = {}): T {
  return traceOperation(attributes === undefined ? { name } : { name, attributes }, work)
}

/** What came with the request for all that handle it (W3C Baggage). Empty while the program is not traced. */
export function baggage(): ReadonlyMap<string, string> {
  return parseBaggage(currentTrace()?.baggage ?? '')
}
