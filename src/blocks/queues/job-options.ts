import { durationArgument } from '../../core/contracts/duration-argument.ts'
import type { Duration } from '../../core/base/duration.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { WriteOptions } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { checkedName, keySegment } from '../../core/block/names.ts'
import { currentScope } from '../../core/block/call-scope.ts'
import {
  currentTraceparent,
  messageHeader,
  type MessageOptions,
  sendOptionNames,
} from '../../core/messages/message.ts'
import type { JobHeader } from './job-record.ts'
import { type BackoffOption, backoffFrom } from './queue-settings.ts'

export interface JobOptions extends MessageOptions, WriteOptions {
  /** Suppresses others of the same id, until this one has ended and for ten minutes from when it was added. Default: a new one. */
  readonly id?: string
  /** Jobs of one key share its limits. */
  readonly key?: string
  /** Not before so much time has passed. */
  readonly delay?: Duration
  /** Not before this moment. */
  readonly at?: Date
  /** Jobs of this queue that must end first. It fails with them, unless `afterAny`. */
  readonly after?: readonly (string | { readonly id: string })[]
  readonly afterAny?: boolean
  /** Deliveries before it is dead. Default: as the queue has it. */
  readonly attempts?: number
  /** Pauses between them. Default: as the queue has them. */
  readonly backoff?: BackoffOption
  /** So many deliveries that end with the death of their worker do not count as attempts. Default 0. */
  readonly lossesMax?: number
}

export const jobOptionNames = [
  ...['id', 'key', 'delay', 'at', 'after', 'afterAny', 'attempts', 'backoff', 'lossesMax', 'fence'],
  ...sendOptionNames,
]

const uniqueForMs = 600_000

/** Throws `invalid-argument`. */
export function headerFrom(options: JobOptions, atMs: number): JobHeader {
  // Most jobs say nothing of themselves.
  if (Object.keys(options).length === 0 && currentScope() === undefined)
    return { atMs, traceparent: currentTraceparent() }
  // Its caller would believe that the job commits with it.
  if (Reflect.get(options, 'transaction') !== undefined)
    throw refusal('invalid-argument', 'only add, and addMany in its second argument, take a transaction', {
      field: 'transaction',
    })
  const { id, key, delay, at, after, afterAny, attempts, backoff, lossesMax } = options
  if (at !== undefined && !Number.isFinite(at?.getTime?.())) throw invalidArgument('at', at, 'a date')
  if (after !== undefined && !Array.isArray(after as unknown))
    throw invalidArgument('after', after, 'a list of jobs or ids')
  const delayMs = delay === undefined ? undefined : durationArgument('delay', delay)
  return {
    ...messageHeader(options, atMs),
    key: key === undefined ? undefined : checkedName('key', key),
    notBeforeMs: delayMs === undefined ? at?.getTime() : atMs + delayMs,
    delayMs,
    after: after?.map((each) => keySegment('after', typeof each === 'string' ? each : each?.id)),
    afterAny,
    attemptsMax: attempts === undefined ? undefined : wholeNumber('attempts', attempts, 1, 1_000),
    uniqueUntilMs: id === undefined ? undefined : atMs + uniqueForMs,
    backoff: backoff === undefined ? undefined : backoffFrom(backoff),
    lossesMax: lossesMax === undefined ? undefined : wholeNumber('lossesMax', lossesMax, 0, 1_000),
  }
}
