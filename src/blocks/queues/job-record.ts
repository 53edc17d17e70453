import type { BackoffRange } from '../../core/base/backoff.ts'
import { textFromBytes } from '../../core/base/bytes.ts'
import { parseExactJson, exactJson } from '../../core/base/exact-json.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { StoreLimits } from '../../core/contracts/store.ts'
import type { MessageHeader } from '../../core/messages/message.ts'

/** What is stored of a job beside its payload. */
export interface JobHeader extends MessageHeader {
  readonly key?: string | undefined
  /** Wall time before which it must not start. */
  readonly notBeforeMs?: number | undefined
  /** Where that was given as a delay. */
  readonly delayMs?: number | undefined
  readonly after?: readonly string[] | undefined
  /** It goes on although a job of `after` failed. */
  readonly afterAny?: boolean | undefined
  readonly attemptsMax?: number | undefined
  readonly backoff?: BackoffRange | undefined
  /** So many deliveries that end with their worker do not count as attempts. Default 0. */
  readonly lossesMax?: number | undefined
  /** It was added together with others, while somebody traced. */
  readonly isOneOfMany?: boolean | undefined
  /** Its id was chosen by the caller, and suppresses others of the same until then. */
  readonly uniqueUntilMs?: number | undefined
}

/** Why a delivery failed. */
export interface JobFailure {
  readonly reason: 'failed' | 'rejected' | 'timeout' | 'worker-lost' | 'dependency' | 'expired'
  readonly message: string
  readonly stack?: string | undefined
  readonly worker?: string | undefined
}

/** In `active/WORKER/ID`. */
export interface ActiveRecord {
  readonly attempt: number
  /** There is a record of its tries. */
  readonly isRetry?: boolean
  /** As its handler has told. */
  readonly progress?: unknown
}

/** How often a job was delivered, and when it may be again. */
export interface TriesRecord {
  readonly attempts: number
  readonly notBeforeMs: number
  readonly delayMs: number
  /** Deliveries that ended with their worker. */
  readonly losses?: number | undefined
  readonly last: JobFailure
}

export interface DeadHeader extends JobFailure {
  readonly atMs: number
  readonly attempts: number
}

export interface DoneHeader {
  readonly status: 'completed' | 'cancelled'
  readonly atMs: number
  /** Kept until then. */
  readonly untilMs: number
  /** Until then its id suppresses others of the same, and it is kept whatever the number of results. */
  readonly uniqueUntilMs?: number | undefined
  /** Of the delivery that completed it. */
  readonly token?: number | undefined
}

const lineEnd = 10

export function activeRecord(attempt: number, isRetry: boolean): ActiveRecord {
  return isRetry ? { attempt, isRetry } : { attempt }
}

/** A record is a line of JSON, which is all that most readers need, and what comes with it: JSON has no line end of its own. */
export function encodeRecord(header: object, body: Uint8Array | string = ''): Uint8Array {
  const head = `${exactJson(header)}\n`
  // One allocation: this is done for each job.
  return typeof body === 'string' ? Buffer.from(head + body) : Buffer.concat([Buffer.from(head), body])
}

export function headerOf<Header>(record: Uint8Array): Header {
  const end = record.indexOf(lineEnd)
  try {
    return parseExactJson(textFromBytes(record.subarray(0, end))) as Header
  } catch (cause) {
    throw new AlthingError('corrupt', 'a record of a queue is not of its form', { cause })
  }
}

export function bodyOf(record: Uint8Array): Uint8Array {
  return record.subarray(record.indexOf(lineEnd) + 1)
}

/** `undefined` where nothing was returned. */
export function jsonIn(body: Uint8Array): unknown {
  return body.length === 0 ? undefined : parseExactJson(textFromBytes(body))
}

/** What a failure adds to a job: its message, stack and numbers. */
const failureBytesMax = 32 * 1024

/** Throws `too-large`. A job must still fit into a value together with its failure, and a result with its header. */
export function assertFits(what: 'data' | 'result', bytes: number, { valueBytesMax }: StoreLimits): void {
  const most = valueBytesMax - failureBytesMax
  if (bytes <= most) return
  const details = { field: what, bytes, most }
  throw refusal('too-large', `the ${what} of a job: ${bytes} bytes, and at most ${most} are allowed`, details)
}
