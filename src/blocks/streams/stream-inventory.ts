// The keys that stream jobs use and how long each kind lasts, for backup, migration and `doctor`.
import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const streamInventory: BlockData = {
  toFree: 'althing streams remove NAME, or althing streams remove-savepoint NAME',
  workers: [{ kind: 'stream', prefix: '/althing/streams/jobs/*/members/' }],
  keys: [
    { prefix: '/althing/streams/', lifetime: 'durable' },
    { prefix: '/althing/streams/jobs/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/streams/jobs/*/members/', lifetime: 'process' },
    { prefix: '/althing/streams/jobs/*/owners/', lifetime: 'process' },
    { prefix: '/althing/streams/jobs/*/pause', lifetime: 'process' },
  ],
  offsetKeys: {
    prefix: '/althing/streams/jobs/',
    advice: 'the checkpoints of stream jobs hold offsets; remove the jobs with `althing streams remove NAME`',
  },
  topics: 'stream.',
}
