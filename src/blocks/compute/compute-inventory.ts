import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

/** Describes the block's keys to tools that cover the whole store, such as backup and migration. */
export const computeInventory: BlockData = {
  toFree: 'start a worker, or run althing compute cancel ID or drop ID; results are deleted after keepFor',
  workers: [{ kind: 'compute', prefix: '/althing/compute/live/workers/' }],
  keys: [
    { prefix: '/althing/compute/', lifetime: 'durable' },
    { prefix: '/althing/compute/live/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/compute/ended/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/compute/dead/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/compute/live/workers/', lifetime: 'process' },
    { prefix: '/althing/compute/live/jobs/', lifetime: 'process' },
    { prefix: '/althing/compute/scheduler', lifetime: 'process' },
    {
      prefix: '/althing/compute/live/tasks/',
      lifetime: 'durable',
      decode: recordIn,
      order: { by: 'createRevision' },
    },
  ],
}
