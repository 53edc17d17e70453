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
import { counted } from '../../../core/contracts/work-meter.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'

export interface SpanDetails {
  /** Attributes to record on the span. */
  readonly attributes?: Readonly<Record<string, AttributeValue>>
}

/**
 * Runs `work` in a new span, and returns its result. The overhead is negligible when tracing is off.
 *
 * @example
 * ```ts
 * import { trace } from 'althing'
 *
 * const response = await trace('load rates', () => fetch('https://example.com/rates'))
 * ```
 */
export function trace<T>(name: string, work: () => T, details?: SpanDetails): T {
  if (details) assertKnownOptions(details, ['attributes'])
  const isSampled = currentOperation() === undefined && samples()
  if (!isSampled && !isTraced()) return work()
  const traced = (): T => traceOperation({ name, isSampled, attributes: details?.attributes ?? {} }, work)
  // With head sampling, a call cannot tell whether it is part of an unsampled request.
  return currentOperation() === undefined && !isHeadSampling()
    ? counted('request', String(name as unknown), traced)
    : traced()
}

/** Returns the W3C Baggage of the current request. Empty when tracing is off. */
export function baggage(): ReadonlyMap<string, string> {
  const context = currentTrace() ?? (isHeadSampling() ? currentScope()?.trace : undefined)
  return parseBaggage(context?.baggage ?? '')
}
