import { type CallScope, needsScope } from '../../core/block/call-scope.ts'
import { parseTraceparent } from '../../core/contracts/trace-context.ts'
import type { ActiveDelivery } from './delivery.ts'
import type { HandledMessage } from '../../core/messages/traced-handler.ts'

/** Returns the deadline and trace that a handler's calls inherit. `ttlEndMs` is on the monotonic clock. */
export function jobScope(
  delivery: Pick<ActiveDelivery<unknown>, 'endMs' | 'signal'> & Pick<HandledMessage, 'header'>,
  ttlEndMs: number,
): CallScope | undefined {
  const trace = parseTraceparent(delivery.header.traceparent)
  if (Math.min(delivery.endMs, ttlEndMs) === Infinity && !needsScope(trace)) return undefined
  return {
    /** A getter, since `job.extend` may move the deadline. */
    get deadlineMs() {
      return Math.min(delivery.endMs, ttlEndMs)
    },
    get signal() {
      return delivery.signal
    },
    retriesLeft: Infinity,
    trace,
  }
}
