import { textFromBytes } from '../../core/base/bytes.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import type { BlockData } from '../../core/contracts/block-data.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { headerOf, type JobHeader } from './job-record.ts'
import { decodeJob } from './model/records.ts'

const decode = ({ value }: KeyValue): unknown => headerOf(value)
const byCreation = { by: 'createRevision', mayTie: () => true } as const
/** A job with `after` must not share its revision with another, since the check for cycles compares revisions. */
const isIndependent = ({ value }: KeyValue): boolean => headerOf<JobHeader>(value).after === undefined

const inCommitOrder = { ...byCreation, mayTie: isIndependent }

/** Describes each kind of store key that queues write, for backup, migration and `doctor`. */
export const queueInventory: BlockData = {
  toFree:
    'start a worker, or run althing queues purge NAME --state dead (or waiting); with BullMQ, call queue.clean()',
  workers: [
    { kind: 'queue', prefix: '/althing/queues/*/members/' },
    { kind: 'queue', prefix: '/althing/queues/*/workers/' },
  ],
  keys: [
    { prefix: '/althing/queues/', lifetime: 'durable' },
    { prefix: '/althing/queues/*/head', lifetime: 'durable', decode: recordIn },
    {
      prefix: '/althing/queues/*/job/',
      lifetime: 'durable',
      decode: ({ value }) => decodeJob('', textFromBytes(value)),
    },
    { prefix: '/althing/queues/*/held/', lifetime: 'durable', order: byCreation },
    { prefix: '/althing/queues/*/inbox/', lifetime: 'durable', decode, order: inCommitOrder },
    { prefix: '/althing/queues/*/members/', lifetime: 'process' },
    { prefix: '/althing/queues/*/member-options/*/', lifetime: 'process' },
    { prefix: '/althing/queues/*/declared/', lifetime: 'process' },
    { prefix: '/althing/queues/*/news/', lifetime: 'local' },
    { prefix: '/althing/queues/*/turns/', lifetime: 'local' },
    { prefix: '/althing/queue-home', lifetime: 'local' },
    { prefix: '/althing/queue-calls/', lifetime: 'local' },
    // From here on, all but `bullmq/` and `jobs/` belong to the older layout: see `migrations/`.
    { prefix: '/althing/queues/*/workers/', lifetime: 'process' },
    { prefix: '/althing/queues/*/dispatcher', lifetime: 'process' },
    { prefix: '/althing/queues/*/upgrade-lender', lifetime: 'process' },
    { prefix: '/althing/queues/*/figures', lifetime: 'process' },
    { prefix: '/althing/bullmq/', lifetime: 'durable' },
    { prefix: '/althing/bullmq/*/parents/', lifetime: 'durable', order: byCreation },
    { prefix: '/althing/queues/*/jobs/', lifetime: 'durable', decode, order: inCommitOrder },
    { prefix: '/althing/queues/*/active/', lifetime: 'durable', order: byCreation },
    { prefix: '/althing/queues/*/tries/', lifetime: 'durable', decode },
    {
      prefix: '/althing/queues/*/done/',
      lifetime: 'durable',
      decode,
      order: { ...byCreation, by: 'modRevision' },
    },
    { prefix: '/althing/queues/*/dead/', lifetime: 'durable', decode, order: byCreation },
  ],
}
