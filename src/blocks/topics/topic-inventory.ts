// The keys that topics use and how long each kind lasts, for backup, migration and `doctor`.
import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { movedPosition } from './feeds/move-feed.ts'

const durable = (path: string) =>
  ({ prefix: `/althing/topics/${path}`, lifetime: 'durable', decode: recordIn }) as const

export const topicInventory: BlockData = {
  workers: [{ kind: 'consumer', prefix: '/althing/topics/*/groups/*/members/' }],
  keys: [
    { prefix: '/althing/topics/', lifetime: 'process' },
    durable('*/groups/*/offsets/'),
    // A migration drops this record, as the new store may be the log itself. The topic's next user rewrites it.
    { ...durable('*/log'), rewrite: async ({ key }) => ({ key }) },
    durable('*/configured/'),
    durable('*/feeds/*/late/'),
    durable('*/dead/'),
    durable('*/replays/'),
    durable('_writers/*/decision'),
    durable('_writers/logs/'),
    { ...durable('*/feeds/*/position'), rewrite: movedPosition },
  ],
  topics: '',
}
