import { type ByteString, prefixRange } from '../../core/base/bytes.ts'
import { keySegment } from '../../core/block/names.ts'

export const queuesPrefix = '/althing/queues/'

/**
 * Where a queue is in the store:
 *
 *     jobs/ID            the job as it was added; deleted when it ends
 *     active/WORKER/ID   it was given to this worker: the create revision is the fencing token of the delivery
 *     tries/ID           how often it was delivered, and when it may be again
 *     done/ID  dead/ID   how it ended
 *     workers/WORKER     on the worker's lease: how many jobs it takes, and its settings
 *     dispatcher         on the lease of the worker that gives out the jobs
 *     rates/KEY          when jobs of this key were started, where they have a rate
 *     repeats/ID         a job that comes again and again
 *     paused             is there while no job is to start
 *     figures            what the dispatcher tells of the queue once a second
 */
export class QueueKeys {
  readonly name: string
  readonly prefix: ByteString
  readonly dispatcher: ByteString
  readonly paused: ByteString
  readonly figures: ByteString

  constructor(name: string) {
    this.name = name
    this.prefix = `${queuesPrefix}${keySegment('queue', name)}/`
    this.dispatcher = `${this.prefix}dispatcher`
    this.paused = `${this.prefix}paused`
    this.figures = `${this.prefix}figures`
  }

  /** Of one kind; `id` as it stands in the key. */
  of(kind: 'jobs' | 'tries' | 'done' | 'dead' | 'workers' | 'rates' | 'repeats', id: string): ByteString {
    return `${this.prefix}${kind}/${id}`
  }

  active(worker: string, id: string): ByteString {
    return `${this.prefix}active/${worker}/${id}`
  }

  range(kind: string): { readonly key: ByteString; readonly end: ByteString } {
    return prefixRange(`${this.prefix}${kind}/`)
  }

  /** `jobs/7` as `['jobs', '7']`. */
  partsOf(key: ByteString): readonly string[] {
    return key.slice(this.prefix.length).split('/')
  }
}
