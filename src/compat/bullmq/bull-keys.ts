import { type ByteString, type KeySpan, prefixRange } from '../../core/base/bytes.ts'
import { keySegment } from '../../core/block/names.ts'

/**
 * What is kept beside a queue for programs with BullMQ:
 *
 *     ended/ID                   a completed job, for as long as `removeOnComplete` has it
 *     order/TIME/ID              when it was completed
 *     parents/ID                 a job that waits for its children, and is not in the queue yet
 *     pending/PARENT/CHILD       a child that has not ended
 *     results/PARENT/CHILD       what it returned
 *     logs/ID/ROW
 *     duplicates/ID              which job has this id for deduplication
 *     imported/QUEUE/ID          it came from this queue of BullMQ, where it may still be
 */
export class BullKeys {
  readonly #prefix: ByteString

  constructor(queue: string) {
    this.#prefix = `/althing/bullmq/${keySegment('queue', queue)}/`
  }

  /** Each of `ids` as it stands in a key. */
  of(
    kind: 'ended' | 'parents' | 'pending' | 'results' | 'logs' | 'duplicates' | 'imported',
    ...ids: readonly string[]
  ): ByteString {
    return `${this.#prefix}${kind}/${ids.join('/')}`
  }

  order(finishedMs: number, id: string): ByteString {
    return `${this.#prefix}order/${String(finishedMs).padStart(15, '0')}/${id}`
  }

  /** All of a kind, or all that belong to one job. */
  range(kind: string, id?: string): KeySpan {
    return prefixRange(`${this.#prefix}${kind}/${id === undefined ? '' : `${id}/`}`)
  }

  get all(): KeySpan {
    return prefixRange(this.#prefix)
  }
}

export function lastPart(key: ByteString): string {
  return key.slice(key.lastIndexOf('/') + 1)
}
