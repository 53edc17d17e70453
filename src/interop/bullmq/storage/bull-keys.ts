import { type ByteString, type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import { keySegment } from '../../../core/block/names.ts'

type Kind =
  | ('results' | 'children' | 'logs' | 'duplicates' | 'schedulers' | 'metrics' | 'limits' | 'imported')
  | ('ended' | 'order' | 'parents' | 'pending' | 'waits' | 'converted')

// The store keys that the BullMQ layer keeps for a queue, beside its jobs. `migrations/old-layout.ts` has the others.
//
//     results/PARENT/CHILD           what a child returned
//     children/PARENT/OUTCOME/CHILD  why it failed: `ignored` or `failed`
//     children/PARENT/list/N         children that do not fit the parent's note
//     logs/ID/ROW
//     duplicates/ID                  the job that has this deduplication id
//     schedulers/ID
//     metrics/STATE/PART
//     limits/
//     imported/QUEUE/ID              it came from this queue of BullMQ, where it may still be
export class BullKeys {
  readonly #prefix: ByteString

  constructor(queue: string) {
    this.#prefix = `/althing/bullmq/${keySegment('queue', queue)}/`
  }

  of(kind: Kind, ...names: readonly string[]): ByteString {
    return `${this.#prefix}${kind}/${names.map(encodeURIComponent).join('/')}`
  }

  range(kind: Kind, ...names: readonly string[]): KeySpan {
    return prefixRange(this.of(kind, ...names, ''))
  }

  /** The key range that covers all per-job records. */
  get ofJobs(): KeySpan {
    return { key: this.of('children'), end: this.range('results').end }
  }

  /** The range that covers all of these keys. */
  get all(): KeySpan {
    return prefixRange(this.#prefix)
  }
}

export function lastName(key: ByteString): string {
  return decodeURIComponent(key.slice(key.lastIndexOf('/') + 1))
}
