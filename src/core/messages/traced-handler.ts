import { parseTraceparent } from '../contracts/trace-context.ts'
import { isTraced, type OperationDetails, samples, traceOperation } from '../contracts/tracing.ts'
import type { MessageHeader } from './message.ts'
import { counted } from '../contracts/work-meter.ts'

export interface HandledMessage {
  readonly id: string
  readonly header: Pick<MessageHeader, 'traceparent'>
  /** The queue, or the pattern of a subscription. */
  readonly destination: string
  /** How long the message was due before a worker took it. */
  readonly waitedMs?: number
  /** Set for the jobs of a queue, and only for those. */
  readonly isRateLimited?: boolean
  /** True if it is part of a large batch. It then begins its own trace, with a link to the sender's. */
  readonly isOneOfMany?: boolean | undefined
}

/** Runs the handler of a message or job inside the sender's trace, and counts it. */
export function handleTraced<T>(
  message: HandledMessage,
  handle: () => T,
  isFailure?: (result: Awaited<T>) => boolean,
): T {
  const isSampled = samples(message.isOneOfMany === true ? undefined : message.header.traceparent)
  const work = isSampled || isTraced() ? () => traceOperation(handlingOf(message, isSampled), handle) : handle
  return counted('job', message.destination, work, isFailure)
}

export function handlingOf(message: HandledMessage, isSampled: boolean): OperationDetails {
  const { id, header, destination, waitedMs = 0, isOneOfMany = false } = message
  const sender = header.traceparent === undefined ? undefined : parseTraceparent(header.traceparent)
  return {
    name: `process ${destination}`,
    subject: destination,
    kind: 'consumer',
    isSampled,
    remote: isOneOfMany ? undefined : sender,
    links: isOneOfMany && sender !== undefined ? [sender] : [],
    earlierMs: waitedMs,
    attributes: {
      'messaging.system': 'althing',
      'messaging.operation.type': 'process',
      'messaging.destination.name': destination,
      'messaging.message.id': id,
      ...(waitedMs > 0 ? { 'althing.queue.waited_ms': waitedMs } : {}),
      ...(message.isRateLimited !== undefined && { 'althing.queue.rate_limited': message.isRateLimited }),
    },
  }
}
