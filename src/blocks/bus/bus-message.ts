import type { ErrorJson } from '../../core/contracts/errors.ts'
import { type CallScope, needsScope } from '../../core/block/call-scope.ts'
import { parseTraceparent } from '../../core/contracts/trace-context.ts'
import type { MessageHeader } from '../../core/messages/message.ts'
import { bodyOf, headerOf, jsonIn } from '../queues/job-record.ts'

/** A message as a subscriber receives it. */
export interface Message<Data = unknown> extends MessageHeader {
  /** The message's unique id. */
  readonly id: string
  /** The subject that the message was published to. */
  readonly subject: string
  /** The message's payload. */
  readonly data: Data
}

export interface BusHeader extends MessageHeader {
  readonly id: string
  readonly subject: string
  /** Of a published message: the sender's `Broadcast.scope`. */
  readonly scope?: string | undefined
  /** Of a request: the one replier that is asked. Of an answer: who asked. */
  readonly to?: string | undefined
  /** Of a request: who waits for the answer. */
  readonly from?: string | undefined
  /** Of a request to a replier that has an address: the address for the answer. */
  readonly replyTo?: string | undefined
  /** Of a request: how long its answer is waited for, from when it is sent. */
  readonly timeoutMs?: number | undefined
  /** Of a request: retries that calls on its behalf may still make. */
  readonly retriesLeft?: number | undefined
  /** Of an answer: why there is none. */
  readonly error?: ErrorJson | undefined
  /** Of an answer: the replier takes no more requests, another may. */
  readonly hasLeft?: boolean | undefined
}

/** A message on its way. Its data is read by each subscriber anew, so that none can change what another gets. */
export interface BusMessage {
  readonly header: BusHeader
  readonly body: Uint8Array
}

/** Throws `corrupt`. */
export function decodeMessage(record: Uint8Array): BusMessage {
  return { header: headerOf<BusHeader>(record), body: bodyOf(record) }
}

export function dataOf(message: BusMessage): unknown {
  return jsonIn(message.body)
}

export function shownMessage<Data>(message: BusMessage): Message<Data> {
  const { to: _to, from: _from, error: _error, hasLeft: _hasLeft, scope: _scope, ...request } = message.header
  const { timeoutMs: _timeoutMs, retriesLeft: _retriesLeft, replyTo: _replyTo, ...header } = request
  return { ...header, data: dataOf(message) as Data }
}

/** For how long a message is worth handling after it has come. `Infinity`: for ever. */
export function worthMs({ ttlMs, timeoutMs }: BusHeader): number {
  return Math.min(ttlMs ?? Number.POSITIVE_INFINITY, timeoutMs ?? Number.POSITIVE_INFINITY)
}

/** Of the calls that its handler makes. `atMs`: when it came, on the monotonic clock. */
export function scopeOf(header: BusHeader, atMs: number): CallScope | undefined {
  const deadlineMs = atMs + worthMs(header)
  const { retriesLeft = Number.POSITIVE_INFINITY } = header
  const trace = parseTraceparent(header.traceparent)
  if (deadlineMs === Number.POSITIVE_INFINITY && retriesLeft === deadlineMs && !needsScope(trace))
    return undefined
  return { deadlineMs, retriesLeft, trace }
}
