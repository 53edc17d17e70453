// The keys that caches use and how long each kind lasts, for backup, migration and `doctor`.
import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const cacheInventory: BlockData = {
  plain: {
    prefix: 'c/',
    storePrefix: '/althing/caches/entries/',
    left: 'cached values',
    isStaleInStore: true,
  },
  toFree: 'althing caches clear NAME',
  keys: [
    { prefix: '/althing/caches/changes', lifetime: 'durable' },
    { prefix: '/althing/caches/entries/', lifetime: 'expiring', decode: recordIn },
    { prefix: '/althing/caches/tags/', lifetime: 'expiring' },
    { prefix: '/althing/caches/unsaved/', lifetime: 'durable' },
    { prefix: '/althing/caches/loads/', lifetime: 'process' },
    { prefix: '/althing/caches/reports/', lifetime: 'process' },
  ],
}
