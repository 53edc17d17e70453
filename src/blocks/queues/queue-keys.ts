import { type ByteString, type KeySpan, prefixRange } from '../../core/base/bytes.ts'
import { keySegment } from '../../core/block/names.ts'

export const queuesPrefix = '/althing/queues/'

type Kind =
  | 'members'
  | 'member-options'
  | 'inbox'
  | 'jobs'
  | 'reuse'
  | 'repeats'
  | 'declared'
  | 'duplicates'
  | `after/${'due' | 'awaited' | 'edges'}${string}`

/**
 * The store keys that a queue has on every engine, beside its jobs:
 *
 *     members/WORKER   on the worker's lease
 *     member-options/  the settings that producers state: see `stored-statements.ts`
 *     inbox/ID         a job that a user's transaction has added, until it is moved in
 *     jobs/ID          a job that a restricted role has added, until it is moved in
 *     reuse/ID         exists while such a transaction may replace the ended job of this id
 *     repeats/ID       a job that comes again and again
 *     declared/ID      the repeats in one process's code, on its lease
 *     duplicates/      the job that has a debounce id: see `job-duplicates.ts`
 *     after/           which job waits for which: see `job-dependencies.ts`
 */
export class QueueKeys {
  readonly name: string
  /** The name that identifies the queue in the job store. */
  readonly segment: string
  readonly prefix: ByteString

  constructor(name: string) {
    this.name = name
    this.segment = keySegment('queue', name)
    this.prefix = `${queuesPrefix}${this.segment}/`
  }

  /** Returns the store key of a record. `id` must already be encoded as a key segment. */
  of(kind: Kind, id: string): ByteString {
    return `${this.prefix}${kind}/${id}`
  }

  /** Returns a key that exists while the queue has a job of this id. Engines with their own job store emulate it. */
  jobKey(id: string): ByteString {
    return `${this.prefix}job/${id}`
  }

  range(kind: Kind): KeySpan {
    return prefixRange(this.of(kind, ''))
  }
}

/** Whether a workflow owns the queue. Its jobs only drive runs, which have their own limits for time and crashes. */
export function isOfWorkflow(queue: string): boolean {
  return queue.startsWith('transactions/') && !queue.includes('/endings/')
}
