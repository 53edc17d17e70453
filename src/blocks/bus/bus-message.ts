// The messages that travel on the bus: published messages, requests, and the answers to requests.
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
  /** In a published message: the sender's store, since several stores may share one server's broadcast channel. */
  readonly scope?: string | undefined
  /** In a request: the one replier that is asked. In an answer: the process that asked. */
  readonly to?: string | undefined
  /** In a request: the process that waits for the answer. */
  readonly from?: string | undefined
  /** In a request to a replier that has an address: the address for the answer. */
  readonly replyTo?: string | undefined
  /** In a request: how long the sender waits for the answer, counted from sending. */
  readonly timeoutMs?: number | undefined
  /** In a request: how many retries the calls made on its behalf may still use. */
  readonly retriesLeft?: number | undefined
  /** In an answer: why the request failed. */
  readonly error?: ErrorJson | undefined
  /** In an answer: true if the replier takes no more requests, so the sender may ask another. */
  readonly hasLeft?: boolean | undefined
}

/** A received message. Each subscriber parses the body itself, so that none can change what another gets. */
export interface BusMessage {
  readonly header: BusHeader
  readonly body: Uint8Array
}

/** Throws `corrupt` for a malformed record. */
export function decodeMessage(record: Uint8Array): BusMessage {
  return { header: headerOf<BusHeader>(record), body: bodyOf(record) }
}

export function dataOf(message: BusMessage): unknown {
  return jsonIn(message.body)
}

/** The message as a handler gets it, without the fields that only route it. */
export function shownMessage<Data>(message: BusMessage): Message<Data> {
  const { to: _to, from: _from, error: _error, hasLeft: _hasLeft, scope: _scope, ...request } = message.header
  const { timeoutMs: _timeoutMs, retriesLeft: _retriesLeft, replyTo: _replyTo, ...header } = request
  return { ...header, data: dataOf(message) as Data }
}

/** For how long after its arrival a message is still worth handling. It may be `Infinity`. */
export function worthMs({ ttlMs, timeoutMs }: BusHeader): number {
  return Math.min(ttlMs ?? Infinity, timeoutMs ?? Infinity)
}

/** The deadline, retry budget and trace for a handler's calls. `atMs` is the arrival, on the monotonic clock. */
export function scopeOf(header: BusHeader, atMs: number): CallScope | undefined {
  const deadlineMs = atMs + worthMs(header)
  const { retriesLeft = Infinity } = header
  const trace = parseTraceparent(header.traceparent)
  if (deadlineMs === Infinity && retriesLeft === Infinity && !needsScope(trace)) return undefined
  return { deadlineMs, retriesLeft, trace }
}
